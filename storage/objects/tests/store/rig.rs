//! A store with its log, segments to copy into it, and the round trip that every layout and back end must
//! pass.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use metadata::config::static_config::StaticConfig;
use objects::{AIVEN_CLASS, Config, Expected, Host, LOCAL_CLASS, Store};
use protocol::records::BatchBuilder;
use protocol::{LeaderEpoch, Offset, PartitionIndex, ProducerId, Rng, Timestamp, Uuid};
use storage::FileHandle;
use storage::index::{Entry, OffsetEntry, TimeEntry};
use storage::jobs::disk::StdDisk;
use storage::store::{
    ClientWait, IndexKind, IndexSource, SegmentCopy, SegmentRead, StoreError, StoreRequest, StoreResponse,
    StoreResult, StoredSegment,
};
use storage::txn_index::AbortedTxn;

pub const DEADLINE: Duration = Duration::from_mins(2);
pub const MIB: usize = 1 << 20;
pub const RECORDS_PER_BATCH: i64 = 2;
pub const SECRET: &str = "very-secret-key";

pub fn number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

pub fn new_id() -> Uuid {
    Uuid::random(&mut Rng::new(number()))
}

pub fn wait_until(what: &str, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < DEADLINE, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/plugin").join(name)
}

/// A folder that is removed when it is dropped.
pub struct Scratch(pub PathBuf);

impl Scratch {
    pub fn new() -> Self {
        let path = std::env::temp_dir().join(format!("corelog-objects-{}-{}", std::process::id(), number()));
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    /// The files below it, sorted.
    pub fn files(&self) -> Vec<String> {
        let mut files = Vec::new();
        let mut folders = vec![self.0.clone()];
        while let Some(folder) = folders.pop() {
            for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
                match path.is_dir() {
                    true => folders.push(path),
                    false => files.push(path.strip_prefix(&self.0).unwrap().display().to_string()),
                }
            }
        }
        files.sort();
        files
    }

    /// The one file with this suffix.
    pub fn file(&self, suffix: &str) -> PathBuf {
        self.0.join(self.files().into_iter().find(|name| name.ends_with(suffix)).unwrap())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

// Settings are `key=value` lines. A key that starts with a dot is under `rsm.config`, and one that starts
// with `$` is an environment variable. If a key is repeated, the last value wins.

pub fn local(folder: &Scratch) -> String {
    format!("remote.log.storage.manager.class.name={LOCAL_CLASS}\n.dir={}\n", folder.0.display())
}

pub fn aiven(backend: &str) -> String {
    format!(
        "remote.log.storage.manager.class.name={AIVEN_CLASS}\n.chunk.size=262144\n\
         .storage.backend.class=io.aiven.kafka.tieredstorage.storage.{backend}\n"
    )
}

pub fn aiven_folder(folder: &Scratch) -> String {
    aiven("filesystem.FileSystemStorage") + &format!(".storage.root={}\n", folder.0.display())
}

pub fn s3(port: u16) -> String {
    aiven("s3.S3Storage")
        + &format!(
            ".storage.s3.endpoint.url=http://127.0.0.1:{port}\n.storage.s3.bucket.name=bucket\n.storage.s3.region=local\n\
             .storage.s3.multipart.upload.part.size=5242880\n\
             .storage.aws.access.key.id=test\n.storage.aws.secret.access.key={SECRET}\n"
        )
}

/// Without credentials.
pub fn google(port: u16) -> String {
    aiven("gcs.GcsStorage")
        + &format!(".storage.gcs.bucket.name=bucket\n.storage.gcs.endpoint.url=http://127.0.0.1:{port}\n")
}

/// Without credentials.
pub fn azure(port: u16) -> String {
    aiven("azure.AzureBlobStorage")
        + &format!(
            ".storage.azure.container.name=bucket\n.storage.azure.endpoint.url=http://127.0.0.1:{port}\n"
        )
}

/// S3, Google and Azure, each with credentials that need no issuer.
pub fn clouds(port: u16) -> [String; 3] {
    [
        s3(port),
        google(port) + ".storage.gcs.credentials.default=false\n",
        azure(port) + &format!(".storage.azure.sas.token=sv=1&sig={SECRET}\n"),
    ]
}

pub const COMPRESSED: &str = ".compression.enabled=true\n";

pub fn encrypted() -> String {
    format!(
        ".encryption.enabled=true\n.encryption.key.pair.id=k1\n.encryption.key.pairs=k1\n\
         .encryption.key.pairs.k1.public.key.file={}\n.encryption.key.pairs.k1.private.key.file={}\n",
        data("public.pem").display(),
        data("private.pem").display()
    )
}

pub fn config(settings: &str) -> Result<Config, String> {
    const NODE: &str = "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
        listeners=PLAINTEXT://127.0.0.1:9092\ncontroller.quorum.bootstrap.servers=127.0.0.1:9093\n\
        remote.log.storage.system.enable=true";
    let pairs = NODE.lines().chain(settings.lines()).map(|line| line.split_once('=').unwrap());
    let (variables, pairs): (Vec<_>, Vec<_>) = pairs.partition(|(key, _)| key.starts_with('$'));
    let variables = variables.into_iter().map(|(name, value)| (name[1..].to_owned(), value.to_owned()));
    let full = |key: &str| if key.starts_with('.') { format!("rsm.config{key}") } else { key.to_owned() };
    let (node, _) =
        StaticConfig::load(pairs.into_iter().map(|(key, value)| (full(key), value.to_owned())).collect())
            .unwrap();
    Config::read_in(&node, &variables.collect()).map(Option::unwrap)
}

pub struct Rig {
    pub store: Store,
    /// The bytes that copies have charged to the local disk.
    pub charged_bytes: Arc<Mutex<u64>>,
    log: Arc<Mutex<String>>,
}

impl Rig {
    pub fn new(settings: &str) -> Self {
        Self::start(settings).unwrap()
    }

    /// Starts a store with the smallest default cache, whose blocks have 1 MiB.
    pub fn start(settings: &str) -> Result<Self, String> {
        let log = Arc::new(Mutex::new(String::new()));
        let lines = Arc::clone(&log);
        let charged_bytes = Arc::new(Mutex::new(0));
        let charged = Arc::clone(&charged_bytes);
        let host = Host {
            disk: Arc::new(StdDisk),
            charge_read: Arc::new(move |_, bytes| {
                *charged.lock().unwrap() += bytes;
                std::time::Duration::ZERO
            }),
            log: Arc::new(move |_, message, fields| {
                *lines.lock().unwrap() += &format!("{message} {fields:?}\n")
            }),
            memory_bytes: 0,
            cpus_count: 4,
            on_thread_start: Arc::new(|| {}),
        };
        Ok(Self { store: Store::start(config(settings)?, host)?, charged_bytes, log })
    }

    pub fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }

    /// Waits until a message with this text is logged.
    pub fn wait_for_log(&self, text: &str) {
        let began = Instant::now();
        while !self.log().contains(text) {
            assert!(began.elapsed() < DEADLINE, "{text} is not in the log:\n{}", self.log());
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    pub fn submit(&self, request: StoreRequest) -> Receiver<StoreResult> {
        self.submit_with(request, None)
    }

    pub fn submit_with(&self, request: StoreRequest, wait: Option<ClientWait>) -> Receiver<StoreResult> {
        let (sender, receiver) = channel();
        self.store.submit(request, wait, move |result| drop(sender.send(result)));
        receiver
    }

    pub fn call(&self, request: StoreRequest) -> StoreResult {
        self.submit(request).recv_timeout(DEADLINE).unwrap()
    }

    /// Returns the segment with its custom metadata.
    pub fn copy(&self, segment: &Segment) -> StoredSegment {
        match self.call(segment.copy()) {
            Ok(StoreResponse::Copied { custom_metadata }) => {
                StoredSegment { custom_metadata, ..segment.stored.clone() }
            }
            other => panic!("{other:?}\n{}", self.log()),
        }
    }

    pub fn records(&self, read: SegmentRead) -> Result<(Bytes, Offset), StoreError> {
        match self.call(StoreRequest::Read(read))? {
            StoreResponse::Records { batches, next } => Ok((batches, next)),
            other => panic!("{other:?}"),
        }
    }

    /// What a consumer gets from `offset` on, and the error that stops it.
    pub fn consume(
        &self,
        segment: &StoredSegment,
        mut offset: Offset,
        bytes_max: usize,
    ) -> (Vec<u8>, Option<StoreError>) {
        let mut all = Vec::new();
        while offset <= segment.last {
            match self.records(read(segment, offset, bytes_max)) {
                Ok((batches, next)) => {
                    assert!(next > offset);
                    all.extend_from_slice(&batches);
                    offset = next;
                }
                Err(error) => return (all, Some(error)),
            }
        }
        (all, None)
    }

    pub fn log_of(&self, segment: &StoredSegment) -> Vec<u8> {
        let (log, error) = self.consume(segment, segment.base, 300_000);
        assert_eq!(error, None, "{}", self.log());
        log
    }

    pub fn index(&self, segment: &StoredSegment, kind: IndexKind) -> Bytes {
        match self.call(StoreRequest::Index(segment.clone(), kind)) {
            Ok(StoreResponse::Index(bytes)) => bytes,
            other => panic!("{other:?}\n{}", self.log()),
        }
    }

    /// Copies a segment, reads it in every way, and deletes it.
    pub fn round_trip(&self, segment: &Segment) {
        let stored = self.copy(segment);
        assert!(self.log_of(&stored) == segment.log);
        for (kind, bytes) in KINDS.into_iter().zip(&segment.indexes) {
            assert_eq!(&self.index(&stored, kind), bytes, "{kind:?}");
        }
        let aborted = self.call(StoreRequest::Aborted(stored.clone()));
        assert_eq!(aborted, Ok(StoreResponse::Aborted(segment.aborted.clone().into())));
        let search =
            |timestamp, from| self.call(StoreRequest::Search { segment: stored.clone(), timestamp, from });
        let found = |offset| Ok(StoreResponse::Found(Some((offset, time_of(offset), LeaderEpoch(3)))));
        let step = ((stored.last.0 - stored.base.0) as usize / 7) | 1;
        for offset in (stored.base.0..=stored.last.0).rev().step_by(step).map(Offset) {
            let (batch, next) = segment.batch_of(offset);
            assert!(self.records(read(&stored, offset, 1)) == Ok((batch, next)), "at {offset}");
            assert_eq!(search(time_of(offset), stored.base), found(offset));
            assert_eq!(search(Timestamp(time_of(offset).0 - 1), stored.base), found(offset));
            assert_eq!(search(Timestamp(0), offset), found(offset));
        }
        assert_eq!(search(time_of(stored.last.plus(1)), stored.base), Ok(StoreResponse::Found(None)));
        let audit = self.store.audit(|| Ok(vec![(stored.clone(), Expected::All)])).unwrap();
        assert!(
            audit.objects_count >= 3 && audit.missing.is_empty() && audit.orphaned.is_empty(),
            "{audit:?}\n{}",
            self.log()
        );
        for _ in 0..2 {
            assert_eq!(self.call(StoreRequest::Delete(stored.clone())), Ok(StoreResponse::Deleted));
        }
        assert_eq!(self.store.audit(|| Ok(Vec::new())).unwrap().objects_count, 0);
        assert_eq!(self.records(read(&stored, stored.base, 1)), Err(StoreError::NotFound));
        assert_eq!(self.call(StoreRequest::Aborted(stored)), Err(StoreError::NotFound));
    }
}

pub const KINDS: [IndexKind; 5] = [
    IndexKind::Offset,
    IndexKind::Time,
    IndexKind::ProducerSnapshot,
    IndexKind::LeaderEpochs,
    IndexKind::Transactions,
];

pub fn read(segment: &StoredSegment, offset: Offset, bytes_max: usize) -> SegmentRead {
    let segment = segment.clone();
    let bytes_max = bytes_max as u32;
    SegmentRead { segment, offset, end: Offset(i64::MAX), bytes_max, following: Vec::new() }
}

fn time_of(offset: Offset) -> Timestamp {
    Timestamp(1000 + 10 * offset.0)
}

/// A local segment.
pub struct Segment {
    pub stored: StoredSegment,
    pub log: Bytes,
    /// Where each batch starts, and where the last one ends.
    pub positions: Vec<usize>,
    pub indexes: [Bytes; 5],
    pub aborted: Vec<AbortedTxn>,
    pub folder: Scratch,
}

impl Segment {
    /// Builds a segment of at least `size` bytes. A quarter of each record value is compressible.
    pub fn new(base: i64, size: usize, value_size: usize) -> Self {
        let mut rng = Rng::new(base as u64);
        let base = Offset(base);
        let mut log = Vec::new();
        let mut positions = vec![0];
        let mut offsets = Vec::new();
        let mut times = Vec::new();
        let mut next = base;
        let mut value = vec![b' '; value_size];
        while log.len() < size {
            let mut batch = BatchBuilder::new(next).leader_epoch(LeaderEpoch(3));
            for _ in 0..RECORDS_PER_BATCH {
                rng.fill(&mut value[value_size / 4..]);
                batch.append(time_of(next), None, Some(&value), []);
                next = next.plus(1);
            }
            if positions.len() % 3 == 0 {
                let last = next.plus(-1);
                OffsetEntry { offset: last, position: log.len() as u32 }.encode(base, &mut offsets);
                TimeEntry { timestamp: time_of(last), offset: last }.encode(base, &mut times);
            }
            log.extend(batch.finish());
            positions.push(log.len());
        }
        let last = next.plus(-1);
        let aborted = vec![AbortedTxn { producer_id: ProducerId(7), first: base, last, last_stable: next }];
        let stored = StoredSegment {
            topic: "orders".into(),
            topic_id: Uuid([1; 16]),
            partition: PartitionIndex(2),
            id: new_id(),
            base,
            last,
            size_bytes: log.len() as u32,
            custom_metadata: Bytes::new(),
        };
        let indexes =
            [offsets, times, b"snapshot".to_vec(), b"0\n1\n3 0\n".to_vec(), aborted[0].encode().to_vec()];
        Self { positions, aborted, ..Self::of(stored, log.into(), indexes.map(Bytes::from)) }
    }

    pub fn of(stored: StoredSegment, log: Bytes, indexes: [Bytes; 5]) -> Self {
        let folder = Scratch::new();
        fs::write(folder.0.join("log"), &log).unwrap();
        // Kafka preallocates index files.
        fs::write(folder.0.join("index"), [&indexes[0][..], &[0; 80][..]].concat()).unwrap();
        fs::write(folder.0.join("snapshot"), &indexes[2]).unwrap();
        Self { stored, log, positions: Vec::new(), indexes, aborted: Vec::new(), folder }
    }

    pub fn copy(&self) -> StoreRequest {
        let file = |name: &str| FileHandle::existing(self.folder.0.join(name));
        StoreRequest::Copy(SegmentCopy {
            segment: self.stored.clone(),
            log: file("log"),
            offset_index: IndexSource::File { file: file("index"), len: Some(self.indexes[0].len() as u32) },
            time_index: IndexSource::Bytes(self.indexes[1].clone()),
            producer_snapshot: IndexSource::File { file: file("snapshot"), len: None },
            leader_epochs: self.indexes[3].clone(),
            txn_index: self.indexes[4].clone(),
        })
    }

    pub fn position_of(&self, offset: Offset) -> usize {
        self.positions[((offset.0 - self.stored.base.0) / RECORDS_PER_BATCH) as usize]
    }

    /// The batch that holds `offset`, and the offset after it.
    pub fn batch_of(&self, offset: Offset) -> (Bytes, Offset) {
        let next = offset.plus(RECORDS_PER_BATCH - (offset.0 - self.stored.base.0) % RECORDS_PER_BATCH);
        (self.log.slice(self.position_of(offset)..self.position_of(next)), next)
    }
}
