//! Live share and streams groups between Apache Kafka and the tested binary.
//!
//! `handover` passes one directory from Kafka to the binary and back. Each must describe the groups as the
//! other did, keep their members, and deliver exactly the records that are left. `mixed` runs one broker of
//! each, with the group coordinator, the partition leader and the share coordinator on either.

mod fixture;
mod share;
mod streams;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use it::cluster::{BOTH, BROKER};

use crate::host::Broker::{self, Corelog};
use crate::report::Report;
use fixture::{Fixture, GROUP};
use share::ShareGroup;
use streams::StreamsGroup;

/// Runs the named scenarios, or both. Returns how many failed.
pub fn run(only: &[&str]) -> u32 {
    let mut report = Report::new("share-streams");
    let scenarios = [
        ("handover", "live groups go from Kafka to Corelog and back", handover as fn()),
        ("mixed", "groups work with each party on either broker", mixed),
    ];
    for (_, title, scenario) in scenarios.iter().filter(|(name, ..)| only.is_empty() || only.contains(name)) {
        let run = || {
            catch_unwind(AssertUnwindSafe(scenario))
                .map(|()| String::new())
                .map_err(|_| "see above".to_owned())
        };
        report.check(title, run);
    }
    report.close()
}

fn handover() {
    let mut fixture = Fixture::up("handover", &[(BOTH, Broker::KAFKA)]);
    let mut share = ShareGroup::join(&fixture, "queue");
    let mut streams = StreamsGroup::join(&fixture, "application");
    for next in [Corelog, Broker::KAFKA] {
        // Writes share state until `__share_group_state` is pruned, so that the next broker loads a pruned
        // log.
        for _ in 0..2 {
            fixture.produce();
            share.consume(&fixture);
        }
        fixture.await_pruning();
        share.replace_member(&fixture);
        streams.replace_member(&fixture);
        streams.commit(&fixture);
        let before = (share.describe(&fixture), streams.describe(&fixture));
        fixture.cluster[1].kill();
        fixture.start(1, next);
        // The members keep their epochs.
        share.heartbeat(&fixture);
        streams.settle(&fixture);
        assert_eq!(
            (share.describe(&fixture), streams.describe(&fixture)),
            before,
            "{next:?} describes them otherwise"
        );
    }
    fixture.produce();
    share.consume(&fixture);
    streams.commit(&fixture);
    share.delete(&fixture);
}

fn mixed() {
    let mut fixture = Fixture::up("mixed", &[(BOTH, Broker::KAFKA), (BROKER, Corelog)]);
    let mut placements = BTreeSet::new();
    let mut shares = Vec::new();
    for name in (0..200).map(|number| format!("queue-{number}")) {
        let coordinator = fixture.coordinator(GROUP, &name);
        let parties = [0, 1].map(|partition| {
            (coordinator, fixture.leader(partition), fixture.share_coordinator(&name, partition))
        });
        if parties.iter().any(|parties| !placements.contains(parties)) {
            placements.extend(parties);
            shares.push(ShareGroup::join(&fixture, &name));
        }
        if placements.len() == 8 {
            break;
        }
    }
    assert_eq!(placements.len(), 8, "each of three parties is on either broker");
    let mut streams = [1, 2].map(|broker| {
        let mut names = (0..200).map(|number| format!("application-{number}"));
        StreamsGroup::join(
            &fixture,
            &names.find(|name| fixture.coordinator(GROUP, name) == broker).expect("it coordinates some"),
        )
    });
    for restarted in [Some((2, Corelog)), Some((1, Broker::KAFKA)), None] {
        fixture.produce();
        shares.iter_mut().for_each(|group| group.consume(&fixture));
        for group in &mut streams {
            group.replace_member(&fixture);
            group.commit(&fixture);
        }
        // The restart makes that broker's share-partitions reload their state.
        if let Some((id, broker)) = restarted {
            fixture.cluster[id].stop();
            fixture.start(id, broker);
        }
    }
    for mut group in shares {
        group.rewind(&fixture);
        group.consume(&fixture);
        group.delete(&fixture);
    }
}
