//! Adds brokers to the folder of a local cluster, and deletes those that have left it.
//!
//! Invariants:
//! - the controllers never change, since the quorum is static;
//! - a node's folder appears and disappears in one rename, so a crash leaves at most `SCRATCH`;
//! - a node is deleted only if it is stopped, belongs to this cluster, and the metadata does not name it.

use super::local::{FILE, PORTS_PER_NODE, START_REQUEST, check_port, escaped, folder_id, load, node_folder};
use super::secure::write_private;
use crate::admin::console_view::{PEERS, url_in};
use crate::admin::listener::ADMIN;
use crate::format::log_dirs::LogDirs;
use crate::format::{FormatArgs, Plan};
use crate::settings::{self, Settings};
use crate::{os, output};
use metadata::config::{Props, properties};
use metadata::image::Image;
use protocol::BrokerId;
use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use storage::jobs::disk::StdDisk;
use storage::meta_properties::MetaProperties;

/// Keys of the first node that a new one must not inherit.
const NODE_KEYS: [&str; 5] =
    ["broker.id", "advertised.listeners", "log.dir", "metadata.log.dir", "corelog.metrics.listener"];

/// The folder of a node that is being added or deleted.
const SCRATCH: &str = ".node.tmp";

/// Adds or deletes the last nodes, so that `count` remain. `found` is not empty.
pub fn resize(dir: &Path, found: &[PathBuf], count: u16) -> Result<(), String> {
    // Two commands must not share the scratch folder. The running cluster holds the lock of `dir` itself.
    let _lock = File::open(&found[0]).inspect(|first| drop(first.lock()));
    let scratch = dir.join(SCRATCH);
    delete(&scratch)?;
    if found.len() == usize::from(count) {
        return Ok(());
    }
    let nodes = found.iter().map(|folder| load(folder, &[])).collect::<Result<Vec<_>, _>>()?;
    let untouched = |why: String| format!("{why}; nothing was touched");
    let kept_count = found.len().min(count.into());
    nodes[kept_count..].iter().try_for_each(|node| check_removable(node, &nodes)).map_err(untouched)?;
    let removed: Vec<i32> = nodes[kept_count..].iter().map(|node| node.config.node.id).collect();
    found[..kept_count].iter().try_for_each(|folder| remove_peers(folder, &removed, &scratch))?;
    for folder in found[kept_count..].iter().rev() {
        rename(folder, &scratch)?;
        delete(&scratch)?;
        let _ = output::print(&format!("Deleted {}.\n", folder.display()), 0);
    }
    let first_id = folder_id(&found[0]).unwrap_or_default();
    let added = (kept_count as u16..count).map(|index| {
        let id = first_id + i32::from(index);
        let folder = node_folder(dir, id);
        broker_properties(&nodes[0], index, id, &folder).map(|props| (folder, props))
    });
    for (folder, props) in added.collect::<Result<Vec<_>, _>>().map_err(untouched)? {
        let created = format_node(&nodes[0], &scratch, &props).and_then(|()| rename(&scratch, &folder));
        created.inspect_err(|_| drop(delete(&scratch)))?;
    }
    Ok(())
}

/// Removes nodes from the peers of a node's console, which would otherwise warn for ever that they do not
/// respond. A file that is not UTF-8, or a list on several lines, is the user's and stays as it is.
fn remove_peers(folder: &Path, ids: &[i32], scratch: &Path) -> Result<(), String> {
    let file = folder.join(FILE);
    let key = format!("{PEERS}=");
    let text = std::fs::read_to_string(&file).unwrap_or_default();
    let is_kept = |peer: &&str| !ids.iter().any(|id| peer.trim_start().starts_with(&format!("{id}@")));
    let edited = |line: &str| match line.strip_prefix(&key).filter(|list| !list.contains('\\')) {
        Some(list) => format!("{key}{}", list.split(',').filter(is_kept).collect::<Vec<_>>().join(",")),
        None => line.to_owned(),
    };
    let new_text = text.split('\n').map(edited).collect::<Vec<_>>().join("\n");
    if new_text == text {
        return Ok(());
    }
    std::fs::create_dir(scratch).map_err(|error| format!("{}: {error}", scratch.display()))?;
    write_private(&scratch.join(FILE), new_text.as_bytes())?;
    rename(&scratch.join(FILE), &file)?;
    delete(scratch)
}

fn rename(from: &Path, to: &Path) -> Result<(), String> {
    std::fs::rename(from, to)
        .map_err(|error| format!("cannot rename {} to {}: {error}", from.display(), to.display()))
}

fn delete(folder: &Path) -> Result<(), String> {
    match std::fs::remove_dir_all(folder) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(format!("{}: {error}", folder.display())),
        _ => Ok(()),
    }
}

/// The first node's properties with another identity. That includes its key store, as the CA's key is gone.
fn broker_properties(first: &Settings, index: u16, id: i32, folder: &Path) -> Result<Props, String> {
    settings::check_list_item(folder)?;
    if folder.exists() {
        return Err(format!("{} already exists", folder.display()));
    }
    let [listener] = &first.config.node.advertised_broker[..] else {
        return Err("a node can be added only if the first node has exactly one listener for clients".into());
    };
    let port = i32::from(listener.port) + i32::from(PORTS_PER_NODE * index);
    let admin_port = u16::try_from(port + 2).map_err(|_| format!("no port is left for node {id}"))?;
    [admin_port - 2, admin_port].into_iter().try_for_each(check_port)?;
    let own = [
        ("node.id", id.to_string()),
        ("process.roles", "broker".to_owned()),
        ("listeners", format!("{}://127.0.0.1:{port}", listener.name)),
        ("log.dirs", folder.join("data").to_string_lossy().into_owned()),
        (ADMIN.address, format!("127.0.0.1:{admin_port}")),
    ];
    let mut props = properties::into_props(first.entries.clone());
    props.retain(|key, _| !NODE_KEYS.contains(&key.as_str()));
    props.extend(own.map(|(key, value)| (key.to_owned(), value)));
    // The consoles of the running nodes find the new one by its own entry.
    let has_tls = props.get(ADMIN.tls).is_some_and(|name| !name.trim().is_empty());
    if let Some(peers) = props.get_mut(PEERS).filter(|it| !it.trim().is_empty() && url_in(it, id).is_none()) {
        *peers += &format!(",{id}@{}://127.0.0.1:{admin_port}", if has_tls { "https" } else { "http" });
    }
    Ok(props)
}

fn format_node(first: &Settings, folder: &Path, props: &Props) -> Result<(), String> {
    let args = FormatArgs { cluster_id: cluster_id(first)?, ..FormatArgs::default() };
    let lines: Vec<String> = props.iter().map(|(key, value)| format!("{key}={}\n", escaped(value))).collect();
    // In a secured cluster, the metadata log contains the SCRAM credentials.
    let created = std::fs::DirBuilder::new().mode(0o700).create(folder);
    created.map_err(|error| format!("{}: {error}", folder.display()))?;
    write_private(&folder.join(FILE), lines.concat().as_bytes())?;
    let log_dirs = ("log.dirs".to_owned(), folder.join("data").to_string_lossy().into_owned());
    let settings = load(folder, &[log_dirs])?;
    let mut rng = os::rng();
    Plan::new(&args, &settings, &mut rng)?.run(&mut rng, os::wall_clock(), &mut std::io::sink())?;
    write_private(&folder.join(START_REQUEST), &[])
}

fn check_removable(node: &Settings, all: &[Settings]) -> Result<(), String> {
    let id = BrokerId(node.config.node.id);
    if node.config.node.is_controller {
        return Err(format!("node {id} is a controller, and cannot be removed"));
    }
    if cluster_id(node)? != cluster_id(&all[0])? {
        return Err(format!("node {id} has another cluster id than node {}", all[0].config.node.id));
    }
    let image = newest_metadata(all)?;
    let obstacle = if image.partitions().any(|(.., partition)| partition.replicas.contains(&id)) {
        "has replicas"
    } else if image.brokers.values().any(|broker| broker.id == id) {
        "is registered"
    } else if LogDirs::is_in_use(metadata_dir(node)) {
        "is running"
    } else {
        return Ok(());
    };
    Err(format!("node {id} {obstacle}: finish `corelog cluster decommission --broker {id}` first"))
}

/// Reads the nodes' logs, which works whether they run or not. The brokers' logs count too: a controller's
/// log that is damaged or restored from a backup may end before a broker joined.
fn newest_metadata(nodes: &[Settings]) -> Result<Image, String> {
    if !nodes.iter().any(|node| node.config.node.is_controller) {
        return Err("no node is a controller".to_owned());
    }
    let images = nodes.iter().map(|node| match node.config.node.is_controller {
        true => Ok(shards::examine::salvage(&StdDisk, metadata_dir(node))?.0),
        // A broker that has never started has no log.
        false => Ok(shards::examine::image(&StdDisk, metadata_dir(node))),
    });
    let images = images.collect::<Result<Vec<Image>, String>>()?;
    let newest = images.into_iter().max_by_key(|image| (image.provenance.epoch, image.provenance.last));
    Ok(newest.unwrap_or_else(Image::empty))
}

fn cluster_id(node: &Settings) -> Result<String, String> {
    let meta = MetaProperties::read(metadata_dir(node))?;
    meta.map(|meta| meta.cluster_id).ok_or_else(|| format!("node {} is not formatted", node.config.node.id))
}

fn metadata_dir(node: &Settings) -> &Path {
    Path::new(&node.config.node.metadata_log_dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_node_is_no_peer_of_the_consoles_any_more() {
        let folder = std::env::temp_dir().join(format!("corelog-peers-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let text = |peers: &str| format!("# 4@a\n{PEERS}={peers}\n{PEERS}.secret=4@secret\n");
        std::fs::write(folder.join(FILE), text("1@http://a:1,4@http://a:4, 5@http://a:5,14@http://a:14"))
            .unwrap();
        remove_peers(&folder, &[4, 5], &folder.join(SCRATCH)).unwrap();
        assert_eq!(std::fs::read_to_string(folder.join(FILE)).unwrap(), text("1@http://a:1,14@http://a:14"));
        assert_eq!(folder.read_dir().unwrap().count(), 1);
        delete(&folder).unwrap();
    }
}
