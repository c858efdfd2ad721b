//! The script speaks for the controller: it writes the metadata that the shards see, and answers what they ask.

use std::sync::Arc;

use broker::messages::event::Event;
use broker::messages::ids::{CoreId, Token};
use broker::messages::mesh::{Mesh, MetadataUpdate};
use broker::messages::peer::{PeerError, PeerRequest};
use bytes::Bytes;
use metadata::image::{Image, Provenance};
use metadata::records::Record;
use metadata::replay::Replay;
use protocol::client::broker_registration::BrokerRegistrationResponse;
use protocol::{ApiKey, BrokerEpoch, LeaderEpoch, Message, Offset};

use crate::node::Cast;
use crate::rig::Rig;
use crate::rig::records::{partition, uuid};

/// A question that waits for the controller's answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Question(CoreId, Token);

/// See the module's comment.
#[derive(Default)]
pub(super) struct Controller {
    records: Vec<Record>,
    replay: Option<Replay>,
    asked: Vec<(Question, PeerRequest)>,
    registration: Option<Question>,
}

impl Controller {
    pub(super) fn is_asked(&mut self, from: CoreId, token: Token, request: PeerRequest) {
        // The broker's own life is no part of a script.
        if request.key == ApiKey::BrokerRegistration.code() {
            self.registration = Some(Question(from, token));
        } else if request.key != ApiKey::BrokerHeartbeat.code() {
            self.asked.push((Question(from, token), request));
        }
    }
}

impl Rig {
    /// Records are added to the metadata, and every shard sees the image.
    pub fn apply(&mut self, records: &[Record]) {
        self.controller.records.extend_from_slice(records);
        let now = self.now();
        let offset = Offset(self.controller.records.len() as i64);
        let replay = self.controller.replay.get_or_insert_with(|| Replay::new(Image::empty()));
        for record in records {
            replay.apply(record).expect("the record fits");
        }
        replay.advance(Provenance { last: offset, epoch: LeaderEpoch(1), timestamp: now.wall });
        let (image, delta) = replay.publish().expect("the log moved");
        let published = Arc::new(MetadataUpdate { image: Arc::new(image), delta, offset });
        let from = CoreId(self.running().shards());
        for core in 0..from.0 {
            let message = Mesh::MetadataPublished(Arc::clone(&published));
            self.tell(core, Event::Mesh { from, message });
        }
    }

    /// The image that [`Rig::apply`] has built.
    #[must_use]
    pub fn applied(&self) -> Option<&Image> {
        self.controller.replay.as_ref().map(Replay::image)
    }

    /// The shards of a new run see the metadata in one piece.
    pub(super) fn publish_again(&mut self) {
        self.controller.replay = None;
        self.controller.asked.clear();
        self.controller.registration = None;
        let records = std::mem::take(&mut self.controller.records);
        if self.cast == Cast::Shards && !records.is_empty() {
            self.apply(&records);
        }
    }

    /// Makes a topic whose partitions all lie on broker 1 alone.
    pub fn topic(&mut self, name: &str, id: u8, partitions: i32) {
        let mut records = vec![Record::Topic { name: name.into(), id: uuid(id) }];
        records.extend((0..partitions).map(|index| partition(id, index, &[1], &[1], 1)));
        self.apply(&records);
    }

    /// What was asked of the controller since the last look, the broker's own life aside.
    pub fn asked(&mut self) -> Vec<(Question, PeerRequest)> {
        std::mem::take(&mut self.controller.asked)
    }

    /// The controller answers.
    pub fn controller_answers<'m, M: Message<'m>>(&mut self, question: Question, version: i16, answer: &M) {
        let mut body = Vec::new();
        answer.encode(&mut body, version).expect("the answer can be encoded");
        self.settle_question(question, Ok(Bytes::from(body)));
    }

    /// Accepts the broker's registration, with its id as the broker epoch. From then on it reports the log dirs of its replicas.
    pub fn register(&mut self) {
        self.until("the broker registers", |rig| rig.controller.registration.is_some());
        let question = self.controller.registration.take().expect("it was waited for");
        let broker_epoch = self.running().identity.id.0.into();
        self.controller_answers(
            question,
            4,
            &BrokerRegistrationResponse { broker_epoch, ..Default::default() },
        );
    }

    /// Nobody answers.
    pub fn controller_fails(&mut self, question: Question, error: PeerError) {
        self.settle_question(question, Err(error));
    }

    fn settle_question(&mut self, Question(core, token): Question, result: Result<Bytes, PeerError>) {
        self.tell(core.0, Event::PeerResponse { token, result });
    }

    /// The shards have stopped, and the quorum's core is told to do so.
    pub fn stop_quorum(&mut self) {
        let quorum = self.running().shards();
        self.tell(quorum, Event::Mesh { from: CoreId(0), message: Mesh::Stop });
    }

    /// The controlled shutdown has come so far that logs and log dirs are closed.
    pub fn close(&mut self) {
        for message in [Mesh::CloseLogs, Mesh::CloseDirs(BrokerEpoch(1))] {
            self.tell(0, Event::Mesh { from: CoreId(0), message });
        }
    }
}
