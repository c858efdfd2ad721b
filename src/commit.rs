//! Finds the commit of a checkout, for the build script.
//!
//! It reads Git's files itself, because `cargo install --git` works without a `git` program. It looks at no
//! parent directory: sources unpacked inside another repository are not at that repository's commit.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The first twelve digits of a commit id; `None` for any other text.
pub fn abbreviate(id: &str) -> Option<String> {
    let id = id.trim();
    (id.len() >= 7 && id.bytes().all(|byte| byte.is_ascii_hexdigit())).then(|| id.chars().take(12).collect())
}

/// The commit that `top` has checked out. Adds to `watched` the paths that signal a change of commit. They
/// all exist, because Cargo reruns a build script on every build while a watched path is missing.
pub fn of_checkout(top: &Path, watched: &mut Vec<PathBuf>) -> Option<String> {
    let read = |path: &Path| std::fs::read_to_string(path).ok();
    // In a linked worktree or a submodule, `.git` is a file that names the directory.
    let git = match read(&top.join(".git")) {
        Some(link) => top.join(link.strip_prefix("gitdir:")?.trim()),
        None => top.join(".git"),
    };
    let common = read(&git.join("commondir")).map_or(git.clone(), |path| git.join(path.trim()));
    let head = read(&git.join("HEAD"))?;
    watched.push(git.join("HEAD"));
    let Some(branch) = head.strip_prefix("ref:").map(str::trim) else { return abbreviate(&head) };
    if common.join("reftable").is_dir() {
        watched
            .extend([&git, &common].map(|dir| dir.join("reftable")).into_iter().filter(|dir| dir.exists()));
        let output =
            Command::new("git").arg("--git-dir").arg(&git).args(["rev-parse", "HEAD"]).output().ok()?;
        return abbreviate(&String::from_utf8_lossy(&output.stdout));
    }
    // A branch in `packed-refs` has no ref file until its next commit, so the nearest existing parent
    // directory is watched instead.
    let loose = common.join(branch);
    watched.extend(loose.ancestors().find(|path| path.exists()).map(Path::to_owned));
    if let Some(id) = read(&loose) {
        return abbreviate(&id);
    }
    let packed = read(&common.join("packed-refs"))?;
    packed.lines().find_map(|line| abbreviate(line.strip_suffix(branch)?.strip_suffix(' ')?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_is_found_in_loose_packed_detached_and_linked_checkouts() {
        let one = "1".repeat(40);
        let two = "2".repeat(40);
        let packed = format!("# pack-refs\n{two} refs/x/refs/heads/main\n{one} refs/heads/main\n");
        let on_main = (".git/HEAD", "ref: refs/heads/main\n");
        let other = (".git/refs/heads/other", &*two);
        type Files<'a> = &'a [(&'a str, &'a str)];
        let cases: [(Files, Option<&str>, &[&str]); 6] = [
            (&[on_main, (".git/refs/heads/main", &one)], Some(&one), &[".git/HEAD", ".git/refs/heads/main"]),
            (&[on_main, other, (".git/packed-refs", &packed)], Some(&one), &[".git/HEAD", ".git/refs/heads"]),
            (&[(".git/HEAD", &two)], Some(&two), &[".git/HEAD"]),
            (
                &[
                    (".git", "gitdir: main/linked\n"),
                    ("main/linked/HEAD", on_main.1),
                    ("main/linked/commondir", "..\n"),
                    ("main/refs/heads/main", &one),
                ],
                Some(&one),
                &["main/linked/HEAD", "main/linked/../refs/heads/main"],
            ),
            (&[on_main, other], None, &[".git/HEAD", ".git/refs/heads"]),
            (&[("Cargo.toml", "")], None, &[]),
        ];
        let top = std::env::temp_dir().join(format!("corelog-commit-{}", std::process::id()));
        for (files, id, paths) in cases {
            for (name, text) in files {
                std::fs::create_dir_all(top.join(name).parent().unwrap()).unwrap();
                std::fs::write(top.join(name), text).unwrap();
            }
            let mut watched = Vec::new();
            let found = of_checkout(&top, &mut watched);
            std::fs::remove_dir_all(&top).unwrap();
            assert_eq!(found.as_deref(), id.map(|id| &id[..12]), "{files:?}");
            assert_eq!(watched, paths.iter().map(|path| top.join(path)).collect::<Vec<_>>());
        }
        assert_eq!(abbreviate("$Format:%H$"), None);
    }
}
