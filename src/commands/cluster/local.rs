//! `corelog cluster start`: a cluster on one machine, for experiments and tests.
//!
//! Each node is an ordinary `corelog start` with a file of its own, so that it can be killed and started
//! again by hand. The process that runs the nodes locks the cluster's folder. A second one that finds it
//! locked only adds or deletes nodes, and has the first start the new ones.
//!
//! Invariants: a folder that holds anything else is never touched, and no node outlives this process.

use super::resize::{cluster_id, resize};
use super::secure::{self, CLIENT_FILE, Secrets};
use super::stop;
use crate::admin::console_view::{PEERS, SECRET};
use crate::format::{FormatArgs, Plan};
use crate::node::{daemon, signal};
use crate::settings::{self, Settings};
use crate::{admin, os, output};
use client::{Connection, Security};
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
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

pub const NODES_MAX: u16 = 32;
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
/// An empty file in the cluster's folder, which makes the process that runs the cluster stop it.
pub(super) const STOP_REQUEST: &str = "stop";
/// An empty file in the cluster's folder, until its first nodes are all formatted.
const INCOMPLETE: &str = ".incomplete";
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(5);
const JOIN_TIMEOUT: Duration = Duration::from_mins(1);

/// The options of `cluster start`.
#[derive(Debug, Default, PartialEq)]
pub struct ClusterOptions {
    pub count: Option<u16>,
    pub dir: String,
    pub port: Option<u16>,
    pub is_secure: bool,
    pub is_daemon: bool,
    pub overrides: Vec<(String, String)>,
}

struct Node {
    folder: PathBuf,
    address: String,
    is_controller: bool,
    console_url: Option<String>,
    /// The shell command that restarts the node.
    command: String,
    process: Child,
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
    let (client_file, security) = load_client(spec)?;
    let first = load(&folders[0], &spec.overrides)?;
    for key in first.unknown_keys() {
        let hint = key.hint.map_or_default(|hint| format!("; {hint}"));
        output::print_error(&output::visible(&format!("corelog: unknown setting {}{hint}", key.printable)));
    }
    let count = folders.len();
    let cluster = cluster_id(&first)?;
    let start = |folder| Node::start(folder, spec).map_err(|why| output::print_error(&why)).ok();
    let mut nodes: Vec<Node> = folders.into_iter().map_while(start).collect();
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
        let sees_all = |node: &Node| broker_ids(&node.address, &security, &cluster).len() == count;
        if is_ready {
            let requested = existing_folders(&dir).into_iter().filter(|folder| take_start_request(folder));
            nodes.extend(requested.filter_map(start));
        } else if is_healthy && nodes.iter().all(sees_all) {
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
    let (_, security) = load_client(spec)?;
    let cluster = cluster_id(&load(&folders[0], &[])?)?;
    for (id, folder) in (1..).zip(&folders).skip(count) {
        let address = client_address(&load(folder, &[])?)?;
        let deadline = Instant::now() + JOIN_TIMEOUT;
        while !broker_ids(&address, &security, &cluster).contains(&id) {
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

fn take_start_request(folder: &Path) -> bool {
    std::fs::remove_file(folder.join(START_REQUEST)).is_ok()
}

/// The client properties of a secured cluster, and their settings.
fn load_client(spec: &ClusterOptions) -> Result<(Option<PathBuf>, Security), String> {
    let file = Some(Path::new(&spec.dir).join(CLIENT_FILE)).filter(|file| file.exists());
    let security = file.as_deref().map(secure::load_client).transpose()?.unwrap_or_default();
    Ok((file, security))
}

pub(super) fn node_folder(dir: &Path, id: u16) -> PathBuf {
    dir.join(format!("node-{id}"))
}

pub(super) fn existing_folders(dir: &Path) -> Vec<PathBuf> {
    (1..=NODES_MAX).map(|id| node_folder(dir, id)).take_while(|folder| folder.join(FILE).exists()).collect()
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
    let failed = |error: std::io::Error| format!("{}: {error}", spec.dir);
    let folders = |count: u16| (1..=count).map(|id| node_folder(dir, id));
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
        let first = load(&found[0], &[])?;
        let is_elsewhere = |data: &&PathBuf| {
            data.ends_with("node-1/data")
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
    let port = if spec.port == Some(0) { reserve_ports(count)? } else { spec.port.unwrap_or(PORT_DEFAULT) };
    // The ports are checked before the config files are written, because the files fix the cluster's ports
    // for all later starts.
    if !spec.overrides.iter().any(|(key, _)| key == "listeners") {
        let of_controllers = (0..count.min(CONTROLLERS_MAX)).map(|node| port + PORTS_PER_NODE * node + 1);
        for port in (0..count).map(|node| port + PORTS_PER_NODE * node).chain(of_controllers) {
            check_port(port).map_err(|why| format!("{why}. Choose other ports with --port"))?;
        }
    }
    let mut rng = os::rng();
    File::create(dir.join(INCOMPLETE)).map_err(failed)?;
    let secrets = spec.is_secure.then(|| Secrets::create(dir)).transpose()?;
    let cluster_id = Uuid::random(&mut rng).to_string();
    let add_scram = secrets.iter().flat_map(Secrets::users).collect();
    let args = FormatArgs { cluster_id, add_scram, ..FormatArgs::default() };
    let peers = peer_properties(count, port, spec.is_secure)?;
    for (id, folder) in (1..).zip(folders(count)) {
        if let Some(secrets) = &secrets {
            // Only the owner may read the folder, since the metadata log contains the SCRAM credentials.
            std::fs::DirBuilder::new().mode(0o700).create(&folder).map_err(failed)?;
            let text = properties(id, count, port, &folder, "SASL_SSL")
                + &peers
                + &secrets.add_node(dir, &folder)?;
            secure::write_private(&folder.join(FILE), text.as_bytes())?;
        } else {
            std::fs::create_dir_all(&folder).map_err(failed)?;
            std::fs::write(folder.join(FILE), properties(id, count, port, &folder, "PLAINTEXT") + &peers)
                .map_err(failed)?;
        }
        let settings = load(&folder, &[])?;
        Plan::new(&args, &settings, &mut rng)?.run(&mut rng, os::wall_clock(), &mut std::io::sink())?;
    }
    std::fs::remove_file(dir.join(INCOMPLETE)).map_err(failed)?;
    Ok(folders(count).collect())
}

fn properties(id: u16, count: u16, first_port: u16, folder: &Path, protocol: &str) -> String {
    let address = |id: u16, port_offset: u16| {
        format!("127.0.0.1:{}", first_port + PORTS_PER_NODE * (id - 1) + port_offset)
    };
    let voters: Vec<String> =
        (1..=count.min(CONTROLLERS_MAX)).map(|id| format!("{id}@{}", address(id, 1))).collect();
    let (role, listener) = match id <= CONTROLLERS_MAX {
        true => (",controller", format!(",CONTROLLER://{}", address(id, 1))),
        false => ("", String::new()),
    };
    let factor = count.min(3);
    let min_isr = if count >= 3 { 2 } else { 1 };
    let data = escaped(&folder.join("data"));
    format!(
        "node.id={id}\n\
         process.roles=broker{role}\n\
         controller.quorum.voters={}\n\
         controller.listener.names=CONTROLLER\n\
         listeners={protocol}://{}{listener}\n\
         log.dirs={data}\n\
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
        address(id, 0),
        address(id, 2),
    )
}

/// Connects the nodes' consoles. Without `--secure`, the secret guards nothing that is not open on this host.
fn peer_properties(count: u16, first_port: u16, has_tls: bool) -> Result<String, String> {
    let scheme = if has_tls { "https" } else { "http" };
    let url = |id: u16| format!("{id}@{scheme}://127.0.0.1:{}", first_port + PORTS_PER_NODE * (id - 1) + 2);
    let peers: Vec<String> = (1..=count).map(url).collect();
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
    fn start(folder: PathBuf, spec: &ClusterOptions) -> Result<Self, String> {
        // An earlier run may have ended before it saw the request.
        take_start_request(&folder);
        let settings = load(&folder, &spec.overrides)?;
        let address = client_address(&settings)?;
        let is_controller = settings.config.node.is_controller;
        let admin = settings.admin.as_ref().filter(|_| settings.console.is_some());
        let console_url = admin.and_then(|listener| {
            let address = listener.address.to_socket_addrs().ok()?.min_by_key(SocketAddr::is_ipv6)?;
            Some(admin::console_url(address, listener.tls.is_some()))
        });
        let spawn = || {
            let log = File::options().create(true).append(true).open(folder.join(LOG))?;
            let mut command = Command::new(std::env::current_exe()?);
            command.arg("start").arg(folder.join(FILE));
            command.args(
                has_java_conflict(&settings).then(|| format!("--override={}=false", admin::java::ENABLE)),
            );
            command.args(spec.overrides.iter().map(|(key, value)| format!("--override={key}={value}")));
            os::end_with_parent(&mut command);
            // A separate process group keeps Ctrl-C from reaching the node.
            command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0).spawn()
        };
        let process = spawn().map_err(|error| format!("{}: {error}", folder.display()))?;
        let mut command =
            format!("corelog start {}", output::shell_word(&folder.join(FILE).to_string_lossy()));
        for (key, value) in &spec.overrides {
            let _ = write!(command, " --override {}", output::shell_word(&format!("{key}={value}")));
        }
        Ok(Self { folder, address, is_controller, console_url, command, process })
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
fn has_java_conflict(settings: &Settings) -> bool {
    let node = &settings.config.node;
    let step = i64::from(PORTS_PER_NODE);
    let is_of_node = |port: u16| {
        node.listeners.iter().any(|own| {
            // Only the first nodes have a controller's port, which follows the clients' port.
            let offset = i64::from(port) - i64::from(own.port) + step * (i64::from(node.id) - 1);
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

/// The unfenced brokers in a node's metadata. Empty unless a node of this cluster responds.
fn broker_ids(address: &str, security: &Security, cluster: &str) -> Vec<i32> {
    let connection = Connection::connect_with(address, "corelog", Duration::from_secs(1), security);
    let Ok(mut connection) = connection else { return Vec::new() };
    let own = connection.metadata(Some(&[])).ok().filter(|it| it.cluster_id.as_deref() == Some(cluster));
    own.iter().flat_map(|it| &it.brokers).map(|broker| broker.node_id).collect()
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
            has_java_conflict(&settings)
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
