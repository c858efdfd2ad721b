//! Parts of transactions that wait until the coordinator has said that their partition belongs to the transaction (KIP-890).
//!
//! One producer's parts for one partition wait in the order in which they came, and one question is put for all of them. Knows neither logs nor
//! coordinators: whoever has the partition puts the questions, and says what it has written. Where the transaction is open in the partition,
//! nothing comes here.
//!
//! Invariants:
//! - what is let in belongs to a transaction that has not ended in the partition since it was asked about: its marker refuses all that waits, and
//!   the answer that comes later is about nobody;
//! - of one producer, parts of one epoch wait;
//! - every part is given back once, with `ErrorCode::None` if it is let in.

use std::collections::{BTreeMap, VecDeque};

use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnResult, AddPartitionsToTxnTransaction};
use protocol::{ErrorCode, Map, Mono, ProducerEpoch, ProducerId};

use crate::messages::ids::{PartitionKey, Token};
use crate::node::Identity;

/// A producer in a partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Place {
    /// Where it writes.
    pub partition: PartitionKey,
    /// Who writes.
    pub producer: ProducerId,
}

/// How long a transaction that is being ended is waited for before the next one of its producer is refused.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// `add.partitions.to.txn.retry.backoff.ms`
    pub backoff_ms: i64,
    /// `add.partitions.to.txn.retry.backoff.max.ms`
    pub wait_ms_max: i64,
}

impl Patience {
    /// As the settings have it.
    #[must_use]
    pub fn of(identity: &Identity) -> Self {
        let fixed = &identity.config.fixed;
        let wait_ms_max = fixed.add_partitions_to_txn_retry_backoff_max_ms.min(fixed.request_timeout_ms);
        Self {
            backoff_ms: i64::from(fixed.add_partitions_to_txn_retry_backoff_ms),
            wait_ms_max: i64::from(wait_ms_max),
        }
    }
}

/// Parts that were let in or refused.
pub type Decided<T> = Vec<(T, ErrorCode)>;

/// What a coordinator has said of the one partition that it was asked about.
#[must_use]
pub fn verdict(result: &AddPartitionsToTxnResult<'_>) -> ErrorCode {
    let row = result.topic_results.iter().flat_map(|topic| &topic.results_by_partition).next();
    let code = row.and_then(|row| ErrorCode::try_from(row.partition_error_code).ok());
    code.unwrap_or(ErrorCode::UnknownServerError)
}

/// Places that are remembered though nothing waits there.
const IDLE_MAX: usize = 1024;

struct Queue<T> {
    epoch: ProducerEpoch,
    /// The lowest sequence that has come. Until the transaction is open nothing is let in before it: it may have been refused, and come again.
    lowest: i32,
    question: Question,
    parts: VecDeque<(i32, T)>,
}

enum Question {
    None,
    UnderWay {
        token: Token,
        /// As it was put, and until when it is put again; none if it is put once.
        again: Option<(Box<AddPartitionsToTxnTransaction<'static>>, Mono)>,
    },
    /// To be put again, until so long.
    Postponed(Box<AddPartitionsToTxnTransaction<'static>>, Mono),
}

/// See the module's comment. `T` is what waits.
pub struct Admission<T> {
    patience: Patience,
    queues: BTreeMap<Place, Queue<T>>,
    questions: Map<Token, Place>,
    /// Questions to be put again, by rising times.
    postponed: VecDeque<(Mono, Place)>,
    /// Places where nothing waited at some time, the oldest first.
    idle: VecDeque<Place>,
}

impl<T> Admission<T> {
    /// Nothing waits.
    #[must_use]
    pub fn new(patience: Patience) -> Self {
        Self {
            patience,
            queues: BTreeMap::new(),
            questions: Map::default(),
            postponed: VecDeque::new(),
            idle: VecDeque::new(),
        }
    }

    /// A part comes whose transaction is not open in the partition. Its sequence is -1 where it has none. True if a question has to be put, which
    /// [`Admission::ask`] is told; otherwise one is on its way.
    pub fn enter(
        &mut self,
        place: Place,
        epoch: ProducerEpoch,
        sequence: i32,
        part: T,
        decided: &mut Decided<T>,
    ) -> bool {
        let new = || Queue { epoch, lowest: sequence, question: Question::None, parts: VecDeque::new() };
        let queue = self.queues.entry(place).or_insert_with(new);
        // An epoch that the coordinator has refused says nothing of others.
        if epoch < queue.epoch && !queue.is_idle() {
            decided.push((part, ErrorCode::InvalidProducerEpoch));
            return false;
        }
        if epoch != queue.epoch {
            let Queue { question, parts, .. } = std::mem::replace(queue, new());
            if let Question::UnderWay { token, .. } = question {
                self.questions.remove(&token);
            }
            decided.extend(parts.into_iter().map(|(_, part)| (part, ErrorCode::InvalidProducerEpoch)));
        }
        queue.lowest = queue.lowest.min(sequence);
        queue.parts.push_back((sequence, part));
        matches!(queue.question, Question::None)
    }

    /// The oldest part that waits at a place.
    #[must_use]
    pub fn first(&self, place: Place) -> Option<&T> {
        self.queues.get(&place)?.parts.front().map(|(_, part)| part)
    }

    /// A question is put for all that waits at a place. One that adds the partition is put again while the transaction before is being ended.
    pub fn ask(
        &mut self,
        now: Mono,
        place: Place,
        token: Token,
        transaction: &AddPartitionsToTxnTransaction<'static>,
    ) {
        let Some(queue) = self.queues.get_mut(&place) else { return };
        let patient_until = match queue.question {
            Question::Postponed(_, until) => until,
            _ => now.after_ms(self.patience.wait_ms_max),
        };
        let again = (!transaction.verify_only).then(|| (Box::new(transaction.clone()), patient_until));
        queue.question = Question::UnderWay { token, again };
        self.questions.insert(token, place);
    }

    /// The answer to a question: what it was about is let in or refused. Says which place that is and, where the question is to be put again
    /// instead, when ([`Admission::due`]).
    pub fn answered(
        &mut self,
        now: Mono,
        token: Token,
        code: ErrorCode,
        decided: &mut Decided<T>,
    ) -> Option<(Place, Option<Mono>)> {
        let place = self.questions.remove(&token)?;
        let queue = self.queues.get_mut(&place)?;
        let question = std::mem::replace(&mut queue.question, Question::None);
        if code == ErrorCode::ConcurrentTransactions
            && let Question::UnderWay { again: Some((transaction, until)), .. } = question
            && now < until
        {
            queue.question = Question::Postponed(transaction, until);
            let at = now.after_ms(self.patience.backoff_ms);
            self.postponed.push_back((at, place));
            return Some((place, Some(at)));
        }
        let mut is_open = false;
        for (sequence, part) in queue.parts.drain(..) {
            let code = match code {
                ErrorCode::None if !is_open && sequence > queue.lowest => ErrorCode::OutOfOrderSequenceNumber,
                code => code,
            };
            is_open |= code == ErrorCode::None;
            decided.push((part, code));
        }
        self.idle.push_back(place);
        if self.idle.len() > IDLE_MAX
            && let Some(oldest) = self.idle.pop_front()
            && self.queues.get(&oldest).is_some_and(Queue::is_idle)
        {
            self.queues.remove(&oldest);
        }
        Some((place, None))
    }

    /// A question whose time has come to be put again: to be told to [`Admission::ask`] once more.
    pub fn due(&mut self, now: Mono) -> Option<(Place, AddPartitionsToTxnTransaction<'static>)> {
        while let Some((_, place)) = self.postponed.pop_front_if(|(at, _)| *at <= now) {
            if let Some(Queue { question: Question::Postponed(transaction, _), .. }) = self.queues.get(&place)
            {
                return Some((place, (**transaction).clone()));
            }
        }
        None
    }

    /// A part was written: the transaction is open, and nothing has to be remembered of the place but what waits there.
    pub fn opened(&mut self, place: Place) {
        if self.queues.get(&place).is_some_and(Queue::is_idle) {
            self.queues.remove(&place);
        }
    }

    /// A marker is written: the transaction has ended in the partition, whatever its coordinator is about to answer.
    pub fn marked(&mut self, place: Place, epoch: ProducerEpoch, decided: &mut Decided<T>) {
        let is_of_the_next = |queue: &Queue<T>| match queue.question {
            // It has waited for this marker, and is asked about behind it.
            Question::Postponed(..) => true,
            // Who adds partitions has a new epoch for each transaction, and the marker of the one before bears it. Kafka's coordinators
            // let the producer go on before that marker is written.
            Question::UnderWay { again: Some(_), .. } => epoch <= queue.epoch,
            Question::UnderWay { again: None, .. } => epoch < queue.epoch,
            Question::None => false,
        };
        if self.queues.get(&place).is_some_and(is_of_the_next) {
            return;
        }
        if let Some(queue) = self.queues.remove(&place) {
            self.refuse(queue, ErrorCode::InvalidTxnState, decided);
        }
    }

    /// A partition is not led here any more, or by another leader epoch: what waits for it is refused.
    pub fn left(&mut self, partition: PartitionKey, code: ErrorCode, decided: &mut Decided<T>) {
        let from = |producer| Place { partition, producer: ProducerId(producer) };
        while let Some((&place, _)) = self.queues.range(from(i64::MIN)..=from(i64::MAX)).next() {
            if let Some(queue) = self.queues.remove(&place) {
                self.refuse(queue, code, decided);
            }
        }
    }

    fn refuse(&mut self, queue: Queue<T>, code: ErrorCode, decided: &mut Decided<T>) {
        if let Question::UnderWay { token, .. } = queue.question {
            self.questions.remove(&token);
        }
        decided.extend(queue.parts.into_iter().map(|(_, part)| (part, code)));
    }

    /// Whether nothing is remembered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Panics where something does not hold that must between two turns.
    pub fn check(&self) {
        for (place, queue) in &self.queues {
            let is_asked = !matches!(queue.question, Question::None);
            assert!(is_asked || queue.parts.is_empty(), "{place:?}: parts wait for nothing");
        }
        for (token, place) in &self.questions {
            let queue = self.queues.get(place);
            assert!(queue.is_some_and(|queue| queue.question.is(*token)), "{place:?}: asked for nobody");
        }
    }
}

impl<T> Queue<T> {
    fn is_idle(&self) -> bool {
        self.parts.is_empty() && matches!(self.question, Question::None)
    }
}

impl Question {
    fn is(&self, other: Token) -> bool {
        matches!(self, Self::UnderWay { token, .. } if *token == other)
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use protocol::{PartitionIndex, Uuid};

    use super::*;
    use crate::messages::ids::Issuer;

    fn place(partition: i32) -> Place {
        let partition = PartitionKey { topic: Uuid::ZERO, partition: PartitionIndex(partition) };
        Place { partition, producer: ProducerId(7) }
    }

    /// Runs a script for one producer: `E:S` a part of epoch E with sequence S comes, `ok`, `busy`, `no` answer the question before the last
    /// comma, `late` answers the one before that, `marker` (of epoch 1), `gone`, `open`, and `+N` lets N ms pass. Shows `?` for a question, and each part
    /// with what became of it.
    fn run(is_added: bool, script: &str) -> String {
        let patience = Patience { backoff_ms: 20, wait_ms_max: 50 };
        let (mut admission, mut log) = (Admission::new(patience), String::new());
        let (mut now, mut asked) = (Mono(0), 0);
        let transaction = AddPartitionsToTxnTransaction { verify_only: !is_added, ..Default::default() };
        for step in script.split(' ') {
            let mut decided = Vec::new();
            let mut put = |now, admission: &mut Admission<String>, log: &mut String| {
                asked += 1;
                admission.ask(now, place(0), Token::new(Issuer::Partition, asked), &transaction);
                log.push_str("? ");
            };
            if let Some((epoch, sequence)) = step.split_once(':') {
                let epoch = ProducerEpoch(epoch.parse().expect("a number"));
                let sequence = sequence.parse().expect("a number");
                if admission.enter(place(0), epoch, sequence, step.to_owned(), &mut decided) {
                    put(now, &mut admission, &mut log);
                }
            } else if let Some(ms) = step.strip_prefix('+') {
                now = now.after_ms(ms.parse().expect("a number"));
                while let Some((at, _)) = admission.due(now) {
                    assert_eq!(at, place(0));
                    put(now, &mut admission, &mut log);
                }
            } else {
                let mut answer = |number, code| {
                    admission.answered(now, Token::new(Issuer::Partition, number), code, &mut decided);
                };
                match step {
                    "ok" => answer(asked, ErrorCode::None),
                    "late" => answer(asked - 1, ErrorCode::None),
                    "busy" => answer(asked, ErrorCode::ConcurrentTransactions),
                    "no" => answer(asked, ErrorCode::NotCoordinator),
                    "marker" => admission.marked(place(0), ProducerEpoch(1), &mut decided),
                    "gone" => {
                        admission.left(place(0).partition, ErrorCode::NotLeaderOrFollower, &mut decided);
                    }
                    "open" => admission.opened(place(0)),
                    _ => panic!("{step} is no step"),
                }
            }
            for (part, code) in decided {
                match code {
                    ErrorCode::None => write!(log, "{part} ").expect("a string takes all"),
                    code => write!(log, "{part}={code:?} ").expect("a string takes all"),
                }
            }
            admission.check();
        }
        log.trim_end().to_owned()
    }

    #[test]
    fn parts_of_a_producer_wait_for_one_answer_in_order() {
        assert_eq!(run(true, "0:0 0:1 0:2 ok open 0:3 ok"), "? 0:0 0:1 0:2 ? 0:3");
    }

    #[test]
    fn a_marker_refuses_what_waits_and_the_answer_that_was_on_its_way_lets_nobody_in() {
        assert_eq!(run(true, "0:0 marker ok"), "? 0:0=InvalidTxnState");
        assert_eq!(run(true, "0:0 marker 0:0 late ok"), "? 0:0=InvalidTxnState ? 0:0");
    }

    #[test]
    fn the_marker_of_the_transaction_before_refuses_nothing_of_the_next() {
        assert_eq!(run(true, "1:0 marker ok"), "? 1:0");
        assert_eq!(run(false, "2:0 marker ok"), "? 2:0");
        assert_eq!(run(false, "1:0 marker ok"), "? 1:0=InvalidTxnState", "older producers keep their epoch");
    }

    #[test]
    fn what_was_refused_and_comes_again_is_not_overtaken() {
        let refused = "? 0:0=NotCoordinator ? 0:1=OutOfOrderSequenceNumber ? 0:0 0:1";
        assert_eq!(run(false, "0:0 no 0:1 ok 0:0 0:1 ok"), refused);
        assert_eq!(run(false, "0:1 0:0 ok"), "? 0:1=OutOfOrderSequenceNumber 0:0");
    }

    #[test]
    fn a_newer_epoch_fences_what_waits() {
        assert_eq!(
            run(true, "1:4 2:0 1:5 late ok"),
            "? ? 1:4=InvalidProducerEpoch 1:5=InvalidProducerEpoch 2:0"
        );
        assert_eq!(run(true, "9:0 no 1:0 ok"), "? 9:0=NotCoordinator ? 1:0", "but not when it was refused");
    }

    #[test]
    fn a_transaction_that_is_being_ended_is_waited_for_and_not_for_ever() {
        assert_eq!(run(true, "0:0 busy 0:1 +19 +1 ok"), "? ? 0:0 0:1");
        assert_eq!(run(true, "0:0 busy +20 busy +20 busy +20 busy"), "? ? ? ? 0:0=ConcurrentTransactions");
        assert_eq!(run(false, "0:0 busy"), "? 0:0=ConcurrentTransactions");
        assert_eq!(run(true, "0:0 busy marker +20 0:1 ok"), "? ? 0:0 0:1");
    }

    #[test]
    fn nothing_waits_for_a_partition_that_is_led_elsewhere() {
        assert_eq!(run(true, "0:0 0:1 gone ok"), "? 0:0=NotLeaderOrFollower 0:1=NotLeaderOrFollower");
    }

    #[test]
    fn what_is_remembered_of_places_is_bounded() {
        let mut admission = Admission::new(Patience { backoff_ms: 1, wait_ms_max: 1 });
        for partition in 0..3_000 {
            let mut decided = Vec::new();
            let token = Token::new(Issuer::Partition, partition as u64);
            assert!(admission.enter(place(partition), ProducerEpoch(0), 0, (), &mut decided));
            admission.ask(Mono(0), place(partition), token, &AddPartitionsToTxnTransaction::default());
            admission.answered(Mono(0), token, ErrorCode::NotCoordinator, &mut decided);
            assert_eq!(decided.len(), 1);
        }
        assert_eq!(admission.queues.len(), IDLE_MAX);
    }
}
