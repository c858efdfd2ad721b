//! Why a data disk is offline, and what an operator is told to do about it. Pure.
//!
//! Invariant: a key that gives up data is named only for a disk that is absent, or that was read and found
//! corrupt. Any other error may pass.

use crate::disks::{self, Content, Disk, Known};

#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    Missing,
    /// The disk is there, without its superblock.
    Overwritten,
    /// With the error of the mount.
    Corrupt(String),
    Transient(String),
    /// It has used up its restarts of the broker.
    Recurring,
}

impl Fault {
    pub fn shut_down() -> Fault {
        Fault::Transient("its file system has shut down after an error".into())
    }

    /// XFS also returns EINVAL for a UUID that is still mounted, and for features of a newer kernel.
    pub fn of_mount(error: &str) -> Fault {
        let is_corrupt = has_code(error, &[libc::EUCLEAN, libc::EBADMSG]);
        if is_corrupt { Fault::Corrupt(error.into()) } else { Fault::Transient(error.into()) }
    }

    /// For a file system that none of the `found` disks can be mounted as.
    pub fn of_scan(known: &Known, found: &[(Disk, Content)]) -> Fault {
        let has_id = |disk: &Disk| disk.ids.iter().any(|id| known.ids.contains(id));
        let has_no_id = known.ids.iter().all(|id| id == "unknown");
        let mut fault = Fault::Missing;
        for (disk, content) in found {
            match content {
                Content::Ours(uuid) if *uuid == known.uuid => {
                    return Fault::Transient(format!("{} is read-only, partitioned or a copy", disk.name));
                }
                Content::Unreadable(error) if has_id(disk) || has_no_id || disk.ids.is_empty() => {
                    return Fault::Transient(format!("{} cannot be read: {error}", disk.name));
                }
                Content::Damaged(uuid) if *uuid == known.uuid => fault = Fault::Overwritten,
                Content::Other if has_id(disk) => fault = Fault::Overwritten,
                _ => {}
            }
        }
        fault
    }

    /// The cause in a few words.
    pub fn summary(&self) -> &str {
        match self {
            Fault::Missing => "no attached disk holds it",
            Fault::Overwritten => "its superblock is overwritten",
            Fault::Corrupt(_) => "its file system is corrupt",
            Fault::Transient(error) => error,
            Fault::Recurring => "it has failed again after three remounts",
        }
    }

    /// The cause, and what happens or is to be done next.
    pub fn explain(&self, uuid: &str) -> String {
        let summary = self.summary();
        match self {
            Fault::Missing | Fault::Overwritten => summary.into(),
            Fault::Corrupt(error) => format!("{summary} ({error}); {}", disks::remedies(uuid)),
            Fault::Transient(_) => format!("{summary}; it is being retried"),
            Fault::Recurring => format!("{summary}; it is retried at the next boot"),
        }
    }

    pub fn advice(&self, known: &Known) -> String {
        match self {
            Fault::Missing | Fault::Overwritten => known.advice(),
            _ => {
                let ids = known.ids.join(" ");
                format!("the data disk with id [{ids}] is offline: {}", self.explain(&known.uuid))
            }
        }
    }
}

/// Whether the error of a mount can come from a journal that cannot be replayed.
pub fn may_be_bad_journal(error: &str) -> bool {
    has_code(error, &[libc::EUCLEAN, libc::EBADMSG, libc::EIO, libc::EINVAL])
}

fn has_code(error: &str, codes: &[i32]) -> bool {
    codes.iter().any(|code| error.ends_with(&format!("(os error {code})")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::Context;

    fn known(ids: &[&str]) -> Known {
        Known { uuid: "ab".into(), ids: ids.iter().map(ToString::to_string).collect() }
    }

    fn error(code: i32) -> String {
        Err::<(), _>(std::io::Error::from_raw_os_error(code)).context("mount").unwrap_err()
    }

    #[test]
    fn only_corruption_among_mount_errors_advises_erasing_the_disk() {
        let timeouts = ["it has not responded for 120 s", "an earlier operation on it has not completed"];
        let passing = [libc::ENODEV, libc::EIO, libc::EBUSY, libc::ENOMEM, libc::EINVAL, libc::EROFS];
        for error in passing.map(error).into_iter().chain(timeouts.map(String::from)) {
            let advice = Fault::of_mount(&error).advice(&known(&["s1"]));
            assert_eq!(
                advice,
                format!("the data disk with id [s1] is offline: {error}; it is being retried")
            );
        }
        let advice = Fault::of_mount(&error(libc::EUCLEAN)).advice(&known(&["s1"]));
        assert!(advice.contains("is corrupt") && advice.ends_with("appliance.disks.erase to ab"), "{advice}");
        assert!(may_be_bad_journal(&error(libc::EIO)));
        assert!(!may_be_bad_journal(&error(libc::ENODEV)) && !may_be_bad_journal(timeouts[0]));
    }

    #[test]
    fn disk_that_cannot_be_read_is_not_taken_for_a_missing_one() {
        let unreadable = || Content::Unreadable("timeout".into());
        let retried = Fault::Transient("sda cannot be read: timeout".into());
        for (ids, found_id, content, expected) in [
            (&["s1"][..], "s1", unreadable(), &retried),
            (&["s1"], "", unreadable(), &retried),
            (&[], "s2", unreadable(), &retried),
            (&["s1"], "s2", unreadable(), &Fault::Missing),
            (&["s1"], "s2", Content::Ours("cd".into()), &Fault::Missing),
            (&["s1"], "s2", Content::Damaged("ab".into()), &Fault::Overwritten),
        ] {
            let found_ids = found_id.split_terminator(' ').map(String::from).collect();
            let disk = Disk { name: "sda".into(), ids: found_ids, ..Disk::default() };
            assert_eq!(Fault::of_scan(&known(ids), &[(disk, content)]), *expected, "{ids:?} {found_id}");
        }
    }
}
