//! Test helpers: scripted stub brokers and temporary files.
//!
//! A stub broker has one topic, `t`, and stores nothing. It sends a default response unless the test's script
//! overrides it.

use protocol::client::add_partitions_to_txn as add;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::end_txn::EndTxnResponse;
use protocol::client::find_coordinator::FindCoordinatorResponse;
use protocol::client::init_producer_id::InitProducerIdResponse;
use protocol::client::list_offsets as offsets;
use protocol::client::metadata as cluster;
use protocol::client::produce;
use protocol::header::{RequestHeader, put_response_header};
use protocol::{ApiKey, Message, Reader};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

pub struct StubRequest<'f> {
    /// The id of the receiving broker.
    pub node: i32,
    pub key: ApiKey,
    pub version: i16,
    body: &'f [u8],
}

/// The script's reaction to a request.
pub enum Reply {
    Default,
    /// No response is sent, and the connection stays open.
    NoResponse,
    Body(Vec<u8>),
}

impl<'f> StubRequest<'f> {
    pub fn read<M: Message<'f>>(&self) -> M {
        M::decode(&mut Reader::new(self.body), self.version).unwrap()
    }

    pub fn reply<'m>(&self, message: &impl Message<'m>) -> Reply {
        let mut body = Vec::new();
        message.encode(&mut body, self.version).unwrap();
        Reply::Body(body)
    }

    /// Responds to Produce. `judge` returns the error code for each partition index and batch.
    pub fn reply_to_produce(&self, judge: impl Fn(i32, &[u8]) -> i16) -> Reply {
        let request: produce::ProduceRequest<'_> = self.read();
        let responses = request.topic_data.iter().map(|topic| produce::TopicProduceResponse {
            name: topic.name.clone(),
            partition_responses: topic
                .partition_data
                .iter()
                .map(|row| produce::PartitionProduceResponse {
                    index: row.index,
                    error_code: judge(row.index, row.records.as_deref().unwrap_or_default()),
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        });
        self.reply(&produce::ProduceResponse { responses: responses.collect(), ..Default::default() })
    }
}

type Script = dyn Fn(&StubRequest<'_>) -> Reply + Send + Sync;

struct Cluster {
    addresses: Vec<SocketAddr>,
    /// By partition index.
    leaders: Vec<i32>,
    script: Box<Script>,
}

/// Starts `count` brokers with ids from 0 and returns their addresses. They run until the process exits.
pub fn brokers(
    count: usize,
    leaders: &[i32],
    script: impl Fn(&StubRequest<'_>) -> Reply + Send + Sync + 'static,
) -> Vec<String> {
    let listeners: Vec<TcpListener> = (0..count).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let addresses: Vec<SocketAddr> = listeners.iter().map(|one| one.local_addr().unwrap()).collect();
    let shown = addresses.iter().map(ToString::to_string).collect();
    let cluster = Arc::new(Cluster { addresses, leaders: leaders.to_vec(), script: Box::new(script) });
    for (node, listener) in listeners.into_iter().enumerate() {
        let cluster = cluster.clone();
        thread::spawn(move || {
            while let Ok((stream, _)) = listener.accept() {
                let cluster = cluster.clone();
                thread::spawn(move || cluster.serve(node as i32, stream));
            }
        });
    }
    shown
}

impl Cluster {
    fn serve(&self, node: i32, mut stream: TcpStream) {
        let mut size = [0; 4];
        // The loop ends when the client disconnects.
        while stream.read_exact(&mut size).is_ok() {
            let mut frame = vec![0; u32::from_be_bytes(size) as usize];
            stream.read_exact(&mut frame).unwrap();
            let mut reader = Reader::new(&frame);
            let header = RequestHeader::decode(&mut reader).unwrap();
            let key = ApiKey::try_from(header.key).unwrap();
            let body = &frame[frame.len() - reader.remaining()..];
            let request = StubRequest { node, key, version: header.version, body };
            let reply = match (self.script)(&request) {
                Reply::Default => self.default_reply(&request),
                other => other,
            };
            let Reply::Body(body) = reply else { continue };
            let mut response = vec![0; 4];
            put_response_header(&mut response, key, header.version, header.correlation_id);
            response.extend(body);
            let size = (response.len() - 4) as u32;
            response[..4].copy_from_slice(&size.to_be_bytes());
            if stream.write_all(&response).is_err() {
                return;
            }
        }
    }

    fn default_reply(&self, request: &StubRequest<'_>) -> Reply {
        match request.key {
            ApiKey::ApiVersions => {
                let served = [
                    ApiKey::Produce,
                    ApiKey::Fetch,
                    ApiKey::ListOffsets,
                    ApiKey::Metadata,
                    ApiKey::FindCoordinator,
                    ApiKey::InitProducerId,
                    ApiKey::AddPartitionsToTxn,
                    ApiKey::EndTxn,
                    ApiKey::DescribeGroups,
                    ApiKey::LeaveGroup,
                ];
                let api_keys = served.iter().map(|key| ApiVersion {
                    api_key: key.code(),
                    min_version: key.info().min,
                    // The stub implements only the single-key FindCoordinator of versions up to 3.
                    max_version: if *key == ApiKey::FindCoordinator { 3 } else { key.info().max },
                });
                request.reply(&ApiVersionsResponse { api_keys: api_keys.collect(), ..Default::default() })
            }
            ApiKey::Metadata => request.reply(&self.metadata()),
            ApiKey::FindCoordinator => {
                let host = self.addresses[0].ip().to_string().into();
                let port = self.addresses[0].port().into();
                request.reply(&FindCoordinatorResponse { node_id: 0, host, port, ..Default::default() })
            }
            ApiKey::InitProducerId => {
                request.reply(&InitProducerIdResponse { producer_id: 7, ..Default::default() })
            }
            ApiKey::AddPartitionsToTxn => request.reply(&add::AddPartitionsToTxnResponse::default()),
            ApiKey::EndTxn => request.reply(&EndTxnResponse::default()),
            ApiKey::Produce => request.reply_to_produce(|_, _| 0),
            ApiKey::ListOffsets => {
                let body: offsets::ListOffsetsRequest<'_> = request.read();
                let topics = body.topics.iter().map(|topic| offsets::ListOffsetsTopicResponse {
                    name: topic.name.clone(),
                    partitions: topic
                        .partitions
                        .iter()
                        .map(|row| offsets::ListOffsetsPartitionResponse {
                            partition_index: row.partition_index,
                            offset: 0,
                            ..Default::default()
                        })
                        .collect(),
                });
                request
                    .reply(&offsets::ListOffsetsResponse { topics: topics.collect(), ..Default::default() })
            }
            other => panic!("the stub has no default response to {other:?}"),
        }
    }

    fn metadata(&self) -> cluster::MetadataResponse<'static> {
        let brokers = self.addresses.iter().enumerate().map(|(node, address)| {
            let host = address.ip().to_string().into();
            let port = address.port().into();
            cluster::MetadataResponseBroker { node_id: node as i32, host, port, ..Default::default() }
        });
        let partitions = self.leaders.iter().enumerate().map(|(index, &leader_id)| {
            let partition_index = index as i32;
            cluster::MetadataResponsePartition { partition_index, leader_id, ..Default::default() }
        });
        let topic = cluster::MetadataResponseTopic {
            name: Some("t".into()),
            partitions: partitions.collect(),
            ..Default::default()
        };
        let brokers = brokers.collect();
        let topics = vec![topic];
        cluster::MetadataResponse { brokers, topics, controller_id: 0, ..Default::default() }
    }
}

/// A temporary file, removed with this value.
#[derive(Debug)]
pub struct TempFile {
    pub path: String,
}

impl TempFile {
    pub fn new(bytes: impl AsRef<[u8]>) -> Self {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let name = format!("corelog-tools-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(name).display().to_string();
        std::fs::write(&path, bytes).unwrap();
        Self { path }
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}
