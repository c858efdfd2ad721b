//! The real client, rollout, server and commands on loopback. Only the machine around them is a model.

use super::*;
use crate::config::Config;
use crate::identity::Identity;
use crate::management::node::{Facts, Host, Node};
use crate::management::restart::{BootKeys, Restart};
use fleet::client::{Client, LogPosition};
use fleet::message::{Command, DOWN, NO_QUORUM, NOT_SERVING, READY, Request, Response, STARTING};
use fleet::rolling::{Change, Rollout};
use fleet::server::{self, HANDSHAKES_MAX};
use std::cell::RefCell;
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixListener;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

pub const CLUSTER: &str =
    "appliance.cluster.id=MkU3OEVBNTcwNTJENDM2Qk\nnode.id=1\ncontroller.quorum.voters=1@a:1";
const UPDATE: Command = Command::Update { allows_downgrade: false };
/// A trial that does not succeed times out after this many requests.
const TRIAL_REQUESTS_COUNT: usize = 8;

#[derive(Default)]
struct Model(AtomicBool);

impl Host for Model {
    fn check(&self, config: &Config) -> Result<(), String> {
        config.get("invalid").map_or(Ok(()), |value| Err(format!("Invalid value {value}")))
    }

    fn details(&self) -> Vec<String> {
        Vec::new()
    }

    fn problems(&self) -> Vec<String> {
        Vec::new()
    }

    fn is_stopping(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    fn reboot(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn limit_restart(&self) {}

    fn doctor(&self, _: bool) -> Response {
        Err("there is no host".into())
    }

    fn gives_up_all_disks(&self, config: &Config) -> bool {
        config.disks.forgets("all")
    }
}

/// With the key `supervised`, a new config may be tried without a reboot.
pub(super) fn boot(disk: &Disk, number: u32) -> Node {
    let store = disk.boot();
    let text = store.config_for_boot().unwrap().unwrap();
    let config = Config::parse(&text).unwrap();
    let boot_id = number.to_string();
    let is_supervised = config.get("supervised").is_some();
    let config_id = fleet::id_of(&text);
    let boot_keys = BootKeys::of(&config, &text);
    let facts = Facts { boot_id, config_id, boot_keys, is_supervised, ..Facts::default() };
    let node = Node::new(store.into(), Box::<Model>::default(), facts);
    node.use_config(&config);
    start_broker(&node, &config);
    node
}

/// The broker does not start in the version `broken`, or with the key `down`, whose value is the error.
/// Otherwise the keys `state`, `state.of.VERSION` and `leader` describe it.
fn start_broker(node: &Node, config: &Config) {
    let store = &node.store;
    let mut facts = server::lock(&node.facts);
    facts.error = config.get("down").unwrap_or_default().into();
    facts.has_quorum_leader = config.get("leader").map(|value| value == "true");
    facts.broker = match config.get("state").or(config.get(&format!("state.of.{}", store.version()))) {
        _ if !facts.error.is_empty() || store.version() == "broken" => DOWN,
        Some(state) => [STARTING, NO_QUORUM, NOT_SERVING].into_iter().find(|it| *it == state).unwrap(),
        None => READY,
    };
    if facts.broker == READY && store.state().active != store.slot {
        store.save(|state| state.commit(store.slot)).unwrap();
    }
    facts.identity = facts.identity.take().or(Identity::parse("1:MkU3OEVBNTcwNTJENDM2Qk:single"));
}

/// Returns the node's address and disk.
fn start(config: &str) -> (String, Arc<Disk>) {
    let disk = Arc::new(Disk::new(config));
    let settings = Config::parse(config.as_bytes()).unwrap().management;
    let port = TcpListener::bind("127.0.0.1:0").unwrap();
    let socket = disk.folder.join("socket");
    let address = port.local_addr().unwrap().to_string();
    let init = UnixListener::bind(&socket).unwrap();
    let context = keys::context(("key", &settings.key), ("trust", &settings.trust)).unwrap();
    std::thread::spawn(move || server::run(&port, &context, &socket));
    let mut node = boot(&disk, 0);
    let weak = Arc::downgrade(&disk);
    std::thread::spawn(move || {
        for number in 1.. {
            let mut count = 0;
            for stream in init.incoming() {
                let _ = node.serve(stream.unwrap());
                count += 1;
                let has_failed = node.store.is_on_trial() && count >= TRIAL_REQUESTS_COUNT;
                let mut facts = server::lock(&node.facts);
                if node.host.is_stopping() || has_failed && facts.restarts_count == 0 {
                    break;
                } else if has_failed {
                    facts.restart = Some(Restart::Rollback(facts.error.clone()));
                }
                if facts.restart.is_some() {
                    drop(facts);
                    start_broker(&node, &node.switch_config().unwrap());
                    count = 0;
                }
            }
            let Some(disk) = weak.upgrade() else { return };
            node = boot(&disk, number);
        }
    });
    (address, disk)
}

pub struct Fleet {
    pub(super) keys: Keys,
    pub client: Client,
    pub(super) nodes: [(String, Arc<Disk>); 3],
}

impl Fleet {
    pub fn new(more: &str) -> Fleet {
        let keys = Keys::new();
        let nodes = [(); 3].map(|()| start(&keys.config(&format!("{CLUSTER}\n{more}"))));
        Fleet { client: Client::new(keys.0.path()).unwrap(), keys, nodes }
    }

    /// How often each node has rebooted.
    pub fn boots(&self) -> String {
        self.nodes.iter().map(|(node, _)| self.client.status(node).unwrap().boot_id).collect()
    }

    /// The cluster is unhealthy, and no Kafka client reaches it.
    pub fn rollout(&self, is_forced: bool) -> Rollout<'_> {
        Rollout {
            client: &self.client,
            check_cluster: &|_| Err("lagging".into()),
            has_leader: &|_| None,
            is_forced,
            report: &|_| {},
            timeout: Duration::from_mins(2),
            poll_interval: Duration::from_millis(1),
        }
    }

    /// Returns `boots` at each check of the cluster, which is unhealthy at every other one.
    pub fn roll<'a>(&self, seconds: u64, change: impl Fn(usize) -> Change<'a>) -> Result<String, String> {
        let checks = RefCell::new(Vec::new());
        let check_cluster = &|_: &str| {
            checks.borrow_mut().push(self.boots());
            if checks.borrow().len().is_multiple_of(2) { Ok(()) } else { Err("lagging".to_string()) }
        };
        let rollout = Rollout { check_cluster, timeout: Duration::from_secs(seconds), ..self.rollout(false) };
        rollout.run(&[0, 1, 2].map(|index| (self.nodes[index].0.as_str(), change(index))))?;
        Ok(checks.take().join(" "))
    }

    pub fn update(&self, version: &str, release: u32, allows_downgrade: bool) -> Result<String, String> {
        let file = &file(&self.keys.sign(&update(version, release)));
        let id = &Update::read(file)?.manifest.id;
        self.roll(120, |_| Change::Update { file, id, allows_downgrade })
    }

    pub fn apply(&self, lines: [&str; 3]) -> Result<String, String> {
        let text = |index: usize| self.keys.config(&format!("{CLUSTER}\n{}", lines[index])).into();
        self.roll(120, |index| Change::Apply { text: text(index), new_address: &self.nodes[index].0 })
    }
}

#[test]
fn update_waits_for_a_healthy_cluster_and_stops_at_the_first_fallback() {
    let fleet = Fleet::new("");
    assert_fails(fleet.roll(0, |_| Change::Reboot), "waiting for a healthy cluster: lagging");
    assert_eq!(fleet.update("v6", 6, false).unwrap(), "000 000 100 100 110 110");
    assert_eq!(fleet.update("v6", 6, false).unwrap(), "", "a second run skips every node");
    assert_fails(fleet.update("broken", 7, false), "failed; fell back to slot b\nStopped before");
    assert_fails(fleet.update("v4", 4, false), "--allow-downgrade");
    assert_eq!(fleet.boots(), "311");
    fleet.update("v4", 4, true).unwrap();
    assert_eq!(fleet.roll(120, |_| Change::Reboot).unwrap(), "422 422 522 522 532 532");
    fleet.nodes.iter().for_each(|(node, _)| assert_eq!(fleet.client.status(node).unwrap().version, "v4"));
}

#[test]
fn apply_validates_on_all_nodes_first_and_stops_at_the_first_rollback() {
    let fleet = Fleet::new("");
    assert_fails(fleet.apply(["a.b=1", "a.b=1", "invalid=1"]), "Invalid value 1\nNo node was changed");
    assert_fails(fleet.apply(["a.b=1", "a.b=1\ndown=1", "a.b=1"]), "the applied config was rolled back");
    assert_eq!(fleet.boots(), "120");
    assert_eq!(fleet.nodes.each_ref().map(|(_, disk)| disk.config().contains("a.b=1")), [true, false, false]);
    assert_eq!(fleet.apply(["a.b=1"; 3]).unwrap(), "120 120 130 130 130 130 131 131");
}

#[test]
fn config_that_leaves_the_cluster_unhealthy_is_rolled_back() {
    let fleet = Fleet::new("");
    let Fleet { keys, client, nodes: [(node, disk), ..] } = &fleet;
    let check_cluster =
        &|_: &str| if client.status(node)?.boot_id == "0" { Ok(()) } else { Err("lagging".into()) };
    let rollout = Rollout { check_cluster, ..fleet.rollout(false) };
    let text = keys.config(&format!("{CLUSTER}\na.b=1")).into();
    assert_fails(rollout.run(&[(node, Change::Apply { text, new_address: node })]), "was rolled back");
    assert!(!disk.config().contains("a.b=1"));
}

#[test]
fn apply_repairs_a_cluster_that_is_down_and_no_response_has_a_secret() {
    let fleet = Fleet::new("ssl.key.password=swordfish\ndown=swordfish is wrong");
    let node = &fleet.nodes[0].0;
    let mut position = LogPosition::default();
    assert_eq!(fleet.client.status(node).unwrap().error, "[hidden] is wrong");
    crate::console::say!("tried swordfish");
    let mut has_line = || fleet.client.logs(node, &mut position).unwrap().contains("tried [hidden]\n");
    assert_eq!([has_line(), has_line()], [true, false]);
    assert_fails(fleet.apply(["a.secret=marlinspike\ninvalid=marlinspike"; 3]), "Invalid value [hidden]");
    assert_eq!(fleet.apply([""; 3]).unwrap(), "", "there is no health to wait for");
    assert!(fleet.client.status(node).unwrap().is_broker_ready);
    assert!(has_line(), "after a reboot the log is read from its start");
}

#[test]
fn bad_configs_and_updates_are_rejected_before_anything_is_written() {
    let keys = Keys::new();
    let unsigned = update("v6", 6);
    let (node, disk) = start(&keys.config(""));
    let client = Client::new(keys.0.path()).unwrap();
    let steps_left = disk.steps_left();
    let signed = keys.sign(&unsigned);
    let config = |more: &str| keys.config(more).into_bytes();
    for (command, body, expected) in [
        (UPDATE, Keys::new().sign(&unsigned), "matches no key"),
        (UPDATE, signed[..4700].to_vec(), "truncated"),
        (Command::Update { allows_downgrade: true }, unsigned, "not signed"),
        (Command::Apply, config("appliance.typo=1"), "line 1: appliance.typo is not a known key"),
        (Command::Apply, config("appliance.config.url=http://localhost/"), "needs an https://"),
        (Command::Apply, config("appliance.management.listener=9406"), "needs :PORT"),
        (Command::Apply, config("node.id=2"), "another node's file"),
        (Command::Apply, keys.config("").replace('\\', "").into(), "a backslash after each line"),
        (Command::Apply, Vec::new(), "could not be confirmed"),
        (Command::Apply, vec![b'#'; 2 << 20], "larger than 1 MiB"),
        (Command::Confirm, b"0".into(), "another config is running"),
    ] {
        assert_fails(client.call(&node, command, &body), expected);
    }
    assert_fails(client.send(&node, UPDATE, signed.len() as u64 + 1, &mut &signed[..]), "truncated");
    assert_eq!(client.status(&node).unwrap().boot_id, "0");
    assert_eq!(disk.steps_left(), steps_left);

    let mut header = Vec::new();
    Request { command: UPDATE, body_size: u64::MAX }.write(&mut std::io::empty(), &mut header).unwrap_err();
    assert_fails(Request::read(&mut &header[..]).context("request"), "larger than a slot");
    let (keyless, _disk) = start(&keys.config("").replace("appliance.update", "#"));
    assert_fails(client.call(&keyless, UPDATE, &signed), "need appliance.update.public.keys");
    client.call(&node, UPDATE, &keys.sign(&update("broken", 6))).unwrap();
    assert_fails(client.call(&node, UPDATE, &signed), "on trial");
}

#[test]
fn client_without_the_operator_key_gets_nothing() {
    let keys = Keys::new();
    let other = Keys::new();
    let (node, _disk) = start(&keys.config(""));
    let reboot = || Client::new(other.0.path())?.call(&node, Command::Reboot, &[]);
    assert_fails(reboot(), "certificate");
    fs::copy(keys.0.join(keys::TRUST_FILE), other.0.join(keys::TRUST_FILE)).unwrap();
    assert_fails(reboot(), "certificate");
    other.0.file(keys::OPERATOR_FILE, &Config::parse(keys.config("").as_bytes()).unwrap().management.key);
    assert_fails(reboot(), "requires a client certificate");

    let _idle: Vec<_> = (0..2 * HANDSHAKES_MAX).map(|_| TcpStream::connect(&node).unwrap()).collect();
    assert_eq!(Client::new(keys.0.path()).unwrap().status(&node).unwrap().boot_id, "0");
    assert!(!Config::default().management.is_port_open());
}

#[test]
fn both_operators_reach_a_node_while_its_keys_are_replaced() {
    let old = Keys::new();
    let new = Keys::new();
    old.0.file(keys::TRUST_FILE, &[&old, &new].map(|it| os::read(it.0.join(keys::TRUST_FILE))).join("\n"));
    let trust = Config::parse(old.config("").as_bytes()).unwrap().management.trust;
    let both = new.config("").replace("management.trust=", &format!("management.trust={trust} "));
    for (config, expected) in
        [(old.config(""), [true, false]), (both, [true, true]), (new.config(""), [false, true])]
    {
        let (node, _disk) = start(&config);
        let results = [&old, &new].map(|keys| Client::new(keys.0.path()).unwrap().status(&node));
        assert_eq!(results.each_ref().map(Result::is_ok), expected, "{results:?}");
    }
}

#[test]
fn update_over_the_network_stays_on_trial_until_a_request_arrives() {
    let keys = Keys::new();
    let disk = Disk::new(&keys.config(""));
    let signed = keys.sign(&update("broken", 6));
    boot(&disk, 0).handle(Request::new(UPDATE, signed.len() as u64).unwrap(), &mut &signed[..]).unwrap();
    let node = boot(&disk, 1);
    assert!(node.awaits_operator());
    node.handle(Request::new(Command::Status, 0).unwrap(), &mut std::io::empty()).unwrap();
    assert!(!node.awaits_operator());

    let store = disk.boot();
    assert!(crate::media::maybe_update(&store, &[file(&signed)]).unwrap());
    assert!(!boot(&disk, 2).awaits_operator(), "an update from a medium needs no request");
}
