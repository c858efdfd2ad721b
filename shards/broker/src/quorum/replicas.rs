//! Incoming Raft requests from other replicas and tools: Vote, Fetch, FetchSnapshot, DescribeQuorum and voter
//! changes.
//!
//! `raft` decides the responses and `raft::wire` encodes them. This module reads the records and snapshot
//! bytes that a response refers to, without blocking the core. A response waits until its records are
//! written.

use bytes::Bytes;
use metadata::controller;
use protocol::client::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use protocol::enums::AclOperation;
use protocol::{ApiKey, Now, Reader};
use raft::message::{ReadLog, Records, Request, Response, SnapshotBytes, code};
use raft::wire::{Inbound, decode_request, encode_response};
use raft::{RaftEvent, RequestToken, SnapshotId};
use storage::jobs::perform;
use storage::log::Located;
use storage::lookup::Outcome;
use storage::{Disk, OpenMode};

use super::probes::Contact;
use super::{Operation, Origin, Quorum, job};
use crate::connections::close::CloseReason;
use crate::messages::client::Client;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::Issuer;
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::quorum::{PendingRead, QuorumJobResult};

/// The size limit of a response; its first batch may exceed it. This bounds the memory of each fetcher that
/// does not read its response.
const RESPONSE_BYTES_MAX: i32 = 1 << 20;
/// The most responses that wait for their records to be written. Further ones return no records.
const PENDING_READS_MAX: usize = 4096;
/// The most index lookups per response. One is enough unless the log changes meanwhile.
const LOOKUPS_MAX: u8 = 4;

/// A request that waits for Raft's response or for a read.
pub(super) struct RaftRequest {
    origin: Origin,
    key: ApiKey,
    version: i16,
}

/// Before version 13 a Fetch response repeats the error for each partition.
fn rejected_fetch(body: &[u8], version: i16, error_code: i16) -> FetchResponse<'_> {
    let request = FetchRequest::decode(&mut Reader::new(body), version).unwrap_or_default();
    let responses = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|row| PartitionData {
            partition_index: row.partition,
            error_code,
            high_watermark: -1,
            aborted_transactions: Some(Vec::new()),
            records: Some(Vec::new().into()),
            ..Default::default()
        });
        FetchableTopicResponse { topic: topic.topic, partitions: partitions.collect(), ..Default::default() }
    });
    let error_code = if version >= 7 { error_code } else { 0 };
    FetchResponse { error_code, responses: responses.collect(), ..Default::default() }
}

impl Quorum {
    /// Whether the metadata log has loaded, and its disk is neither full nor hung.
    pub(super) fn is_log_usable(&self) -> bool {
        !self.is_full && self.running.as_ref().is_some_and(|it| !it.is_backed_up())
    }

    pub(super) fn unusable_log_reason(&self) -> CloseReason {
        match self.running.is_none() && !self.is_full {
            true => CloseReason::MetadataLogLoading,
            false => CloseReason::MetadataLog,
        }
    }

    /// Passes a request to Raft. Fails if the metadata log is not usable, or the body cannot be decoded.
    pub(super) fn start_raft_request(
        &mut self,
        now: Now,
        origin: Origin,
        (key, version): (ApiKey, i16),
        body: &[u8],
        effects: &mut Effects,
    ) -> Result<(), CloseReason> {
        let is_usable = self.is_log_usable();
        let Some(running) = self.running.as_mut().filter(|_| is_usable) else {
            return Err(self.unusable_log_reason());
        };
        let decoded = decode_request(key, version, body);
        let may = |client: &Client| client.allows_cluster(&self.node, required_operation(key));
        if let Some(Ok(_)) = decoded
            && let Some(client) = origin.client(&self.connections).filter(|client| !may(client))
        {
            let error = match client.is_too_early(&self.node) {
                true => protocol::ErrorCode::UnknownServerError.code(),
                false => code::CLUSTER_AUTHORIZATION_FAILED,
            };
            let mut out = Vec::new();
            let written = match key {
                ApiKey::Fetch if version < 13 => {
                    rejected_fetch(body, version, error).encode(&mut out, version)
                }
                _ => encode_response(&mut out, key, version, &Response::TopLevelError(error), ""),
            };
            self.reply(origin, written.map(|()| out), effects);
            return Ok(());
        }
        match decoded {
            Some(Ok(Inbound::Request(request))) => {
                if let (Request::Fetch(fetch), Origin::Conn { request, .. }) = (&request, &origin) {
                    self.probes.on_contact(fetch.replica.id, Contact::Fetch, request.conn);
                    self.space.on_fetch(now.mono, fetch, running.raft.voters());
                    // The previous leader is alive, so its broker gets a full session.
                    if let Some(id) = running.predecessor.take_if(|id| *id == fetch.replica.id) {
                        let event = controller::Event::PreviousLeaderContact { id, at: now.mono };
                        running.control(now, event, &mut self.controller_effects);
                    }
                }
                self.next_request += 1;
                let token = RequestToken(self.next_request);
                self.raft_requests.insert(token, RaftRequest { origin, key, version });
                running.raft.handle(now, RaftEvent::Request { token, request }, &mut self.raft_effects);
                Ok(())
            }
            Some(Ok(Inbound::ErrorResponse(body))) => {
                self.reply(origin, body, effects);
                Ok(())
            }
            Some(Err(_)) | None => Err(CloseReason::Malformed),
        }
    }

    /// Sends Raft's response, after reading any bytes that it refers to.
    pub(super) fn respond(&mut self, token: RequestToken, response: Response, effects: &mut Effects) {
        let read = match &response {
            Response::Fetch(fetched) => matches!(fetched.records, Records::Read(_)),
            Response::FetchSnapshot(piece) => matches!(piece.bytes, SnapshotBytes::Read { .. }),
            _ => false,
        };
        if read {
            self.read(PendingRead { token, response, lookups: 0 }, effects);
        } else {
            self.deliver(token, &response, effects);
        }
    }

    fn deliver(&mut self, token: RequestToken, response: &Response, effects: &mut Effects) {
        let Some(request) = self.raft_requests.remove(&token) else { return };
        let RaftRequest { origin, key, version } = request;
        let listener = origin.client(&self.connections).map(|client| client.listener);
        let listener = listener.map_or("", |id| self.node.listener(id).name.as_str());
        let mut body = Vec::new();
        let written = encode_response(&mut body, key, version, response, listener);
        self.reply(origin, written.map(|()| body), effects);
    }

    /// Starts the next read that a response needs.
    fn read(&mut self, reading: PendingRead, effects: &mut Effects) {
        match &reading.response {
            Response::Fetch(fetched) => {
                let Records::Read(read) = fetched.records else { return };
                self.read_log(reading, read, effects);
            }
            Response::FetchSnapshot(piece) => {
                let SnapshotBytes::Read { bytes_max } = piece.bytes else { return };
                let id = piece.snapshot;
                let position = piece.position;
                let len = piece.size.saturating_sub(position).min(bytes_max.min(RESPONSE_BYTES_MAX).into());
                let path = self.path.clone();
                let len = usize::try_from(len).unwrap_or(0);
                job(effects, move |disk| {
                    let bytes = io_result(read_snapshot(disk, &path, id, position, len));
                    QuorumJobResult::ReadSnapshot(reading, bytes)
                });
            }
            _ => {}
        }
    }

    fn read_log(&mut self, mut reading: PendingRead, read: ReadLog, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        if running.is_rewriting {
            return self.on_read(reading, Ok(Bytes::new()), effects);
        }
        if running.log.end() < read.end {
            if running.pending_reads.len() < PENDING_READS_MAX {
                running.pending_reads.push(reading);
            } else {
                self.on_read(reading, Ok(Bytes::new()), effects);
            }
            return;
        }
        let bytes_max = read.bytes_max.clamp(0, RESPONSE_BYTES_MAX) as u32;
        match running.log.locate(read.from, bytes_max, read.end, true) {
            Ok(Located::Range(range)) => {
                let token = self.node.token(Issuer::Quorum);
                self.operations.insert(token, Operation::Read(Box::new(reading)));
                effects.push(Effect::Read {
                    token,
                    file: range.file,
                    position: range.position,
                    len: range.len,
                    is_bulk: false,
                });
            }
            Ok(Located::Lookup(mut lookup)) if reading.lookups < LOOKUPS_MAX => {
                reading.lookups += 1;
                job(effects, move |disk| {
                    let outcome = io_result(perform::run_lookup(disk, &mut lookup));
                    QuorumJobResult::LookedUp(reading, outcome)
                });
            }
            Ok(Located::Empty) => self.on_read(reading, Ok(Bytes::new()), effects),
            Ok(Located::Lookup(_)) | Err(_) => {
                self.on_read(reading, Err(IoFailure::NotFound), effects);
            }
        }
    }

    pub(super) fn on_looked_up(
        &mut self,
        reading: PendingRead,
        result: IoResult<Outcome>,
        effects: &mut Effects,
    ) {
        match (result, &mut self.running) {
            (Ok(outcome), Some(running)) => {
                running.log.learn(&outcome);
                self.read(reading, effects);
            }
            (Err(failure), _) => self.on_read(reading, Err(failure), effects),
            (Ok(_), None) => {}
        }
    }

    /// Completes a response with the result of its read.
    pub(super) fn on_read(
        &mut self,
        mut reading: PendingRead,
        result: IoResult<Bytes>,
        effects: &mut Effects,
    ) {
        match (&mut reading.response, result) {
            (Response::Fetch(fetched), Ok(bytes)) => {
                let whole = whole_batches(&bytes);
                fetched.records = Records::Bytes(bytes.slice(..whole));
            }
            (Response::Fetch(fetched), Err(_)) => {
                fetched.at.error = code::UNKNOWN_SERVER_ERROR;
                fetched.records = Records::None;
            }
            (Response::FetchSnapshot(piece), Ok(bytes)) => piece.bytes = SnapshotBytes::Bytes(bytes),
            (Response::FetchSnapshot(piece), Err(_)) => {
                piece.at.error = code::SNAPSHOT_NOT_FOUND;
                piece.bytes = SnapshotBytes::None;
            }
            _ => {}
        }
        self.deliver(reading.token, &reading.response, effects);
    }

    /// Retries the responses that have waited for their records to be written.
    pub(super) fn retry_pending_reads(&mut self, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        for reading in std::mem::take(&mut running.pending_reads) {
            self.read(reading, effects);
        }
    }
}

/// The operation on the cluster that the API requires.
fn required_operation(key: ApiKey) -> AclOperation {
    match key {
        ApiKey::DescribeQuorum => AclOperation::Describe,
        ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter => AclOperation::Alter,
        _ => AclOperation::ClusterAction,
    }
}

/// How many of the bytes are whole batches.
fn whole_batches(bytes: &[u8]) -> usize {
    let mut at = 0;
    while let Some(head) = bytes.get(at..at + 12) {
        let len = i32::from_be_bytes(head[8..].try_into().expect("four bytes"));
        let Some(end) = usize::try_from(len).ok().map(|len| at + 12 + len) else { break };
        if end > bytes.len() {
            break;
        }
        at = end;
    }
    at
}

fn read_snapshot(
    disk: &dyn Disk,
    dir: &std::path::Path,
    id: SnapshotId,
    position: i64,
    len: usize,
) -> std::io::Result<Bytes> {
    let file = disk.open(&dir.join(raft::snapshot::file_name(id)), OpenMode::Read)?;
    let position = u64::try_from(position).unwrap_or(0);
    let there = file.len()?.saturating_sub(position).min(len as u64) as usize;
    let mut bytes = vec![0; there];
    let mut done = 0;
    while done < there {
        match file.read_at(&mut bytes[done..], position + done as u64)? {
            0 => break,
            more => done += more,
        }
    }
    bytes.truncate(done);
    Ok(bytes.into())
}
