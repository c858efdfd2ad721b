//! Lets a test act as the controller: it publishes metadata to the shards and responds to their requests.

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

/// A pending request to the controller.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PendingRequest(CoreId, Token);

#[derive(Default)]
pub(super) struct Controller {
    records: Vec<Record>,
    replay: Option<Replay>,
    requests: Vec<(PendingRequest, PeerRequest)>,
    registration: Option<PendingRequest>,
}

impl Controller {
    pub(super) fn on_request(&mut self, from: CoreId, token: Token, request: PeerRequest) {
        // Broker lifecycle requests are hidden from tests.
        if request.key == ApiKey::BrokerRegistration.code() {
            self.registration = Some(PendingRequest(from, token));
        } else if request.key != ApiKey::BrokerHeartbeat.code() {
            self.requests.push((PendingRequest(from, token), request));
        }
    }
}

impl Rig {
    /// Applies metadata records and publishes the new image to every shard.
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
        let image = Arc::new(image);
        let whole = MetadataUpdate { image: Arc::clone(&image), delta: delta.clone(), offset };
        let narrow = Arc::new(MetadataUpdate { image, delta, offset }.narrow(self.running().identity.id));
        let from = CoreId(self.running().shards());
        self.deliver(from.0, Event::Mesh { from, message: Mesh::MetadataPublished(Arc::new(whole)) });
        for core in 0..from.0 {
            let message = Mesh::MetadataPublished(Arc::clone(&narrow));
            self.deliver(core, Event::Mesh { from, message });
        }
    }

    /// The image that [`Rig::apply`] has built.
    #[must_use]
    pub fn applied(&self) -> Option<&Image> {
        self.controller.replay.as_ref().map(Replay::image)
    }

    /// Publishes the whole image to the shards after a restart.
    pub(super) fn publish_again(&mut self) {
        self.controller.replay = None;
        self.controller.requests.clear();
        self.controller.registration = None;
        let records = std::mem::take(&mut self.controller.records);
        if self.cast == Cast::Shards && !records.is_empty() {
            self.apply(&records);
        }
    }

    /// Creates a topic with broker 1 as the only replica.
    pub fn topic(&mut self, name: &str, id: u8, partitions: i32) {
        let mut records = vec![Record::Topic { name: name.into(), id: uuid(id) }];
        records.extend((0..partitions).map(|index| partition(id, index, &[1], &[1], 1)));
        self.apply(&records);
    }

    /// The requests to the controller since the last call, except broker lifecycle requests.
    pub fn take_controller_requests(&mut self) -> Vec<(PendingRequest, PeerRequest)> {
        std::mem::take(&mut self.controller.requests)
    }

    /// Responds as the controller.
    pub fn respond_as_controller<'m, M: Message<'m>>(
        &mut self,
        pending: PendingRequest,
        version: i16,
        response: &M,
    ) {
        let mut body = Vec::new();
        response.encode(&mut body, version).expect("the answer can be encoded");
        self.complete_request(pending, Ok(Bytes::from(body)));
    }

    /// Accepts the broker's registration, with its id as the broker epoch. From then on it reports the log
    /// dirs of its replicas.
    pub fn register(&mut self) {
        self.until("the broker registers", |rig| rig.controller.registration.is_some());
        let pending = self.controller.registration.take().expect("it was waited for");
        let broker_epoch = self.running().identity.id.0.into();
        self.respond_as_controller(
            pending,
            4,
            &BrokerRegistrationResponse { broker_epoch, ..Default::default() },
        );
    }

    /// Fails a request to the controller.
    pub fn controller_fails(&mut self, pending: PendingRequest, error: PeerError) {
        self.complete_request(pending, Err(error));
    }

    fn complete_request(
        &mut self,
        PendingRequest(core, token): PendingRequest,
        result: Result<Bytes, PeerError>,
    ) {
        self.deliver(core.0, Event::PeerResponse { token, result });
    }

    /// Stops the quorum's core, as after the shards have stopped.
    pub fn stop_quorum(&mut self) {
        let quorum = self.running().shards();
        self.deliver(quorum, Event::Mesh { from: CoreId(0), message: Mesh::Stop });
    }

    /// Advances the controlled shutdown to closing logs and log dirs.
    pub fn close(&mut self) {
        for message in [Mesh::CloseLogs, Mesh::CloseDirs(BrokerEpoch(1))] {
            self.deliver(0, Event::Mesh { from: CoreId(0), message });
        }
    }
}
