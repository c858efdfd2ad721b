//! A machine that does what each request states: it computes, appends, asks the other shard, and responds.
//!
//! It checks that the requests of a connection arrive in order, also on the other shard.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use broker::machine::Machine;
use broker::messages::effect::{Effect, Effects};
use broker::messages::event::Event;
use broker::messages::ids::{ConnId, CoreId, Issuer, PartitionKey, Requester, RequesterKind, Token};
use broker::messages::mesh::Mesh;
use broker::messages::partition::PartitionRequest;
use broker::report::{Report, ReportRequest};
use bytes::{Bytes, BytesMut};
use protocol::{Map, Mono, Now, PartitionIndex, Uuid};
use storage::{Disk, FileHandle, FileRef, OpenMode};

use super::clients::{Kind, Request, ZEROS};
use super::kernel::Host;
use crate::files::disk::RealDisk;

const MESSAGE_NS: u64 = 3_000;

pub struct Server {
    host: Rc<RefCell<Host>>,
    connections: Map<ConnId, Connection>,
    /// The request of each append in flight.
    appends: Map<Token, (ConnId, u32)>,
    appends_count: u64,
    /// The last request that each connection of the other shard has sent here.
    guests: Map<ConnId, u32>,
}

const REPORT_NS: u64 = 100_000;

struct Connection {
    client: usize,
    /// Each with its planned end. The appends of a request alternate between them, so none are merged.
    files: [(FileRef, u64); 2],
    next_sequence: u32,
    /// Each with the number of results that it waits for.
    pending: VecDeque<(Request, u32)>,
}

impl Server {
    pub fn new(host: Rc<RefCell<Host>>) -> Self {
        Self {
            host,
            connections: Map::default(),
            appends: Map::default(),
            appends_count: 0,
            guests: Map::default(),
        }
    }

    fn on_accepted(&mut self, conn: ConnId, effects: &mut Effects) {
        let open = || RealDisk::default().open("/dev/null".as_ref(), OpenMode::Read).expect("a descriptor");
        let files = [(); 2].map(|()| (FileHandle::opened("/dev/null".into(), open()), 0));
        let client = self.connections.len();
        self.connections
            .insert(conn, Connection { client, files, next_sequence: 0, pending: VecDeque::new() });
        let is_follower = self.host.borrow().clients[client].kind == Kind::Follower;
        effects.push(Effect::SetFollower { conn, is_follower });
    }

    fn on_frame(&mut self, conn: ConnId, frame: BytesMut, effects: &mut Effects) {
        let request = Request::decode(&frame);
        let frame = frame.freeze();
        let connection = self.connections.get_mut(&conn).expect("it was accepted");
        let Request { sequence, appends_count, messages_count, .. } = request;
        assert_eq!(std::mem::replace(&mut connection.next_sequence, sequence + 1), sequence);
        connection.pending.push_back((request, appends_count + messages_count + 1));
        let mut host = self.host.borrow_mut();
        host.work(request.cpu_ns.into(), Some(connection.client));
        host.charge(u64::from(messages_count) * MESSAGE_NS, Some(connection.client));
        for index in 0..appends_count as usize {
            let (file, end) = &mut connection.files[index % 2];
            let batch = frame.slice(..frame.len() / appends_count as usize);
            let position = std::mem::replace(end, *end + batch.len() as u64);
            let fd = file.get_if_open().and_then(storage::File::raw_fd).expect("it is open");
            host.files.entry(fd).or_default().1.push_back((*end, connection.client));
            self.appends_count += 1;
            let token = Token::new(Issuer::Partition, self.appends_count);
            self.appends.insert(token, (conn, sequence));
            effects.push(Effect::Append {
                token,
                file: file.clone(),
                position,
                buffers: vec![batch],
                is_bulk: false,
            });
        }
        drop(host);
        for row in 0..messages_count {
            let requester =
                Requester { kind: RequesterKind::Client { conn, sequence }, row, core: CoreId(0) };
            let key = PartitionKey { topic: Uuid([1; 16]), partition: PartitionIndex(0) };
            let message =
                Mesh::PartitionRequest { requester, key, request: PartitionRequest::DescribeProducers };
            effects.push(Effect::Mesh { to: CoreId(1), message });
        }
        self.on_result(conn, sequence, effects);
    }

    fn on_result(&mut self, conn: ConnId, sequence: u32, effects: &mut Effects) {
        let pending = &mut self.connections.get_mut(&conn).expect("it was accepted").pending;
        let index = sequence - pending[0].0.sequence;
        pending[index as usize].1 -= 1;
        while let Some((request, _)) = pending.pop_front_if(|(_, results_count)| *results_count == 0) {
            let from = effects.bytes.len();
            effects.bytes.extend_from_slice(&request.sequence.to_be_bytes());
            effects.send_since(conn, from);
            let bytes = Bytes::from_static(&ZEROS[4..request.response_size as usize]);
            effects.push(Effect::SendBytes { conn, bytes });
        }
    }
}

impl Machine for Server {
    fn handle(&mut self, _: Now, event: Event, effects: &mut Effects) {
        let client_of = |requester: Requester| match requester.kind {
            RequesterKind::Client { conn, sequence } => (conn, sequence),
            other => panic!("{other:?}"),
        };
        match event {
            Event::Accepted { conn, .. } => self.on_accepted(conn, effects),
            Event::Frame { conn, frame } => self.on_frame(conn, frame, effects),
            Event::Appended { token, result, .. } => {
                result.expect("the disk only stalls");
                let (conn, sequence) = self.appends.remove(&token).expect("an append completes once");
                self.on_result(conn, sequence, effects);
            }
            Event::Mesh { from, message: Mesh::PartitionRequest { requester, .. } } => {
                let (conn, sequence) = client_of(requester);
                assert!(self.guests.insert(conn, sequence) <= Some(sequence));
                self.host.borrow_mut().work(MESSAGE_NS, None);
                effects.push(Effect::Mesh { to: from, message: Mesh::WatchFired(requester) });
            }
            Event::Mesh { message: Mesh::WatchFired(requester), .. } => {
                let (conn, sequence) = client_of(requester);
                self.on_result(conn, sequence, effects);
            }
            _ => {}
        }
    }

    fn tick(&mut self, _: Now, _: &mut Effects) {}

    fn finish(&mut self, _: Now, _: &mut Effects) {}

    fn report(&self, request: &ReportRequest) -> Option<Report> {
        let ReportRequest::Partitions(_) = request else { return None };
        self.host.borrow_mut().now.0 += REPORT_NS;
        Some(Report::Partitions(Vec::new()))
    }

    fn deadline(&self) -> Mono {
        Mono::NEVER
    }
}
