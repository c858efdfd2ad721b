//! What `UncleanLeaderElectionsPerSec` counts.

use std::sync::Arc;

use broker::metrics::FaultCounts;
use metadata::delta::Delta;
use metadata::records::Record;
use metadata::replay::Replay;
use protocol::BrokerId;
use sim::rig::records::{partition, uuid};

#[test]
fn a_cancelled_reassignment_is_an_unclean_election_if_only_added_replicas_were_in_sync() {
    let count = |isr: &[i32], after: Record| {
        let mut moving = partition(1, 0, &[2, 3, 1], isr, 2);
        if let Record::Partition { partition, .. } = &mut moving {
            let partition = Arc::make_mut(partition);
            partition.adding = vec![BrokerId(2), BrokerId(3)];
            partition.removing = vec![BrokerId(1)];
        }
        let mut replay = Replay::default();
        for record in [Record::Topic { name: "t".into(), id: uuid(1) }, moving] {
            replay.apply(&record).expect("it applies");
        }
        let before = replay.image().clone();
        replay.apply(&after).expect("it applies");
        let mut counts = FaultCounts::default();
        counts.elected(&Delta::between(&before, replay.image()));
        counts.unclean_elections
    };
    assert_eq!(count(&[2], partition(1, 0, &[1], &[1], 1)), 1);
    assert_eq!(count(&[2, 1], partition(1, 0, &[1], &[1], 1)), 0);
    assert_eq!(count(&[2], partition(1, 0, &[2, 3], &[2, 3], 3)), 0);
}
