//! The plan that a seed generates: the node's configuration, its clients, and the fault schedule.

use protocol::Rng;
use protocol::compress::Codec;

use crate::assemble::Shape;
use crate::consumer;
use crate::disk::Crash;
use crate::faults::{Kind, Reason};
use crate::payload::CODECS;
use crate::producer;
use crate::queue::MS;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// The node crashes immediately.
    Crash(Crash),
    /// The node crashes at the `n`th file operation from now.
    CrashAt(Crash, u64),
    /// A clean shutdown and a restart.
    CleanStop,
    /// A log dir is full for `ms`.
    Full { dir: u16, ms: u64 },
    /// The `count`th operation of this kind in a log dir fails.
    Fail { kind: Kind, dir: u16, count: u64, reason: Reason },
    /// A connection breaks.
    Disconnect,
    /// A core stalls for `ms`.
    Freeze { core: u16, ms: u64 },
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub shape: Shape,
    pub producers: Vec<producer::Settings>,
    pub consumers: Vec<consumer::Settings>,
    /// The most topics that exist at the same time.
    pub topics_max: usize,
    /// See [`crate::admin::Admin::new`].
    pub delete_one_in: u64,
    /// See [`crate::admin::Admin::new`].
    pub alter_one_in: u64,
    /// The most nanoseconds between offset lookups; 0 disables them.
    pub offset_query_pause: u64,
    /// Faults with their times, in nanoseconds.
    pub faults: Vec<(u64, Fault)>,
    /// When the workload ends.
    pub length: u64,
    /// One in this many starts has a changed configuration; 0 for none.
    pub change_one_in: u64,
    /// One in this many admin steps moves a partition to another log dir; 0 for none.
    pub move_one_in: u64,
    /// See [`crate::node::RunningNode`].
    pub detour_one_in: u64,
    /// See [`crate::node::RunningNode`].
    pub pause_one_in: u64,
}

impl Plan {
    /// The plan of a seed.
    #[must_use]
    pub fn new(rng: &mut Rng) -> Self {
        let shards = [1, 1, 2, 2, 3, 4, 8][rng.below(7) as usize];
        let dirs = (0..[1, 1, 1, 2, 3][rng.below(5) as usize]).collect();
        let mut props = Vec::new();
        if rng.one_in(2) {
            let bytes = 200 + rng.below(3000);
            props.push(("metadata.log.max.record.bytes.between.snapshots", bytes.to_string()));
        }
        if rng.one_in(2) {
            props.push(("metadata.log.segment.ms", (500 + rng.below(4000)).to_string()));
        }
        props.push(("log.initial.task.delay.ms", rng.below(500).to_string()));
        props.push(("log.retention.check.interval.ms", (20 + rng.below(500)).to_string()));
        if rng.one_in(2) {
            props.push(("log.segment.delete.delay.ms", rng.below(3000).to_string()));
        }
        let own_metadata_dir = rng.one_in(3);
        let dynamic = rng.one_in(2);
        let memory_bytes = [1 << 16, 1 << 20, 64 << 20][rng.below(3) as usize];
        let shape =
            Shape { shards, dirs, own_metadata_dir, dynamic, props, memory_bytes, ..Shape::default() };
        let most = if rng.one_in(5) { 12_000 } else { 2_500 };
        let length = (300 + rng.below(most)) * MS;
        let producers: Vec<_> = (0..=rng.below(3)).map(|_| Self::producer(rng)).collect();
        let coordinated = producers.iter().any(|producer| producer.coordinated);
        let consumers = (0..=rng.below(2)).map(|_| Self::consumer(rng)).collect();
        let faults = Self::faults(rng, &shape, length, coordinated);
        Self {
            shape,
            producers,
            consumers,
            topics_max: 1 + rng.below(4) as usize,
            delete_one_in: [0, 0, 3, 20][rng.below(4) as usize],
            alter_one_in: [0, 2, 8][rng.below(3) as usize],
            offset_query_pause: [0, 30, 100][rng.below(3) as usize] * MS,
            faults,
            length,
            change_one_in: [0, 1, 3][rng.below(3) as usize],
            detour_one_in: [0, 30, 4][rng.below(3) as usize],
            pause_one_in: [0, 10, 2][rng.below(3) as usize],
            move_one_in: [0, 1, 4][rng.below(3) as usize],
        }
    }

    fn producer(rng: &mut Rng) -> producer::Settings {
        if rng.one_in(4) {
            return producer::Settings {
                idempotent: false,
                acks: -1,
                retries: true,
                in_flight_max: 1,
                pause: [2, 10, 60][rng.below(3) as usize] * MS,
                record_size_max: [40, 400][rng.below(2) as usize],
                codec: Codec::None,
                broken_one_in: 0,
                coordinated: true,
            };
        }
        let idempotent = rng.one_in(2);
        let acks = if idempotent { -1 } else { [0, 1, 1, -1][rng.below(4) as usize] };
        producer::Settings {
            idempotent,
            acks,
            retries: idempotent || (acks != 0 && rng.one_in(2)),
            in_flight_max: 1 + rng.below(5) as usize,
            pause: [2, 10, 60][rng.below(3) as usize] * MS,
            record_size_max: [40, 400, 6_000][rng.below(3) as usize],
            codec: if rng.one_in(2) { Codec::None } else { CODECS[rng.below(5) as usize] },
            broken_one_in: [0, 5, 30][rng.below(3) as usize],
            coordinated: false,
        }
    }

    fn consumer(rng: &mut Rng) -> consumer::Settings {
        consumer::Settings {
            partitions_max: 1 + rng.below(6) as usize,
            sessions: rng.one_in(2),
            to_the_end: false,
            wait_ms_max: [0, 50, 800][rng.below(3) as usize],
            min_bytes_max: [1, 1, 20_000][rng.below(3) as usize],
            partition_bytes_max: [200, 10_000, 1 << 20][rng.below(3) as usize],
        }
    }

    fn faults(rng: &mut Rng, shape: &Shape, length: u64, coordinated: bool) -> Vec<(u64, Fault)> {
        // Failed writes make coordinators roll back.
        let kinds = if coordinated && rng.one_in(2) { 3 } else { rng.below(8) };
        if kinds == 0 {
            return Vec::new();
        }
        let mut faults = Vec::new();
        for _ in 0..=rng.below(5) {
            let at = rng.below(length);
            let crash = if rng.one_in(2) { Crash::Process } else { Crash::Machine };
            let dir = rng.below(shape.dirs.len() as u64) as u16;
            let core = rng.below(u64::from(shape.shards) + 1) as u16;
            let broken = Reason::Broken;
            let any = if rng.one_in(3) { Reason::Broken } else { Reason::NoRoom };
            let fault = match (kinds, rng.below(10)) {
                (4, 1..4) => Fault::Fail { kind: Kind::Read, dir, count: 1 + rng.below(40), reason: broken },
                (4, 4..7) => {
                    Fault::Fail { kind: Kind::Change, dir, count: 1 + rng.below(20), reason: broken }
                }
                (1, 0..4) | (_, 0) => Fault::Crash(crash),
                (1, _) | (_, 1..4) => Fault::CrashAt(crash, 1 + rng.below(60)),
                (2, _) | (_, 4) => Fault::CleanStop,
                (3, 5..7) | (_, 5) => Fault::Full { dir, ms: rng.below(2000) },
                (3, 7..9) | (_, 6) => {
                    Fault::Fail { kind: Kind::Write, dir, count: 1 + rng.below(20), reason: any }
                }
                (3, 9) | (_, 7) => {
                    Fault::Fail { kind: Kind::Sync, dir, count: 1 + rng.below(10), reason: any }
                }
                (_, 8) => Fault::Disconnect,
                (_, _) => Fault::Freeze { core, ms: rng.below(700) },
            };
            faults.push((at, fault));
        }
        for _ in 0..rng.below(3) {
            faults.push((rng.below(length), Fault::Disconnect));
        }
        faults
    }
}
