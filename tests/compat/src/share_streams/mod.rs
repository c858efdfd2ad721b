//! Live share and streams groups between Apache Kafka and the tested binary.
//!
//! `handover` passes one directory from Kafka to the binary and back. Each must describe the groups as the other did, keep their
//! members, and deliver exactly the records that are left. `mixed` runs one broker of each, with the group coordinator, the
//! partition leader and the share coordinator on either.

mod bed;
mod share;
mod streams;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use it::cluster::{BOTH, BROKER};

use crate::host::Broker::{self, Corelog};
use crate::report::Report;
use bed::{Bed, GROUP};
use share::ShareGroup;
use streams::StreamsGroup;

/// Runs those that are named, or both. Returns how many failed.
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
    let mut bed = Bed::up("handover", &[(BOTH, Broker::KAFKA)]);
    let mut share = ShareGroup::join(&bed, "queue");
    let mut streams = StreamsGroup::join(&bed, "application");
    for next in [Corelog, Broker::KAFKA] {
        // The second broker to load the state finds a pruned log.
        for _ in 0..2 {
            bed.produce();
            share.consume(&bed);
        }
        bed.await_pruning();
        share.replace_member(&bed);
        streams.replace_member(&bed);
        streams.commit(&bed);
        let before = (share.describe(&bed), streams.describe(&bed));
        bed.cluster[1].kill();
        bed.start(1, next);
        // The members go on in their epochs.
        share.heartbeat(&bed);
        streams.settle(&bed);
        assert_eq!(
            (share.describe(&bed), streams.describe(&bed)),
            before,
            "{next:?} describes them otherwise"
        );
    }
    bed.produce();
    share.consume(&bed);
    streams.commit(&bed);
    share.delete(&bed);
}

fn mixed() {
    let mut bed = Bed::up("mixed", &[(BOTH, Broker::KAFKA), (BROKER, Corelog)]);
    let (mut placements, mut shares) = (BTreeSet::new(), Vec::new());
    for name in (0..200).map(|number| format!("queue-{number}")) {
        let coordinator = bed.coordinator(GROUP, &name);
        let parties = [0, 1]
            .map(|partition| (coordinator, bed.leader(partition), bed.share_coordinator(&name, partition)));
        if parties.iter().any(|parties| !placements.contains(parties)) {
            placements.extend(parties);
            shares.push(ShareGroup::join(&bed, &name));
        }
        if placements.len() == 8 {
            break;
        }
    }
    assert_eq!(placements.len(), 8, "each of three parties is on either broker");
    let mut streams = [1, 2].map(|broker| {
        let mut names = (0..200).map(|number| format!("application-{number}"));
        StreamsGroup::join(
            &bed,
            &names.find(|name| bed.coordinator(GROUP, name) == broker).expect("it coordinates some"),
        )
    });
    for restarted in [Some((2, Corelog)), Some((1, Broker::KAFKA)), None] {
        bed.produce();
        shares.iter_mut().for_each(|group| group.consume(&bed));
        for group in &mut streams {
            group.replace_member(&bed);
            group.commit(&bed);
        }
        // The leaders on that broker read their state again.
        if let Some((id, broker)) = restarted {
            bed.cluster[id].stop();
            bed.start(id, broker);
        }
    }
    for mut group in shares {
        group.rewind(&bed);
        group.consume(&bed);
        group.delete(&bed);
    }
}
