//! `corelog cluster start`: a cluster on one machine, for experiments and tests.
//!
//! Each node is an ordinary `corelog start` with a file of its own, so that it can be killed and started
//! again by hand. The process that runs the nodes locks the cluster's folder. A second one that finds it
//! locked only adds or deletes nodes, and has the first start the new ones.
//!
//! Invariants: a folder that holds anything else is never touched, and no node outlives this process.

use super::resize::resize;
use super::secure::{self, CLIENT_FILE, Secrets};
use super::{dirs, stop};
use crate::admin::console_view::{PEERS, SECRET};
use crate::format::FormatArgs;
use crate::node::supervisor::Probe;
use crate::node::{daemon, signal};
use crate::settings::{self, Settings};
use crate::{admin, os, output};
use protocol::Uuid;
use std::fmt::Write as _;
use std::fs::{File, TryLockError};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::net::{self, UnixListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

pub const NODES_MAX: u16 = 32;
pub const FIRST_ID_MAX: i32 = i32::MAX - NODES_MAX as i32;
const CONTROLLERS_MAX: u16 = 3;
const PORT_DEFAULT: u16 = 9092;
pub(super) const PORTS_PER_NODE: u16 = 10;
/// Where `--port 0` looks: below the ephemeral ports, which a client could take while a node is down.
const FREE_PORTS: Range<u16> = 10_000..20_000;
/// The distance between the first ports of such clusters, which leaves room to add nodes.
const BLOCK_SIZE: u16 = 50;
pub(super) const FILE: &str = "server.properties";
const LOG: &str = "server.log";
/// An empty file in a new node's folder. The process that runs the cluster deletes it and starts the node.
pub(super) const START_REQUEST: &str = "start";
/// An empty file in such a node's folder once the node is ready. The command that added the node deletes it.
const JOINED: &str = "joined";
/// An empty file in the cluster's folder, which makes the process that runs the cluster stop it.
pub(super) const STOP_REQUEST: &str = "stop";
/// An empty file in the cluster's folder, until its first nodes are all formatted.
const INCOMPLETE: &str = ".incomplete";
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(5);
const JOIN_TIMEOUT: Duration = Duration::from_mins(1);
const ID_KEYS: [&str; 2] = ["node.id", "broker.id"];
const DIR_KEYS: [&str; 2] = ["log.dirs", "metadata.log.dir"];

/// The options of `cluster start`.
#[derive(Debug, Default, PartialEq)]
pub struct ClusterOptions {
    pub count: Option<u16>,
    pub first_id: Option<i32>,
    pub dir: String,
    pub port: Option<u16>,
    pub is_secure: bool,
    pub is_daemon: bool,
    pub overrides: Vec<(String, String)>,
}

impl ClusterOptions {
    /// The value of the last override with one of these keys.
    fn overridden(&self, keys: &[&str]) -> Option<&str> {
        self.overrides.iter().rfind(|(key, _)| keys.contains(&key.as_str())).map(|(_, value)| value.as_str())
    }

    /// No two nodes can share an id or a directory, so the nodes after the first do without those overrides.
    fn overrides_of(&self, index: usize) -> Vec<(String, String)> {
        let is_shared = |key: &str| !ID_KEYS.contains(&key) && !DIR_KEYS.contains(&key);
        self.overrides.iter().filter(|(key, _)| index == 0 || is_shared(key)).cloned().collect()
    }
}

/// The ids and ports of a new cluster's nodes, by their index from 0.
struct Layout {
    count: u16,
    first_id: i32,
    first_port: u16,
}

impl Layout {
    fn id(&self, index: u16) -> i32 {
        self.first_id + i32::from(index)
    }

    fn address(&self, index: u16, port_offset: u16) -> String {
        format!("127.0.0.1:{}", self.first_port + PORTS_PER_NODE * index + port_offset)
    }
}

struct Node {
    folder: PathBuf,
    address: String,
    is_controller: bool,
    console_url: Option<String>,
    /// The shell command that restarts the node.
    command: String,
    process: Child,
    probe: Probe,
    /// It was added to the running cluster, and is not ready yet.
    is_joining: bool,
}

/// Runs the cluster in a daemon, which has its own timeout unless its disk hangs. Returns the exit code.
pub fn detach(spec: &ClusterOptions) -> Result<u8, String> {
    let code = daemon::start(None, 2 * JOIN_TIMEOUT, |_| {});
    code.map_err(|error| format!("cannot start in the background: {error}"))?
        .ok_or_else(|| format!("the start has timed out; check the disk of {}", spec.dir))
}

/// Runs until a signal or a stop request arrives, or the nodes or the folder are gone. Returns the exit code.
pub fn run(spec: &ClusterOptions) -> Result<u8, String> {
    let failed = |error: std::io::Error| format!("{}: {error}", spec.dir);
    let checked = |dir: std::io::Result<PathBuf>| {
        let dir = dir.map_err(failed)?;
        let checked = settings::check_list_item(&dir.join("")).map(|()| dir);
        checked.map_err(|why| format!("{why}; nothing was touched. Pass another --dir"))
    };
    let dir = checked(std::path::absolute(&spec.dir))?;
    let is_new = !dir.exists();
    let lock = std::fs::create_dir_all(&dir).and_then(|()| File::open(&dir)).map_err(failed)?;
    // The nodes' files keep the path, and the folder before a `..` may be removed.
    let dir = if dir.iter().any(|name| name == "..") { checked(dir.canonicalize())? } else { dir };
    if is_held(&lock) {
        return resize_running(spec, &dir).map(|()| 0);
    }
    signal::block();
    let (signal, signals) = channel();
    std::thread::spawn(move || while signal.send(os::wait_for_signal()).is_ok() {});
    let folders = prepare(spec, &dir).inspect_err(|_| _ = is_new && std::fs::remove_dir(&dir).is_ok())?;
    // A `cluster stop` that was interrupted leaves its request.
    let _ = std::fs::remove_file(dir.join(STOP_REQUEST));
    let client_file = Some(Path::new(&spec.dir).join(CLIENT_FILE)).filter(|file| file.exists());
    let first = load(&folders[0], &spec.overrides)?;
    for key in first.unknown_keys() {
        let hint = key.hint.map_or_default(|hint| format!("; {hint}"));
        output::print_error(&output::visible(&format!("corelog: unknown setting {}{hint}", key.printable)));
    }
    let count = folders.len();
    let start =
        |(index, folder)| Node::start(index, folder, spec).map_err(|why| output::print_error(&why)).ok();
    let mut nodes: Vec<Node> = folders.into_iter().enumerate().map_while(start).collect();
    let deadline = Instant::now() + JOIN_TIMEOUT;
    let mut is_ready = false;
    let mut is_healthy = true;
    while is_healthy && is_at(&lock, &dir) && !dir.join(STOP_REQUEST).exists() {
        match signals.recv_timeout(if is_ready { POLL_INTERVAL } else { POLL_INTERVAL / 5 }) {
            // Each node logs a thread dump. One that is still starting has inherited the signal mask.
            Ok(libc::SIGQUIT) => {
                nodes.iter().for_each(|node| drop(os::send_signal(node.process.id() as i32, libc::SIGQUIT)));
            }
            Ok(_) => break,
            Err(_) => {}
        }
        nodes.retain_mut(|node| node.is_running(is_ready));
        is_healthy = if is_ready { !nodes.is_empty() } else { nodes.len() == count };
        let sees_all = |node: &mut Node| node.probe.brokers_count().is_some_and(|listed| listed >= count);
        if is_ready {
            let folders = existing_folders(&dir).into_iter().enumerate();
            let requested = folders.filter(|(_, folder)| take_file(folder, START_REQUEST));
            nodes.extend(requested.filter_map(start).map(|node| Node { is_joining: true, ..node }));
            nodes.iter_mut().for_each(Node::maybe_report_join);
        } else if is_healthy && nodes.iter_mut().all(sees_all) {
            is_ready = true;
            if daemon::is_detached() {
                let addresses: Vec<&str> = nodes.iter().map(|node| &*node.address).collect();
                // A caller that has gone would never stop the cluster.
                is_healthy = daemon::report_started(&(addresses.join(",") + "\n")).is_ok();
            } else {
                let _ = output::print(&welcome(&nodes, client_file.as_deref()), 0);
            }
        } else if daemon::is_detached() && Instant::now() > deadline {
            // A controlled shutdown would wait for whatever has held up the start.
            nodes.iter_mut().for_each(|node| drop(node.process.kill()));
            is_healthy = false;
            daemon::report_error(&format!("the cluster does not serve after 60 s; see {}/*/{LOG}", spec.dir));
        }
    }
    let mut restarted = if dir.join(STOP_REQUEST).exists() { existing_folders(&dir) } else { Vec::new() };
    restarted.retain(|it| nodes.iter().all(|node| node.folder != *it));
    is_healthy &= stop_nodes(&mut nodes, &restarted, || is_at(&lock, &dir));
    if !is_at(&lock, &dir) {
        output::print_error(&format!("corelog: {} is gone, so its nodes were killed", spec.dir));
    }
    Ok(u8::from(!is_healthy))
}

/// Returns whether all nodes have stopped cleanly. Without their folder they are killed: a clean shutdown
/// would write into the cluster that has the path by now. `restarted` has the folders of the nodes that may
/// have been restarted by hand.
fn stop_nodes(nodes: &mut [Node], restarted: &[PathBuf], has_folder: impl Fn() -> bool) -> bool {
    let mut is_clean = true;
    let deadline = Instant::now() + stop::BROKERS_TIMEOUT;
    // Brokers stop first, because controlled shutdown needs a controller.
    for is_controller in [false, true] {
        let mut together = Vec::from_iter(nodes.iter_mut().filter(|it| it.is_controller == is_controller));
        for node in together.iter().filter(|_| has_folder()) {
            let _ = os::terminate(node.process.id() as i32);
        }
        while has_folder() && stop::terminate(restarted, is_controller) > 0 && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
        while has_folder() && together.iter_mut().any(|it| matches!(it.process.try_wait(), Ok(None))) {
            std::thread::sleep(EXIT_POLL_INTERVAL);
        }
        for node in together {
            let _ = node.process.kill();
            is_clean &= node.process.wait().is_ok_and(|status| status.success());
        }
    }
    is_clean
}

/// Adds or deletes nodes of a cluster that another process runs.
fn resize_running(spec: &ClusterOptions, dir: &Path) -> Result<(), String> {
    let count = existing_folders(dir).len();
    let is_resize =
        spec.overrides.is_empty() && spec.count.is_some_and(|wanted| usize::from(wanted) != count);
    // The other process may still be creating the cluster.
    if !is_resize || count == 0 || dir.join(INCOMPLETE).exists() {
        return Err(format!(
            "the cluster in {} is already running; nothing was touched. Only another -n, without --override, applies to it",
            spec.dir
        ));
    }
    let folders = prepare(spec, dir)?;
    for folder in folders.iter().skip(count) {
        let settings = load(folder, &[])?;
        let id = settings.config.node.id;
        let address = client_address(&settings)?;
        let deadline = Instant::now() + JOIN_TIMEOUT;
        while !take_file(folder, JOINED) {
            if Instant::now() > deadline {
                return Err(format!(
                    "node {id} has not joined the cluster; see {}",
                    folder.join(LOG).display()
                ));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let _ = output::print(&format!("Node {id} has joined the cluster at {address}.\n"), 0);
    }
    let addresses = folders.iter().map(|folder| client_address(&load(folder, &[])?));
    let _ = daemon::report_started(&(addresses.collect::<Result<Vec<_>, _>>()?.join(",") + "\n"));
    Ok(())
}

/// Whether a process runs the cluster in this folder.
pub(super) fn is_running(dir: &Path) -> bool {
    File::open(dir).is_ok_and(|dir| is_held(&dir))
}

/// Takes the lock unless another process has it. On a file system without locks the cluster still runs, but
/// no other command reaches it.
fn is_held(dir: &File) -> bool {
    matches!(dir.try_lock(), Err(TryLockError::WouldBlock))
}

/// Whether the folder is still at its path. Otherwise no command can reach the cluster.
fn is_at(folder: &File, path: &Path) -> bool {
    let id = |it: std::io::Result<std::fs::Metadata>| it.ok().map(|it| (it.dev(), it.ino()));
    id(path.metadata()).is_some_and(|it| Some(it) == id(folder.metadata()))
}

/// Deletes a file that stands for a message. Returns whether it was there.
fn take_file(folder: &Path, name: &str) -> bool {
    std::fs::remove_file(folder.join(name)).is_ok()
}

pub(super) fn node_folder(dir: &Path, id: i32) -> PathBuf {
    dir.join(format!("node-{id}"))
}

/// The id in the name of a node's folder.
pub(super) fn folder_id(folder: &Path) -> Option<i32> {
    folder.file_name()?.to_str()?.strip_prefix("node-")?.parse().ok()
}

/// The nodes' folders, from the lowest id up to the first gap.
pub(super) fn existing_folders(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let ids =
        entries.filter_map(|entry| folder_id(&entry.path())).filter(|id| (0..=FIRST_ID_MAX).contains(id));
    let is_node = |folder: &PathBuf| folder.join(FILE).exists();
    let Some(first_id) = ids.filter(|id| is_node(&node_folder(dir, *id))).min() else { return Vec::new() };
    (0..NODES_MAX).map(|index| node_folder(dir, first_id + i32::from(index))).take_while(is_node).collect()
}

pub(super) fn load(folder: &Path, overrides: &[(String, String)]) -> Result<Settings, String> {
    settings::load(&folder.join(FILE).to_string_lossy(), overrides)
}

pub(super) fn check_port(port: u16) -> Result<(), String> {
    let bound = TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    bound.map(drop).map_err(|error| format!("cannot listen on port {port}: {error}"))
}

/// Returns the first port of `count` nodes whose ports are free. Until this process exits, an abstract socket
/// per node keeps other clusters from choosing them too.
fn reserve_ports(count: u16) -> Result<u16, String> {
    let reserve = |port: u16| {
        let name = net::SocketAddr::from_abstract_name(format!("corelog-cluster-{port}")).ok()?;
        UnixListener::bind_addr(&name).ok().filter(|_| (port..port + 3).try_for_each(check_port).is_ok())
    };
    let blocks = FREE_PORTS.step_by(BLOCK_SIZE.into());
    // A random start seldom takes the ports of a cluster that is being restarted.
    let skipped_count = os::rng().below(blocks.len() as u64) as usize;
    let found = blocks.clone().cycle().skip(skipped_count).take(blocks.len()).find(|first| {
        let sockets: Option<Vec<_>> = (0..count).map(|node| reserve(first + PORTS_PER_NODE * node)).collect();
        sockets.map(std::mem::forget).is_some()
    });
    found.ok_or_else(|| format!("no block of ports is free from {} to {}", FREE_PORTS.start, FREE_PORTS.end))
}

/// Returns the nodes' folders, which are created and formatted if missing.
fn prepare(spec: &ClusterOptions, dir: &Path) -> Result<Vec<PathBuf>, String> {
    if dir.join(INCOMPLETE).exists() {
        return Err(format!(
            "the creation of the cluster in {} has not finished; nothing was touched. Remove it, or pass another --dir",
            spec.dir
        ));
    }
    let found = existing_folders(dir);
    if !found.is_empty() {
        if spec.is_secure && !dir.join(CLIENT_FILE).exists() {
            return Err(format!(
                "the cluster in {} was created without --secure; nothing was touched. Pass another --dir",
                spec.dir
            ));
        }
        if let Some(id) = folder_id(&found[0]).filter(|id| spec.first_id.is_some_and(|wanted| wanted != *id))
        {
            return Err(format!(
                "the cluster in {} has the first id {id}; nothing was touched. Pass another --dir",
                spec.dir
            ));
        }
        let first = load(&found[0], &[])?;
        dirs::check_identity(&found[0], &first)?;
        let is_elsewhere = |data: &&PathBuf| {
            data.ends_with(Path::new(found[0].file_name().unwrap_or_default()).join("data"))
                && found[0].join("data").exists()
                && data.parent().and_then(|it| it.canonicalize().ok()) != found[0].canonicalize().ok()
        };
        if let Some(data) = first.all_dirs().iter().find(is_elsewhere) {
            return Err(format!(
                "the cluster in {} was copied or moved, and would use {}; nothing was touched. Move it back, or change log.dirs in each {FILE}",
                spec.dir,
                data.display()
            ));
        }
        let has =
            |port: u16| first.config.node.listeners.iter().any(|at| i32::from(at.port) == i32::from(port));
        if let Some(port) = spec.port.filter(|port| *port != 0 && !has(*port)) {
            output::print_error(&format!(
                "corelog: --port {port} has no effect: the cluster in {} keeps its ports. Remove it, or pass another --dir",
                spec.dir
            ));
        }
        resize(dir, &found, spec.count.unwrap_or(found.len() as u16))?;
        return Ok(existing_folders(dir));
    }
    let count = spec.count.unwrap_or(3);
    if std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(format!(
            "{} is not empty and holds no cluster of {count} nodes; nothing was touched. Pass another --dir",
            spec.dir
        ));
    }
    let first_id = first_id(spec, count)?;
    let port = if spec.port == Some(0) { reserve_ports(count)? } else { spec.port.unwrap_or(PORT_DEFAULT) };
    // The ports are checked before the config files are written, because the files fix the cluster's ports
    // for all later starts.
    if spec.overridden(&["listeners"]).is_none() {
        let of_controllers = (0..count.min(CONTROLLERS_MAX)).map(|node| port + PORTS_PER_NODE * node + 1);
        for port in (0..count).map(|node| port + PORTS_PER_NODE * node).chain(of_controllers) {
            check_port(port).map_err(|why| format!("{why}. Choose other ports with --port"))?;
        }
    }
    create(spec, dir, &Layout { count, first_id, first_port: port })
        .inspect_err(|_| remove_incomplete(dir))?;
    Ok(existing_folders(dir))
}

/// The id of a new cluster's first node. Rejects overrides that would give its nodes one id or directory.
fn first_id(spec: &ClusterOptions, count: u16) -> Result<i32, String> {
    let overridden = spec.overridden(&ID_KEYS);
    if count > 1 && overridden.is_some() {
        return Err("an override of the node's id needs -n 1; --first-id numbers several nodes".into());
    }
    if count > 1 && spec.overridden(&DIR_KEYS).is_some() {
        return Err("an override of log.dirs or metadata.log.dir needs -n 1".into());
    }
    let Some(text) = overridden else { return Ok(spec.first_id.unwrap_or(1)) };
    let id = text.trim().parse().ok().filter(|id| (0..=FIRST_ID_MAX).contains(id));
    let id =
        id.ok_or_else(|| format!("the node's id must be a number from 0 to {FIRST_ID_MAX}, not '{text}'"))?;
    match spec.first_id {
        Some(first_id) if first_id != id => {
            Err(format!("--first-id {first_id} contradicts the override {id}"))
        }
        _ => Ok(id),
    }
}

/// Writes the nodes' folders into the empty `dir`, and formats their directories.
fn create(spec: &ClusterOptions, dir: &Path, layout: &Layout) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("{}: {error}", spec.dir);
    File::create(dir.join(INCOMPLETE)).map_err(failed)?;
    let secrets = spec.is_secure.then(|| Secrets::create(dir)).transpose()?;
    let cluster_id = Uuid::random(&mut os::rng()).to_string();
    let add_scram = secrets.iter().flat_map(Secrets::users).collect();
    let args = FormatArgs { cluster_id, add_scram, ..FormatArgs::default() };
    let peers = peer_properties(layout, spec.is_secure)?;
    for index in 0..layout.count {
        let folder = node_folder(dir, layout.id(index));
        let text = properties(layout, index, spec.is_secure) + &dir_properties(spec, &folder)? + &peers;
        if let Some(secrets) = &secrets {
            // Only the owner may read the folder, since the metadata log contains the SCRAM credentials.
            std::fs::DirBuilder::new().mode(0o700).create(&folder).map_err(failed)?;
            secure::write_private(&folder.join(FILE), (text + &secrets.add_node(dir, &folder)?).as_bytes())?;
        } else {
            std::fs::create_dir_all(&folder).map_err(failed)?;
            std::fs::write(folder.join(FILE), text).map_err(failed)?;
        }
        let settings = load(&folder, &spec.overrides)?;
        if spec.overridden(&DIR_KEYS).is_some() {
            dirs::write_identity(&folder, &args.cluster_id)?;
        }
        dirs::format(&args, &settings)?;
        if spec.is_secure && settings.config.node.is_controller {
            dirs::protect_metadata(&settings)?;
        }
    }
    std::fs::remove_file(dir.join(INCOMPLETE)).map_err(failed)
}

/// Deletes what `create` has written into `dir`, so that the corrected command can use it.
fn remove_incomplete(dir: &Path) {
    for path in std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if folder_id(&path).is_some() && std::fs::remove_dir_all(&path).is_err() {
            return;
        }
    }
    for name in [secure::CA_FILE, CLIENT_FILE, INCOMPLETE] {
        take_file(dir, name);
    }
}

/// The directories that are formatted stay in the file, for later starts and for `cluster stop`.
fn dir_properties(spec: &ClusterOptions, folder: &Path) -> Result<String, String> {
    let absolute = |key: &str| {
        let list = spec.overridden(&[key])?.split(',').map(str::trim).filter(|dir| !dir.is_empty());
        let list = list.map(|dir| std::path::absolute(dir).map(|dir| escaped(&dir)));
        Some(
            list.collect::<Result<Vec<_>, _>>()
                .map(|it| it.join(","))
                .map_err(|error| format!("{key}: {error}")),
        )
    };
    let [log_dirs, metadata_dir] = DIR_KEYS.map(absolute);
    let log_dirs = log_dirs.transpose()?.unwrap_or_else(|| escaped(&folder.join("data")));
    let metadata_dir = metadata_dir.transpose()?.map_or_default(|dir| format!("metadata.log.dir={dir}\n"));
    Ok(format!("log.dirs={log_dirs}\n{metadata_dir}"))
}

fn properties(layout: &Layout, index: u16, is_secure: bool) -> String {
    let count = layout.count;
    let id = layout.id(index);
    let protocol = if is_secure { "SASL_SSL" } else { "PLAINTEXT" };
    let voter = |index: u16| format!("{}@{}", layout.id(index), layout.address(index, 1));
    let voters: Vec<String> = (0..count.min(CONTROLLERS_MAX)).map(voter).collect();
    let (role, listener) = match index < CONTROLLERS_MAX {
        true => (",controller", format!(",CONTROLLER://{}", layout.address(index, 1))),
        false => ("", String::new()),
    };
    let factor = count.min(3);
    let min_isr = if count >= 3 { 2 } else { 1 };
    format!(
        "node.id={id}\n\
         process.roles=broker{role}\n\
         controller.quorum.voters={}\n\
         controller.listener.names=CONTROLLER\n\
         listeners={protocol}://{}{listener}\n\
         default.replication.factor={factor}\n\
         min.insync.replicas={min_isr}\n\
         offsets.topic.replication.factor={factor}\n\
         transaction.state.log.replication.factor={factor}\n\
         transaction.state.log.min.isr={min_isr}\n\
         share.coordinator.state.topic.replication.factor={factor}\n\
         share.coordinator.state.topic.min.isr={min_isr}\n\
         group.initial.rebalance.delay.ms=0\n\
         corelog.admin.listener={}\n\
         corelog.console.changes=true\n\
         corelog.shards=1\n",
        voters.join(","),
        layout.address(index, 0),
        layout.address(index, 2),
    )
}

/// Connects the nodes' consoles. Without `--secure`, the secret guards nothing that is not open on this host.
fn peer_properties(layout: &Layout, has_tls: bool) -> Result<String, String> {
    let scheme = if has_tls { "https" } else { "http" };
    let url = |index: u16| format!("{}@{scheme}://{}", layout.id(index), layout.address(index, 2));
    let peers: Vec<String> = (0..layout.count).map(url).collect();
    Ok(format!("{PEERS}={}\n{SECRET}={}\n", peers.join(","), secure::password()?))
}

/// Text as the value of a properties file, which is read as Latin-1.
pub(super) fn escaped(text: &impl AsRef<Path>) -> String {
    let escaped = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') if byte != b'\\' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.as_ref().to_string_lossy().encode_utf16().map(escaped).collect()
}

impl Node {
    fn start(index: usize, folder: PathBuf, spec: &ClusterOptions) -> Result<Self, String> {
        // An earlier run may have ended before it saw the request.
        take_file(&folder, START_REQUEST);
        let overrides = spec.overrides_of(index);
        let settings = load(&folder, &overrides)?;
        let address = client_address(&settings)?;
        let is_controller = settings.config.node.is_controller;
        let admin = settings.admin.as_ref().filter(|_| settings.console.is_some());
        let console_url = admin.and_then(|listener| {
            let address = listener.address.to_socket_addrs().ok()?.min_by_key(SocketAddr::is_ipv6)?;
            Some(admin::console_url(address, listener.tls.is_some()))
        });
        let spawn = || -> std::io::Result<_> {
            let log = File::options().create(true).append(true).open(folder.join(LOG))?;
            let mut command = Command::new(std::env::current_exe()?);
            command.arg("start").arg(folder.join(FILE));
            command.args(
                has_java_conflict(&settings, index)
                    .then(|| format!("--override={}=false", admin::java::ENABLE)),
            );
            command.args(overrides.iter().map(|(key, value)| format!("--override={key}={value}")));
            os::end_with_parent(&mut command);
            let probe = Probe::attach(&mut command)?;
            // A separate process group keeps Ctrl-C from reaching the node.
            Ok((command.stdout(log.try_clone()?).stderr(log).process_group(0).spawn()?, probe))
        };
        let (process, probe) = spawn().map_err(|error| format!("{}: {error}", folder.display()))?;
        let mut command =
            format!("corelog start {}", output::shell_word(&folder.join(FILE).to_string_lossy()));
        for (key, value) in &overrides {
            let _ = write!(command, " --override {}", output::shell_word(&format!("{key}={value}")));
        }
        Ok(Self { folder, address, is_controller, console_url, command, process, probe, is_joining: false })
    }

    fn maybe_report_join(&mut self) {
        if self.is_joining && self.probe.brokers_count().is_some() {
            self.is_joining = File::create(self.folder.join(JOINED)).is_err();
        }
    }

    /// Prints a message if the node has exited.
    fn is_running(&mut self, can_restart: bool) -> bool {
        let Ok(Some(status)) = self.process.try_wait() else { return true };
        let log = std::fs::read_to_string(self.folder.join(LOG)).unwrap_or_default();
        if let Some(line) = log.lines().next_back().filter(|_| status.code().is_some_and(|code| code != 0)) {
            output::print_error(line);
        }
        let folder = self.folder.display();
        let hint = if can_restart { format!(" To restart it: {}", self.command) } else { String::new() };
        let address = &self.address;
        output::print_error(&format!(
            "The node at {address} has exited ({status}); see {folder}/{LOG}.{hint}"
        ));
        false
    }
}

/// Whether a port of the Java options is one that a node of the cluster listens on, now or once it is added.
/// All nodes inherit the options, so the first to start would take the port and stop that node's start.
fn has_java_conflict(settings: &Settings, index: usize) -> bool {
    let node = &settings.config.node;
    let step = i64::from(PORTS_PER_NODE);
    let is_of_node = |port: u16| {
        node.listeners.iter().any(|own| {
            // Only the first nodes have a controller's port, which follows the clients' port.
            let offset = i64::from(port) - i64::from(own.port) + step * index as i64;
            !node.is_controller_listener(&own.name)
                && (0..step * i64::from(NODES_MAX)).contains(&offset)
                && offset % step <= i64::from(offset / step < i64::from(CONTROLLERS_MAX))
        })
    };
    settings.java.port_numbers().into_iter().any(is_of_node)
}

fn client_address(settings: &Settings) -> Result<String, String> {
    let listener =
        settings.config.node.advertised_broker.first().ok_or("a node has no listener for clients")?;
    Ok(format!("{}:{}", listener.host.as_deref().unwrap_or("127.0.0.1"), listener.port))
}

fn welcome(nodes: &[Node], client_file: Option<&Path>) -> String {
    let plural = if nodes.len() == 1 { "" } else { "s" };
    let mut text = format!("A cluster of {} node{plural} is ready.\n\n", nodes.len());
    for node in nodes {
        let _ = writeln!(text, "  {}   pid {}   {}", node.address, node.process.id(), node.folder.display());
    }
    if let Some(url) = &nodes[0].console_url {
        let _ = writeln!(text, "\nThe web console is at {url}");
    }
    let corelog = output::program();
    let mut bootstrap_server = nodes[0].address.clone();
    if let Some(file) = client_file.map(|file| output::shell_word(&file.to_string_lossy()).to_string()) {
        let _ = writeln!(
            text,
            "\nIt uses TLS, SCRAM and ACLs. The super user admin and its password are in {file}."
        );
        let _ = write!(bootstrap_server, " --command-config {file}");
    }
    text + &format!(
        "\nTry:\n  \
         {corelog} topics --bootstrap-server {bootstrap_server} --create --topic greetings --partitions 6\n  \
         {corelog} metadata-quorum --bootstrap-server {bootstrap_server} describe --status\n\n\
         Ctrl-C stops it.\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn java_options_take_no_port_of_another_node() {
        let conflicts = |port: u16| {
            let mut settings = settings::tests::with("", &[]);
            let variables = [("JMX_PORT".to_owned(), port.to_string())].into_iter().collect();
            settings.java.options = admin::java::options::Options::read(&variables, false);
            has_java_conflict(&settings, 0)
        };
        assert_eq!([9102, 9113, 9402].map(conflicts), [true; 3]);
        assert_eq!([9012, 9101, 9123, 9404, 9412].map(conflicts), [false; 5]);
    }

    #[test]
    fn a_dir_with_a_comma_is_rejected_before_anything_is_created() {
        let top = std::env::temp_dir().join(format!("corelog-comma-{}", std::process::id()));
        let dir = format!("{0}/a,{0}/b", top.display());
        assert!(
            run(&ClusterOptions { dir, ..ClusterOptions::default() }).unwrap_err().contains("has a comma")
        );
        assert!(!top.exists());
    }
}
