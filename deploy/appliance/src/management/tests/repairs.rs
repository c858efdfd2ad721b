//! Changes to a fleet that is not well, changes without a reboot, and rollbacks.

use super::port::{CLUSTER, Fleet, boot};
use super::*;
use crate::identity::Identity;
use fleet::message::{Command, Request, Status};
use fleet::rolling::{Change, Rollout, previous_releases};
use std::time::Duration;

impl Fleet {
    fn steps<'a>(&'a self, change: impl Fn(usize) -> Change<'a>) -> [(&'a str, Change<'a>); 3] {
        [0, 1, 2].map(|index| (self.nodes[index].0.as_str(), change(index)))
    }

    fn all(&self, field: impl Fn(Status) -> String) -> String {
        self.nodes.each_ref().map(|(node, _)| field(self.client.status(node).unwrap())).join(" ")
    }

    fn roll_back(&self, allows_downgrade: bool) -> Result<String, String> {
        let ids = previous_releases(&self.client, &self.nodes.each_ref().map(|(node, _)| node.as_str()))?;
        self.roll(120, |index| Change::Rollback { id: &ids[index], allows_downgrade })
    }

    fn update_together(&self, signed: &[u8], is_forced: bool) -> Result<(), String> {
        let file = &file(signed);
        let id = &Update::read(file)?.manifest.id;
        self.rollout(is_forced).run_together(&self.steps(|_| Change::Update {
            file,
            id,
            allows_downgrade: false,
        }))
    }
}

#[test]
fn broker_that_may_vote_or_serve_is_not_stopped_in_an_unhealthy_cluster() {
    for (keys, is_stopped) in [
        ("state=starting\nleader=true", false),
        ("state=no-quorum\nleader=false", false),
        ("state=not-serving\nleader=true", false),
        ("state=starting\nleader=false", true),
        ("down=1", true),
    ] {
        let fleet = Fleet::new(keys);
        let timeout = Duration::from_secs(if is_stopped { 120 } else { 0 });
        let result = Rollout { timeout, ..fleet.rollout(false) }.run(&fleet.steps(|_| Change::Reboot)[..1]);
        assert_eq!((result.is_ok(), fleet.boots() == "100"), (is_stopped, is_stopped), "{keys}: {result:?}");
    }
}

#[test]
fn forced_apply_does_not_wait_for_a_broker_that_had_lost_its_quorum() {
    let fleet = Fleet::new("state=no-quorum\nleader=false");
    let text = fleet.keys.config(&format!("{CLUSTER}\nstate=starting"));
    let steps =
        fleet.steps(|index| Change::Apply { text: text.clone().into(), new_address: &fleet.nodes[index].0 });
    fleet.rollout(true).run(&steps).unwrap();
    assert!(fleet.nodes.iter().all(|(_, disk)| disk.config() == text));
}

#[test]
fn broker_keys_are_tried_and_rolled_back_without_a_reboot() {
    let fleet = Fleet::new("supervised=1");
    let restarts = || fleet.all(|status| status.restarts_count.to_string());
    for cause in ["first", "second"] {
        let error =
            fleet.apply(["supervised=1\na.b=1", &format!("supervised=1\ndown={cause}"), ""]).unwrap_err();
        assert!(error.contains(&format!(": the applied config was rolled back: {cause}\n")), "{error}");
    }
    assert_eq!((fleet.boots(), restarts()), ("000".into(), "1 4 0".into()));
    assert_eq!(fleet.nodes.each_ref().map(|(_, disk)| disk.config().contains("a.b=1")), [true, false, false]);
    fleet.apply(["supervised=1\nappliance.hostname=x", "supervised=1\ncorelog.cpus=1", "a.b=2"]).unwrap();
    assert_eq!((fleet.boots(), restarts()), ("110".into(), "0 0 1".into()));
}

#[test]
fn trial_without_a_reboot_is_not_confirmed_early_and_ends_at_a_power_cut() {
    let keys = Keys::new();
    let old = keys.config("supervised=1");
    let new = keys.config("a.b=1");
    let disk = Disk::new(&old);
    let node = boot(&disk, 0);
    let call = |command, body: &str| {
        node.handle(Request::new(command, body.len() as u64).unwrap(), &mut body.as_bytes())
    };
    call(Command::Apply, &new).unwrap();
    assert_fails(call(Command::Confirm, &fleet::id_of(old.as_bytes())), "being restarted");
    assert_eq!(node.switch_config().unwrap().get("a.b"), Some("1"));
    assert_fails(call(Command::Apply, &old), "on trial");
    assert_eq!(disk.boot().config_for_boot().unwrap().unwrap(), old.as_bytes());
}

#[test]
fn node_whose_broker_is_down_knows_its_disks_and_not_its_config() {
    let keys = Keys::new();
    let own = format!("{}\ndown=1", CLUSTER.replace("node.id=1", "node.id=2"));
    let disk = Disk::new(&keys.config(&format!("{CLUSTER}\ndown=1")));
    disk.boot().save(|state| state.identity = Identity::parse("2:MkU3OEVBNTcwNTJENDM2Qk:cluster")).unwrap();
    let check = |text: &str| {
        let text = keys.config(text);
        boot(&disk, 0).handle(Request::new(Command::Check, text.len() as u64).unwrap(), &mut text.as_bytes())
    };
    assert_fails(check(CLUSTER), "another node's file? The data disks are those of node 2");
    check(&own).unwrap();
    check(&format!("{CLUSTER}\nappliance.disks.forget=all")).unwrap();
}

#[test]
fn rollback_returns_once_and_keeps_the_rules_on_downgrades_and_signatures() {
    let fleet = Fleet::new("");
    assert_fails(fleet.roll_back(true), "no previous release");
    fleet.update("v6", 6, false).unwrap();
    fleet.update("v7", 7, false).unwrap();
    assert_fails(fleet.roll_back(false), "pass --allow-downgrade");

    let slot = File::options().read(true).write(true).open(fleet.nodes[2].1.folder.join("b")).unwrap();
    let copy = |signed: &[u8]| Update::read(&file(signed)).unwrap().copy(&file(signed), &slot).unwrap();
    copy(&Keys::new().sign(&update("v6", 6)));
    assert_fails(fleet.roll_back(true), "matches no key");
    slot.write_all_at(b"!", 1600).unwrap();
    assert_fails(fleet.roll_back(true), "wrong checksum");
    assert_eq!(fleet.boots(), "222");

    // Release 0.2.0 has kept no signature.
    copy(&update("v6", 6));
    assert_eq!(fleet.roll_back(true).unwrap(), "222 222 322 322 332 332");
    assert_eq!(fleet.roll_back(true).unwrap(), "", "a second run skips every node");
    assert_eq!(fleet.all(|status| status.version), "v6 v6 v6");
    fleet.update("v8", 8, false).unwrap();
    fleet.roll_back(true).unwrap();
    assert_fails(fleet.update("broken", 9, false), "fell back");
    assert_eq!(fleet.all(|status| status.version), "v6 v6 v6");
}

#[test]
fn rollback_of_an_update_that_stopped_halfway_leaves_the_other_nodes_alone() {
    let fleet = Fleet::new("");
    let update_one = |index: usize, version: &str, release: u32| {
        let file = &file(&fleet.keys.sign(&update(version, release)));
        let id = &Update::read(file).unwrap().manifest.id;
        let steps = fleet.steps(|_| Change::Update { file, id, allows_downgrade: true });
        fleet.rollout(true).run(&steps[index..=index])
    };
    let versions = || fleet.all(|status| status.version);
    fleet.update("v6", 6, false).unwrap();
    update_one(0, "v7", 7).unwrap();
    fleet.roll_back(true).unwrap();
    assert_eq!((versions(), fleet.boots()), ("v6 v6 v6".into(), "311".into()));

    // The second node has no previous release.
    update_one(0, "v7", 7).unwrap();
    assert_fails(update_one(1, "broken", 7), "fell back");
    fleet.roll_back(true).unwrap();
    assert_eq!(versions(), "v6 v6 v6");

    update_one(1, "v5", 5).unwrap();
    let nodes = [1, 2].map(|index| fleet.nodes[index].0.as_str());
    assert_fails(previous_releases(&fleet.client, &nodes), "would swap releases");
}

#[test]
fn update_together_reboots_no_node_unless_all_accept_it_and_the_quorum_has_no_leader() {
    let fleet = Fleet::new("leader=true");
    let signed = fleet.keys.sign(&update("v6", 6));
    assert_fails(fleet.update_together(&signed, false), "the quorum has a leader");
    assert_fails(fleet.update_together(&fleet.keys.sign(&update("v4", 4)), true), "--allow-downgrade");
    assert_fails(fleet.update_together(&Keys::new().sign(&update("v6", 6)), true), "matches no key");
    let last_slot = fleet.nodes[2].1.folder.join("b");
    fs::remove_file(&last_slot).unwrap();
    assert_fails(fleet.update_together(&signed, true), "No node was rebooted");
    assert_eq!((fleet.boots(), fleet.nodes[0].1.boot().version()), ("000".into(), "v5"));
    fs::write(last_slot, "").unwrap();
    for _ in 0..2 {
        fleet.update_together(&signed, true).unwrap();
        assert_eq!((fleet.boots(), fleet.all(|status| status.version)), ("111".into(), "v6 v6 v6".into()));
    }
    let error = fleet.update_together(&fleet.keys.sign(&update("broken", 7)), true).unwrap_err();
    assert_eq!(error.matches("fell back").count(), 3, "{error}");
}

#[test]
fn update_together_needs_no_force_without_a_leader() {
    let fleet = Fleet::new("state.of.v5=no-quorum");
    let file = &file(&fleet.keys.sign(&update("v6", 6)));
    let id = &Update::read(file).unwrap().manifest.id;
    let steps = fleet.steps(|_| Change::Update { file, id, allows_downgrade: false });
    let elsewhere = Rollout { has_leader: &|_| Some(true), ..fleet.rollout(false) };
    assert_fails(elsewhere.run_together(&steps), "the quorum has a leader");
    fleet.rollout(false).run_together(&steps).unwrap();
    assert_eq!(fleet.all(|status| status.version), "v6 v6 v6");
}
