//! Replay reproduces a coordinator's state, wherever the log ends and however it is compacted.

use std::collections::{BTreeMap, BTreeSet};

use coordinator::messages::{Client, Output, Request, Response};
use coordinator::settings::GroupSettings;
use coordinator::{Groups, Record, RequestId};
use protocol::client::offset_fetch::OffsetFetchRequestGroup;
use protocol::group::consumer_group_target_assignment_member::{
    ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue,
};
use protocol::{ProducerId, Rng};

use crate::script::{Entry, Host};

/// The commands for one random action.
fn commands(rng: &mut Rng) -> Vec<String> {
    let mut one_of = |words: &[&str]| words[rng.below(words.len() as u64) as usize].to_owned();
    let group = one_of(&["g", "g", "g", "h"]);
    let name = one_of(&["a", "b", "c", "d"]);
    let instance = |name: &str| if name == "d" { "as=x" } else { "" };
    let verb = one_of(&[
        "settle",
        "settle",
        "join",
        "join",
        "sync",
        "heartbeat",
        "commit",
        "commit",
        "send",
        "send",
        "end",
        "end",
        "drop",
        "leave",
        "delete",
        "forget",
        "host",
        "host",
        "wait",
    ]);
    let command = match &*verb {
        "settle" => {
            // Some members join, and each of them sends SyncGroup.
            let names = one_of(&["a", "ab", "abc", "abcd", "bd", "d"]);
            let all = |what: &str| {
                let each = |name: char| format!("{name} {what} {}", instance(&name.to_string()));
                names.chars().map(each).collect::<Vec<_>>()
            };
            let mut commands = all(&format!("join {group} v=5 speaks=range+sticky topics=t"));
            commands.extend(all(&format!("join {group} v=5 speaks=range+sticky topics=t")));
            commands.push("wait 9000".to_owned());
            commands.extend(all(&format!("sync {group} v=4 a=1 b=2 c=3 d=4")));
            return commands;
        }
        "join" => {
            let version = one_of(&["3", "9"]);
            let speaks = one_of(&["range", "range+sticky", "sticky+range"]);
            let topics = one_of(&["t", "t+u", "u"]);
            let id = one_of(&["", "", "", "id="]);
            format!(
                "{name} join {group} v={version} speaks={speaks} topics={topics} {} {id}",
                instance(&name)
            )
        }
        "sync" => {
            let protocol = one_of(&["range", "range", "sticky"]);
            format!("{name} sync {group} name={protocol} {} a=1 b=2 c=3 d=4", instance(&name))
        }
        "commit" | "drop" => {
            let position = one_of(&["t:0", "t:1", "u:0"]);
            let offset = one_of(&["1", "2"]);
            let identity = one_of(&["", "", "id= gen=-1"]);
            format!("{name} {verb} {group} {} {identity} {position}={offset}", instance(&name))
        }
        "send" => {
            let position = one_of(&["t:0", "t:1", "u:0"]);
            let offset = one_of(&["3", "4"]);
            let producer = one_of(&["7", "8", "9"]);
            format!("{name} send {group} id= gen=-1 producer={producer} {position}={offset}")
        }
        "end" => format!("end {} {}", one_of(&["7", "8", "9"]), one_of(&["commit", "commit", "abort"])),
        "forget" => one_of(&["forget t", "forget u", "topic t 4", "topic u 4"]),
        "host" => one_of(&["hold", "commit", "commit", "fail", "restart"]),
        "wait" => format!("wait {}", one_of(&["1", "3000", "9000", "31000", "700000"])),
        _ => format!("{name} {verb} {group} {}", instance(&name)),
    };
    vec![command]
}

/// The coordinator's observable durable state. For a rebalancing group that is only its offsets.
fn seen(host: &Host, groups: &mut Groups) -> Vec<Response> {
    let send_request = |groups: &mut Groups, request| {
        let mut out = Vec::new();
        let group_settings = |_: &str| -> GroupSettings { unreachable!("there is no KIP-848 member") };
        let world = coordinator::groups::World {
            now: host.now,
            retention_time: host.now.wall,
            topics: &host.topics,
            settings: &host.settings,
            group_settings: &group_settings,
        };
        groups.request(&world, RequestId(0), &Client { version: 6, ..Client::default() }, request, &mut out);
        out.into_iter().find_map(|output| match output {
            Output::Response(_, response) => Some(response),
            _ => None,
        })
    };
    let mut seen = Vec::new();
    for name in ["g", "h"] {
        let group = OffsetFetchRequestGroup {
            group_id: name.into(),
            topics: None,
            ..OffsetFetchRequestGroup::default()
        };
        seen.extend(send_request(groups, Request::Fetch { group: group.clone(), require_stable: true }));
        seen.extend(send_request(groups, Request::Fetch { group, require_stable: false }));
        if let Some(Response::Describe(group)) = send_request(groups, Request::Describe(name.to_owned())) {
            seen.push(Response::Describe(group));
        }
    }
    seen
}

/// Compacts a log fully: keeps the last effective record of each key and drops aborted records. The log is
/// unchanged from the first open transaction on.
pub fn compacted(log: &[Entry]) -> Vec<Entry> {
    let outcome = |at: usize, of: ProducerId| {
        log[at..].iter().find_map(|entry| match entry {
            Entry::End(producer, is_committed) if *producer == of => Some(*is_committed),
            _ => None,
        })
    };
    let outcomes: Vec<_> = (log.iter().enumerate())
        .map(|(at, entry)| match entry {
            Entry::Transactional(producer, _) => outcome(at, *producer),
            Entry::Record(_) | Entry::End(..) => Some(true),
        })
        .collect();
    let stable_end = outcomes.iter().position(Option::is_none).unwrap_or(log.len());
    let mut last = BTreeMap::new();
    for (at, entry) in log[..stable_end].iter().enumerate() {
        if let Some(record) = entry.record().filter(|_| outcomes[at] == Some(true)) {
            let mut key = Vec::new();
            let mut value = Vec::new();
            record.encode(&mut key, &mut value).expect("the record is encodable");
            last.insert(key, at);
        }
    }
    let last: BTreeSet<usize> = last.into_values().collect();
    let is_kept = |at: usize| match log[at].record() {
        Some(record) if at < stable_end => last.contains(&at) && !record.is_tombstone(),
        _ => true,
    };
    (0..log.len()).filter(|at| is_kept(*at)).map(|at| log[at].clone()).collect()
}

/// Loads a coordinator, encoding and decoding each record.
pub fn load(log: &[Entry]) -> Groups {
    let mut groups = Groups::new(Rng::new(7));
    for entry in log {
        let read = |record: &Record| {
            let mut key = Vec::new();
            let mut value = Vec::new();
            let has_value = record.encode(&mut key, &mut value).expect("the record is encodable");
            let read = Record::decode(&key, has_value.then_some(&value)).expect("it can be read");
            read.expect("it is about a group")
        };
        let entry = match entry {
            Entry::Record(record) => Entry::Record(read(record)),
            Entry::Transactional(producer, record) => Entry::Transactional(*producer, read(record)),
            Entry::End(..) => entry.clone(),
        };
        entry.replay(&mut groups);
    }
    groups
}

/// Whether the loaded coordinator's response agrees with the live one's.
fn is_equal(live: &Response, loaded: &Response, has_failed: bool) -> bool {
    let (Response::Describe(group), Response::Describe(other)) = (live, loaded) else {
        return live == loaded;
    };
    // During a rebalance, and after a failed write, the log has an earlier generation.
    let is_ahead = has_failed || group.group_state.contains("Rebalance");
    // Compaction removes a simple group whose offsets were all deleted.
    let is_vacant =
        group.group_state == "Empty" && group.protocol_type.is_empty() && other.group_state == "Dead";
    is_ahead || is_vacant || live == loaded
}

#[test]
fn log_replay_restores_the_coordinator_state() {
    let mut stable_groups_count = 0;
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let mut host = Host::new(seed);
        let mut has_failed = false;
        for _ in 0..30 {
            for command in commands(&mut rng) {
                has_failed = (has_failed || command == "fail") && command != "restart";
                host.run(&command);
            }
            if !rng.one_in(8) {
                continue;
            }
            host.run("commit");
            let mut live = std::mem::replace(&mut host.groups, Groups::new(Rng::new(0)));
            let live_seen = seen(&host, &mut live);
            host.groups = live;
            let is_stable = |response: &&Response| matches!(response, Response::Describe(group) if group.group_state == "Stable");
            stable_groups_count += live_seen.iter().filter(is_stable).count();
            for log in [host.log.clone(), compacted(&host.log)] {
                for (live, loaded) in live_seen.iter().zip(&seen(&host, &mut load(&log))) {
                    let is_equal = is_equal(live, loaded, has_failed);
                    assert!(is_equal, "seed {seed}: {live:?}\n{loaded:?}\n{}", host.shown());
                }
            }
        }
        // Every pending request gets a response once the timeouts pass.
        host.run("commit");
        host.wait(2_000_000);
        assert!(host.responded.iter().all(|is| *is), "seed {seed}: {}", host.shown());
    }
    assert!(stable_groups_count > 100, "scripts get somewhere: {stable_groups_count}");
}

/// A log may hold a target assignment without a member. It expires like a session and does not count as a
/// member.
#[test]
fn orphaned_member_record_does_not_downgrade_the_group() {
    let left = ConsumerGroupTargetAssignmentMemberKey { group_id: "g".into(), member_id: "Left".into() };
    let left = Record::ConsumerGroupTargetAssignmentMember(
        left,
        Some(ConsumerGroupTargetAssignmentMemberValue::default()),
    );
    let members = "a beat g\nb join g topics=t\nb join g topics=t\nb sync g";
    for (before, after) in [("", "wait 46000"), (members, "wait 20000\na beat g\nwait 26000")] {
        let mut host = Host::new(1);
        before.lines().for_each(|line| host.run(line));
        host.log.push(Entry::Record(left.clone()));
        host.run("restart");
        after.lines().for_each(|line| host.run(line));
        let shown = host.shown();
        assert!(
            shown.contains("ConsumerGroupTargetAssignmentMember (group_id=g member_id=Left) None"),
            "{shown}"
        );
        assert!(!shown.contains("write GroupMetadata"), "{shown}");
    }
}
