//! Formatting on a container's first start, and the checks that protect existing data.
//!
//! Invariant: a directory that holds partitions is never formatted, and neither is a new metadata log beside
//! such a directory. The node would treat those partitions as strays.

use super::{Draft, files};
use crate::format::{FormatArgs, InitialVoters, Plan, add_scram, bootstrap};
use crate::log::Level;
use crate::node::development;
use crate::os;
use crate::settings::Settings;
use metadata::config::relations::NodeConfig;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{ToSocketAddrs, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use storage::meta_properties::{FILE, MetaProperties};

/// The default cluster id of Apache's image. Compose files with several nodes rely on all nodes getting the
/// same id.
const CLUSTER_ID_DEFAULT: &str = "5L6g3nShT-eMCtK--X86sw";
const CLUSTER_ID: &str = "CLUSTER_ID";

/// The format options from environment variables.
#[derive(Default)]
pub struct Format {
    /// The variable and its value.
    cluster_id: Option<(String, String)>,
    initial_controllers: Option<String>,
    is_skipped: bool,
    /// Why a `NAME_FILE` has no value. The error is fatal only if a log dir must be formatted.
    unreadable: Option<String>,
    /// Passwords by mechanism and user name.
    pub scram_users: BTreeMap<(String, String), String>,
}

impl Format {
    pub fn take(draft: &mut Draft) -> Format {
        let mut format = Format::default();
        let ids = [CLUSTER_ID, "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"]
            .map(|name| format.take_variable(draft, name));
        let mut ids = ids.into_iter().flatten();
        format.cluster_id = ids.next();
        if let Some((first, id)) = &format.cluster_id {
            for (name, _) in ids.filter(|(_, other)| other != id) {
                draft.note_no_effect(Level::Warn, &name, &format!("{first} sets the cluster id"));
            }
        }
        let skips = ["KAFKA_SKIP_STORAGE_INIT", "KAFKA_SKIP_KRAFT_STORAGE_INIT"]
            .map(|name| format.take_variable(draft, name));
        format.is_skipped =
            skips.iter().flatten().any(|(_, it)| ["true", "yes", "1"].contains(&&*it.to_lowercase()));
        format.initial_controllers =
            format.take_variable(draft, "KAFKA_INITIAL_CONTROLLERS").map(|(_, voters)| voters);
        format
    }

    /// `NAME_FILE` or else `NAME`, and its value.
    fn take_variable(&mut self, draft: &mut Draft, name: &str) -> Option<(String, String)> {
        let direct = draft.take(name).map(|value| (name.to_owned(), value.trim().to_owned()));
        let of_file = format!("{name}{}", files::SUFFIX);
        let Some(path) = draft.take(&of_file) else { return direct };
        let error = match files::read(&of_file, &draft.dir.join(path)) {
            Ok(text) if text.trim().is_empty() => format!("{of_file} names an empty file"),
            Ok(text) => return Some((of_file, text.trim().to_owned())),
            Err(error) => error,
        };
        draft.note_no_effect(Level::Warn, &of_file, &error);
        self.unreadable = Some(error);
        direct
    }
}

/// Formats the log dirs that are new.
pub fn maybe_format(draft: &mut Draft, settings: &Settings) -> Result<(), String> {
    check_owner(settings)?;
    let node = &settings.config.node;
    let dirs = settings.all_dirs();
    // The node reports a directory that it cannot read, and may be able to run without it.
    let Ok(metas) = dirs.iter().map(|dir| MetaProperties::read(dir)).collect::<Result<Vec<_>, _>>() else {
        return Ok(());
    };
    let stored = dirs.iter().zip(&metas).find_map(|(dir, meta)| Some((dir, meta.as_ref()?)));
    let cluster_id = match (stored, draft.format.cluster_id.clone()) {
        (Some((dir, meta)), Some((name, id))) if meta.cluster_id != id => {
            // Only a mismatch with `CLUSTER_ID` is an error. For the other variables, Bitnami's image uses
            // the stored cluster id, and Apache's image ignores them.
            if name == CLUSTER_ID {
                meta.verify(dir, &id, node.id).map_err(|why| format!("{name}: {why}"))?;
            }
            draft.note_no_effect(Level::Warn, &name, "the log dirs are formatted with another cluster id");
            meta.cluster_id.clone()
        }
        (Some((_, meta)), _) => meta.cluster_id.clone(),
        (None, named) => named.map_or(CLUSTER_ID_DEFAULT.to_owned(), |(_, id)| id),
    };
    let new: Vec<_> =
        dirs.iter().zip(&metas).filter(|(_, meta)| meta.is_none()).map(|(dir, _)| dir).collect();
    if new.is_empty() && draft.get("zookeeper.connect").is_none() || draft.format.is_skipped {
        return Ok(());
    }
    let metadata_dir = Path::new(&node.metadata_log_dir);
    let has_metadata = metadata_dir.join(FILE).exists() && metadata_dir.join(bootstrap::FOLDER).exists();
    for dir in dirs.iter().filter(|dir| holds_partitions(dir)) {
        if new.contains(&dir) {
            return Err(format!("{} holds partitions but no {FILE}; it was not formatted", dir.display()));
        } else if node.is_controller && !has_metadata {
            return Err(format!(
                "{} holds partitions, but {} has no metadata log; nothing was formatted. Data of a ZooKeeper cluster must first be \
                 migrated to KRaft by Kafka 3.9",
                dir.display(),
                metadata_dir.display()
            ));
        }
    }
    if new.is_empty() {
        return Ok(());
    }
    if let Some(error) = draft.format.unreadable.take() {
        return Err(error);
    }
    let voters = initial_voters(draft, node)?;
    let args = FormatArgs { cluster_id, voters, is_ignoring_formatted: true, ..FormatArgs::default() };
    let users = draft.format.scram_users.iter();
    let users =
        users.map(|((mechanism, name), password)| add_scram::with_password(mechanism, name, password));
    let mut rng = os::rng();
    let plan = Plan::new(&args, settings, &mut rng)?.with_users(users.collect::<Result<_, _>>()?);
    plan.run(&mut rng, os::wall_clock(), &mut std::io::sink()).map_err(|why| {
        format!("{why}. The log dirs must be on a volume that user {} can write", os::user_id())
    })?;
    for dir in new {
        let fields = [("dir", &*dir.to_string_lossy()), ("cluster", &args.cluster_id)];
        draft.note(Level::Info, "formatted a new log dir", &fields);
    }
    Ok(())
}

/// Fails, and names the fix, if an image with another user wrote the data.
pub fn check_owner(settings: &Settings) -> Result<(), String> {
    for dir in settings.all_dirs() {
        let file = dir.join(FILE);
        let opened = std::fs::File::options().write(true).open(&file);
        let owner = file.metadata().or_else(|_| dir.metadata()).map(|metadata| metadata.uid());
        if opened.is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
            && let Ok(owner) = owner
            && owner != os::user_id()
        {
            let dir = dir.display();
            let user = os::user_id();
            return Err(format!(
                "{dir} was written by user {owner}, and this container runs as user {user}. Run it with --user {owner}, or \
                 change the owner once, as root: chown -R {user} {dir}"
            ));
        }
    }
    Ok(())
}

pub fn holds_partitions(dir: &Path) -> bool {
    std::fs::read_dir(dir).into_iter().flatten().flatten().any(|entry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_partition = name.rsplit_once('-').is_some_and(|(_, index)| index.parse::<u32>().is_ok());
        let is_new_log = name == bootstrap::FOLDER && development::holds_only_bootstrap(&entry.path());
        is_partition && !is_new_log
    })
}

/// A controller bootstraps a standalone quorum only if its config names no other controller. Otherwise it may
/// be the replacement for a controller whose disk was lost.
fn initial_voters(draft: &mut Draft, node: &NodeConfig) -> Result<InitialVoters, String> {
    if !node.is_controller || !node.voters.is_empty() {
        return Ok(InitialVoters::Unspecified);
    }
    if let Some(voters) = &draft.format.initial_controllers {
        let is_listed = voters.split(',').any(|voter| voter.trim().starts_with(&format!("{}@", node.id)));
        return Ok(if is_listed { InitialVoters::Given(voters.clone()) } else { InitialVoters::Absent });
    }
    if let [(host, port)] = &node.bootstrap_servers[..] {
        let mut addresses = (host.as_str(), 0)
            .to_socket_addrs()
            .map_err(|error| format!("controller.quorum.bootstrap.servers: {host}: {error}"))?;
        let is_own_host = addresses.any(|address| UdpSocket::bind(address).is_ok());
        if is_own_host && node.listeners.iter().any(|listener| i32::from(listener.port) == i32::from(*port)) {
            return Ok(InitialVoters::Standalone);
        }
    }
    let hint = [("hint", "the controllers of a new cluster need KAFKA_INITIAL_CONTROLLERS")];
    draft.note(Level::Warn, "this controller joins an existing quorum as an observer", &hint);
    Ok(InitialVoters::Absent)
}
