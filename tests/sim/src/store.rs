//! The remote store of tiered storage. It outlives the nodes that share it.
//!
//! A request takes effect some time after it was sent, and its response arrives later still, so a crash may
//! fall before or between the two. A failed request may still have taken effect, as if its response was lost.
//! A failed copy may leave part of a segment.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use broker::messages::event::Event;
use broker::messages::ids::Token;
use bytes::Bytes;
use protocol::Uuid;
use storage::batch::Header;
use storage::file::read_full;
use storage::search::find_record;
use storage::store::{
    IndexKind, IndexSource, SegmentCopy, SegmentRead, StoreError, StoreRequest, StoreResponse, StoreResult,
    StoredSegment,
};
use storage::{FileRef, txn_index};

use crate::dice::Dice;
use crate::disk::SimDisk;
use crate::queue::{MS, Queue, SimEvent};

#[derive(Clone, Default)]
pub struct SimStore(Arc<Mutex<Bucket>>);

#[derive(Default)]
pub struct Bucket {
    /// By segment id.
    pub objects: BTreeMap<Uuid, Object>,
    pub faults: StoreFaults,
    /// The reads of records so far.
    pub reads: Vec<SegmentRead>,
}

#[derive(Clone, Copy, Default, Debug)]
pub struct StoreFaults {
    /// The fixed latency of a request.
    pub delay_ms: u64,
    /// The most extra latency in each direction. Scripted tests have none.
    pub jitter_ms_max: u64,
    /// One in this many requests fails, before or after taking effect; 0 for none.
    pub fail_one_in: u64,
    /// Every request fails with this error and has no effect.
    pub outage: Option<StoreError>,
}

/// The objects of one segment.
#[derive(Clone)]
pub struct Object {
    pub segment: StoredSegment,
    pub log: Bytes,
    /// In the order of [`IndexKind`]. `None` after a copy that failed halfway.
    pub indexes: Option<[Bytes; 5]>,
}

/// One node's client of the store.
#[derive(Default)]
pub struct StoreClient {
    pub store: SimStore,
    /// The segments whose copies are in flight and not cancelled.
    copying: Vec<Uuid>,
}

impl SimStore {
    pub fn bucket(&self) -> MutexGuard<'_, Bucket> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl StoreClient {
    pub fn send(
        &mut self,
        queue: &mut Queue,
        dice: &mut Dice,
        (run, core): (u32, u16),
        token: Token,
        request: Box<StoreRequest>,
    ) {
        match &*request {
            StoreRequest::Copy(copy) => self.copying.push(copy.segment.id),
            StoreRequest::Delete(segment) => self.copying.retain(|id| *id != segment.id),
            _ => {}
        }
        let faults = self.store.bucket().faults;
        let at = queue.now() + faults.delay_ms * MS + faults.jitter(dice);
        queue.push_of(run, at, SimEvent::Store(core, token, request));
    }

    /// Executes a request that has reached the store, and schedules its response.
    pub fn perform(
        &mut self,
        queue: &mut Queue,
        dice: &mut Dice,
        (run, core): (u32, u16),
        token: Token,
        request: StoreRequest,
        disk: &SimDisk,
    ) {
        let mut bucket = self.store.bucket();
        let faults = bucket.faults;
        let copied = if let StoreRequest::Copy(copy) = &request { Some(copy.segment.id) } else { None };
        let is_cancelled = copied.is_some_and(|id| self.copying.extract_if(.., |it| *it == id).count() == 0);
        let fails = faults.fail_one_in > 0 && dice.one_in(faults.fail_one_in);
        let result = match faults.outage {
            _ if is_cancelled => Err(StoreError::Abandoned),
            Some(error) => Err(error),
            None if fails && dice.one_in(2) => {
                let is_read = copied.is_none() && !matches!(request, StoreRequest::Delete(_));
                Err(if is_read && dice.one_in(2) { StoreError::Throttled } else { StoreError::Unavailable })
            }
            None if fails => {
                let _ = bucket.perform(request, disk);
                if let Some(object) = copied.and_then(|id| bucket.objects.get_mut(&id)) {
                    object.indexes.take_if(|_| dice.one_in(2));
                }
                Err(StoreError::Unavailable)
            }
            None => bucket.perform(request, disk),
        };
        let at = queue.now() + faults.jitter(dice);
        queue.push_of(run, at, SimEvent::Deliver(core, Event::Store { token, result }));
    }
}

impl StoreFaults {
    /// Most requests are quick.
    fn jitter(self, dice: &mut Dice) -> u64 {
        let ms_max = if dice.one_in(5) { self.jitter_ms_max } else { self.jitter_ms_max / 50 };
        dice.below(ms_max * MS + 1)
    }
}

impl Bucket {
    fn perform(&mut self, request: StoreRequest, disk: &SimDisk) -> StoreResult {
        match request {
            StoreRequest::Copy(copy) => {
                let object = Object::of(copy, disk).ok_or(StoreError::Abandoned)?;
                // A failed copy is uploaded again to probe the store.
                let is_same =
                    self.objects.get(&object.segment.id).is_none_or(|it| it.segment == object.segment);
                assert!(is_same, "O4 a segment id is used for two segments");
                self.objects.insert(object.segment.id, object);
                Ok(StoreResponse::Copied { custom_metadata: Bytes::new() })
            }
            StoreRequest::Delete(segment) => {
                self.objects.remove(&segment.id);
                Ok(StoreResponse::Deleted)
            }
            // A leader requests the leader epoch index first, to find out whether a segment copy that was
            // never marked finished is complete.
            StoreRequest::Index(segment, IndexKind::LeaderEpochs)
                if self.objects.get(&segment.id).is_some_and(|object| object.indexes.is_none()) =>
            {
                Err(StoreError::NotFound)
            }
            StoreRequest::Index(segment, kind) => Ok(StoreResponse::Index(self.get(&segment)?.index(kind))),
            StoreRequest::Read(read) => {
                self.reads.push(read.clone());
                self.get(&read.segment)?.read(&read)
            }
            StoreRequest::Search { segment, timestamp, from } => {
                let found = self.get(&segment)?.batches().find_map(|(header, batch)| {
                    let (offset, time) = find_record(&batch, |at, time| at >= from && time >= timestamp)?;
                    Some((offset, time, header.epoch))
                });
                Ok(StoreResponse::Found(found))
            }
            StoreRequest::Aborted(segment) => {
                let bytes = self.get(&segment)?.index(IndexKind::Transactions);
                let aborted = txn_index::decode(&bytes, segment.base, segment.last.plus(1));
                Ok(StoreResponse::Aborted(aborted.ok_or(StoreError::Corrupt)?.into()))
            }
        }
    }

    fn get(&self, segment: &StoredSegment) -> Result<&Object, StoreError> {
        let object = self.objects.get(&segment.id).ok_or(StoreError::NotFound)?;
        assert!(object.indexes.is_some(), "O4 a copy that has failed is read: {segment:?}");
        Ok(object)
    }
}

impl Object {
    /// The segment's batches, up to the first that cannot be parsed.
    pub fn batches(&self) -> impl Iterator<Item = (Header, Bytes)> + use<> {
        let mut rest = self.log.clone();
        std::iter::from_fn(move || {
            let header = Header::parse(&rest).ok().filter(|header| header.size as usize <= rest.len())?;
            let batch = rest.split_to(header.size as usize);
            Some((header, batch))
        })
    }

    #[must_use]
    pub fn index(&self, kind: IndexKind) -> Bytes {
        self.indexes.as_ref().map_or_default(|indexes| indexes[kind as usize].clone())
    }

    /// `None` if a local file cannot be read.
    fn of(copy: SegmentCopy, disk: &SimDisk) -> Option<Self> {
        let read = |file: &FileRef, len: Option<u32>| {
            let file = file.get(disk).ok()?;
            let mut bytes = vec![0; len.map_or(file.len().ok()?, u64::from) as usize];
            (read_full(file, &mut bytes, 0).ok()? == bytes.len()).then(|| Bytes::from(bytes))
        };
        let index = |source: IndexSource| match source {
            IndexSource::Bytes(bytes) => Some(bytes),
            IndexSource::File { file, len } => read(&file, len),
        };
        let log = read(&copy.log, Some(copy.segment.size_bytes))?;
        let offsets = index(copy.offset_index)?;
        let times = index(copy.time_index)?;
        let indexes = [offsets, times, index(copy.producer_snapshot)?, copy.leader_epochs, copy.txn_index];
        Some(Self { segment: copy.segment, log, indexes: Some(indexes) })
    }

    fn read(&self, read: &SegmentRead) -> StoreResult {
        let mut batches = Vec::new();
        let mut next = self.segment.last.plus(1);
        for (header, batch) in self.batches().skip_while(|(header, _)| header.last < read.offset) {
            let is_first = batches.is_empty();
            if header.last >= read.end || (!is_first && batches.len() + batch.len() > read.bytes_max as usize)
            {
                next = if is_first { read.offset } else { next };
                break;
            }
            if !header.crc_matches(&batch) {
                if is_first {
                    return Err(StoreError::CorruptBatch);
                }
                break;
            }
            batches.extend_from_slice(&batch);
            next = header.last.plus(1);
        }
        Ok(StoreResponse::Records { batches: batches.into(), next })
    }
}
