//! One run: a node with producers and consumers, and repeated shutdowns, kills and power losses.

use protocol::Rng;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use sim::assemble::Shape;
use sim::client::Destination;
use sim::disk::Crash;
use sim::notes::{Notes, Protocol};
use sim::operator::{ClientEvent, Operator, Simulation as _};

use super::producer::Producer;
use super::reader::Reader;
use super::{PARTITIONS, TOPIC};

/// The timeout for producers to finish and for open transactions to be aborted.
const SETTLE_TIMEOUT_MS: u64 = 60_000;

/// The statistics of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Report {
    pub starts: u32,
    pub losses_of_power: u32,
    /// The number of transactions started.
    pub transactions: u32,
    pub commits: u32,
    pub fenced: u32,
    pub compactions: u64,
}

struct Simulation {
    operator: Operator,
    /// Records are synced before they are acknowledged, so they survive a power loss.
    is_synced: bool,
    /// Some crashes are power losses.
    has_blackouts: bool,
    losses_of_power: u32,
    notes: Notes,
    producers: Vec<Producer>,
    readers: Vec<Reader>,
}

/// Runs one seed. Panics if an invariant is violated.
pub fn run(seed: u64) -> Report {
    let mut simulation = Simulation::new(seed);
    simulation.prepare();
    for _ in 0..3 + simulation.operator.rng.below(6) {
        // A killed broker can register again once its session has expired.
        simulation.until_ready();
        let most = [100, 4_000][simulation.operator.rng.below(2) as usize];
        let ms = simulation.operator.rng.below(most);
        simulation.pass(ms);
        for _ in 0..=simulation.operator.rng.below(2) {
            simulation.disturb();
        }
    }
    simulation.settle();
    let Simulation { operator, losses_of_power, notes, .. } = simulation;
    Report {
        starts: operator.stage.run,
        losses_of_power,
        transactions: notes.transactions,
        commits: notes.commits,
        fenced: notes.fenced,
        compactions: operator.compactions,
    }
}

impl sim::operator::Simulation for Simulation {
    fn operator(&mut self) -> &mut Operator {
        &mut self.operator
    }

    fn on_event(&mut self, client: usize, client_event: ClientEvent) {
        let Self { operator, notes, producers, readers, .. } = self;
        let known_count = notes.events.len();
        let mut cx = operator.cx(client);
        match producers.len() {
            count if client < count => producers[client].on_event(&mut cx, notes, client_event),
            // Events for a consumer that has finished and was removed are ignored.
            count => {
                if let Some(reader) = readers.get_mut(client - count) {
                    reader.on_event(&mut cx, notes, client_event);
                }
            }
        }
        notes.events[known_count..].iter().for_each(|event| operator.log(format_args!("{event:?}")));
    }
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let (is_synced, has_blackouts) =
            [(true, true), (true, true), (false, false), (false, false), (false, true)]
                [rng.below(5) as usize];
        let mut props = vec![
            // A killed broker's session expires quickly.
            ("broker.session.timeout.ms", "1500".to_owned()),
            ("broker.heartbeat.interval.ms", "500".to_owned()),
            ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "500".to_owned()),
            ("log.cleaner.backoff.ms", "1000".to_owned()),
            ("log.segment.delete.delay.ms", "100".to_owned()),
        ];
        if is_synced {
            props.push(("log.flush.interval.messages", "1".to_owned()));
        }
        let shape = Shape { shards: shards(&mut rng), props, ..Shape::default() };
        let mut operator = Operator::new(rng, shape);
        let rng = &mut operator.rng;
        let count = 2 + rng.below(4) as u32;
        let ids = 1 + rng.below(count.into()) as u32;
        let protocols = match rng.below(4) {
            0 => [Protocol::First; 2],
            1 => [Protocol::First, Protocol::Second],
            _ => [Protocol::Second; 2],
        };
        let producer = |number| Producer::new(number, format!("x{}", number % ids), protocols);
        Self {
            operator,
            is_synced,
            has_blackouts,
            losses_of_power: 0,
            notes: Notes::default(),
            producers: (0..count).map(producer).collect(),
            readers: (0..2).map(|number| Reader::new(number, false)).collect(),
        }
    }

    /// Starts the node and creates the topics with tiny segments, so the internal topics are compacted
    /// continuously.
    fn prepare(&mut self) {
        self.until_ready();
        let compacted: &[_] = &[
            ("cleanup.policy", "compact"),
            ("internal.segment.bytes", "3000"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("delete.retention.ms", "1000"),
        ];
        let topics = [
            ("__transaction_state", 3, compacted),
            ("__consumer_offsets", 2, compacted),
            (TOPIC, PARTITIONS as i32, &[("internal.segment.bytes", "5000")]),
        ];
        self.make_topics(&topics, |_| ());
        for key_type in [0, 1] {
            let find =
                FindCoordinatorRequest { key_type, coordinator_keys: vec!["x".into()], ..Default::default() };
            while self.request(Destination::Broker, 4, &find, |response| response.coordinators[0].error_code)
                != 0
            {
                self.pass(100);
            }
        }
        for client in 0..self.producers.len() + self.readers.len() {
            self.on_event(client, ClientEvent::Timer);
        }
    }

    fn disturb(&mut self) {
        match self.operator.rng.below(12) {
            0..5 => {
                let is_blackout = self.has_blackouts && self.operator.rng.one_in(2);
                let crash = if is_blackout { Crash::Machine } else { Crash::Process };
                self.losses_of_power += u32::from(crash == Crash::Machine);
                if self.operator.rng.one_in(2) {
                    self.operator.shape.shards = shards(&mut self.operator.rng);
                    self.operator.kill(crash);
                } else {
                    // Crashes during one of the next disk operations.
                    self.operator.crash_at = crash;
                    let count = 1 + self.operator.rng.below(100);
                    self.operator.stage.disk.stop_after(count);
                }
            }
            5 => self.operator.stop(),
            6 | 7 => self.operator.disconnect(),
            8 => self.operator.freeze(),
            9 => self.operator.fail_write("__transaction_state", 3),
            10 => self.operator.fail_write("__consumer_offsets", 2),
            _ => self.operator.fail_write(TOPIC, PARTITIONS as u64),
        }
    }

    /// Stops the faults, lets every transaction end, and checks the logs against the history.
    fn settle(&mut self) {
        self.operator.stage.disk.heal();
        self.until_ready();
        for (client, producer) in self.producers.iter_mut().enumerate() {
            producer.leave(&mut self.operator.cx(client));
        }
        self.until("producers have left", |simulation| simulation.producers.iter().all(Producer::has_left));
        let place = self.producers.len() + self.readers.len();
        self.readers.push(Reader::new(0, true));
        self.on_event(place, ClientEvent::Timer);
        self.until("everything is read", |simulation| simulation.readers.iter().all(Reader::is_at_end));
        let drained = self.readers.pop().expect("it was pushed a few lines ago");
        self.notes.events.extend(drained.into_events());
        // Without syncs a power loss may drop any record, including fencing records, so only liveness is
        // checked.
        if self.is_synced || self.losses_of_power == 0 {
            let found = history::check(&self.notes.events);
            assert!(found.is_empty(), "{} violations: {:#?}", found.len(), &found[..found.len().min(10)]);
            self.check_offsets();
        }
        self.operator.kill(Crash::Process);
    }

    fn until(&mut self, what: &str, done: impl Fn(&Self) -> bool) {
        for _ in 0..SETTLE_TIMEOUT_MS / 10 {
            if done(self) {
                return;
            }
            self.pass(10);
        }
        let clients = self.producers.iter().map(Producer::describe);
        let clients: Vec<String> = clients.chain(self.readers.iter().map(Reader::describe)).collect();
        panic!("it takes too long until {what}: {clients:#?}");
    }

    /// Checks that each group has the offset of its last committed transaction.
    fn check_offsets(&mut self) {
        for number in 0..self.producers.len() as u32 {
            let topic = OffsetFetchRequestTopics {
                name: TOPIC.into(),
                partition_indexes: vec![0],
                ..Default::default()
            };
            let group = OffsetFetchRequestGroup {
                group_id: format!("g{number}").into(),
                topics: Some(vec![topic]),
                ..Default::default()
            };
            let request =
                OffsetFetchRequest { groups: vec![group], require_stable: true, ..Default::default() };
            let mut fetched = None;
            for _ in 0..SETTLE_TIMEOUT_MS / 100 {
                // The coordinator may still be loading, or the last transaction still completing.
                fetched = self.request(Destination::Broker, 9, &request, |response| {
                    let row = response.groups[0].topics.first().map(|topic| &topic.partitions[0]);
                    row.filter(|row| row.error_code == 0).map(|row| row.committed_offset)
                });
                if fetched.is_some() {
                    break;
                }
                self.pass(100);
            }
            let expected = self.notes.offset_of(number).unwrap_or(-1);
            assert_eq!(fetched, Some(expected), "what group {number} has committed");
        }
    }
}

fn shards(rng: &mut Rng) -> u16 {
    [1, 2, 3, 4][rng.below(4) as usize]
}
