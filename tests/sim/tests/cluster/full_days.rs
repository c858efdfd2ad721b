//! The remote store is down, tiered topics fill every broker's only disk, and it stays full for days.
//!
//! L7: each documented remedy then frees space, producers succeed again, and no record is lost.
//!
//! By default the days are abridged: the nodes run for a while each day and are frozen for the rest, and a
//! small metadata segment scales the metadata log's reserve down to match. `DAYS_UNABRIDGED=1` runs every
//! second.

use broker::messages::ids::PartitionKey;
use protocol::{Offset, PartitionIndex};
use sim::seeds;
use storage::store::StoreError;
use storage::{Disk, OpenMode, names};

use crate::audit::replica_on;
use crate::clients::{Client, LOOSE};
use crate::cluster::{Cluster, Host};
use crate::plan::{Fault, FaultKind, Plan, Target};
use crate::simulation::{Report, Simulation};
use crate::sum_up;
use crate::tiered::{ONE_NODE, THREE_NODES};

const DAY_MS: u64 = 86_400_000;
const DAYS_COUNT: usize = 3;
const ABRIDGED_DAY_MS: u64 = 80_000;
/// Small enough that the NoOp records of the abridged days would fill a metadata segment.
const ABRIDGED_SEGMENT_BYTES: u32 = 32 << 10;
/// The space that the first segment of [`LOOSE`] occupies on each broker.
const BALLAST_BYTES: u64 = 1 << 30;
const FREED_S_MAX: u64 = 300;

#[derive(Clone, Copy, Debug)]
enum Remedy {
    RestoreStore,
    DeleteTopic,
    LowerRetention,
}

#[test]
fn seeded_disks_that_were_full_for_days_can_be_freed() {
    sum_up(seeds::run("DAYS", 3, |seed| {
        let remedy = [Remedy::RestoreStore, Remedy::DeleteTopic, Remedy::LowerRetention][seed as usize % 3];
        run(Plan::offloading(seed, [ONE_NODE, THREE_NODES][seed as usize / 3 % 2]), remedy)
    }));
}

fn run(mut plan: Plan, remedy: Remedy) -> Report {
    let is_abridged = std::env::var_os("DAYS_UNABRIDGED").is_none();
    for node in &mut plan.nodes {
        node.dirs = vec![0];
        node.own_metadata_dir = false;
        node.metadata_segment_bytes = is_abridged.then_some(ABRIDGED_SEGMENT_BYTES);
    }
    let mut simulation = Simulation::new(&plan);
    simulation.on(|cluster| cluster.hosts.iter().for_each(|host| host.disk.set_free_bytes(1 << 40)));
    simulation.settle();
    simulation.add(Client::make_topics);
    simulation.settle();
    simulation.produce(8);
    simulation.on(|cluster| cluster.audit.store.bucket().faults.outage = Some(StoreError::Unavailable));
    simulation.add(|client| client.produce_loosely(8));
    simulation.produce(8);
    simulation.on(Cluster::add_ballast);

    for _ in 0..DAYS_COUNT {
        simulation.on(|cluster| cluster.hosts.iter().for_each(|host| host.disk.set_free_bytes(0)));
        simulation.add(|client| client.produce_loosely(8));
        simulation.pass(ABRIDGED_DAY_MS);
        let for_ms = DAY_MS - ABRIDGED_DAY_MS;
        if is_abridged {
            simulation.on(|cluster| {
                cluster.fault(Fault { at_ms: 0, for_ms, target: Target::All, kind: FaultKind::Freeze(None) })
            });
        }
        simulation.pass(for_ms);
        simulation.on(|cluster| cluster.audit.check_readable(&cluster.hosts));
    }
    simulation.pass(20_000);
    assert!(
        simulation
            .on(|cluster| cluster.hosts.iter().all(|host| !is_freed(host) && host.disk.faults_met() > 0))
    );

    match remedy {
        Remedy::RestoreStore => simulation.on(|cluster| cluster.audit.store.bucket().faults.outage = None),
        Remedy::DeleteTopic => simulation.add(async |mut client| client.delete_loose_topic().await),
        Remedy::LowerRetention => simulation.add(|client| client.set_config(LOOSE, "retention.ms", "2000")),
    }
    for waited_s in 0.. {
        if simulation.on(|cluster| cluster.hosts.iter().all(is_freed)) {
            break;
        }
        assert!(waited_s < FREED_S_MAX, "L7 a disk stays full: after {remedy:?}");
        simulation.pass(1_000);
    }
    simulation.produce(2);
    simulation.drain_tiers()
}

fn is_freed(host: &Host) -> bool {
    host.disk.space(&host.shape.metadata_dir()).is_ok_and(|space| space.free_bytes > BALLAST_BYTES / 2)
}

impl Cluster {
    /// Preallocates space so that a closed segment of a few batches uses as much disk as a full segment.
    fn add_ballast(&mut self) {
        let topic = self.audit.image.topic_named(LOOSE).expect("it was created").id;
        for host in &self.hosts {
            let replica = replica_on(host, PartitionKey { topic, partition: PartitionIndex(0) });
            let path = names::segment_path(replica.expect("it is open").log.dir(), Offset::ZERO, names::LOG);
            let file = host.disk.open(&path, OpenMode::Write).expect("it has no copy yet");
            file.allocate(0, BALLAST_BYTES).expect("the disk is not full yet");
        }
    }
}
