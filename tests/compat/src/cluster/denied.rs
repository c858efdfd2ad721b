//! Clients that no node may serve. Each has a thread that keeps trying one listener of one node, also while
//! that node restarts.

use super::security::{TIMEOUT, scram, tls};
use crate::secured::data;
use client::{Connection, Error, FetchOptions, ProduceOptions};
use it::cluster::{Cluster, eventually, security};
use protocol::client::describe_quorum::{DescribeQuorumRequest, RequestPartitionData, RequestTopicData};
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Offset, Timestamp};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread::{JoinHandle, sleep};
use std::time::Duration;

/// The Java client's transactions go to this topic.
const TOPIC: &str = "history";
/// The reconnect interval for a closed port. It is short, so that a denied client is among the first to reach
/// a starting node.
const RETRY: Duration = Duration::from_millis(20);
/// The pause between two rounds of requests.
const PAUSE: Duration = Duration::from_millis(200);
/// The backoff after a rejected handshake or authentication, which costs a node far more than a request.
const BACKOFF: Duration = Duration::from_secs(2);

pub struct DeniedClients {
    clients: Vec<Client>,
    is_over: Arc<AtomicBool>,
}

struct Client {
    title: String,
    rejections: Arc<AtomicU64>,
    /// Ends early, with an error, if the client is served.
    thread: JoinHandle<Result<(), String>>,
}

/// Sends one round of requests on an authenticated connection. Describes the request that was served, if any.
type Attempt = fn(&mut Connection) -> Result<Option<String>, Error>;

impl DeniedClients {
    pub fn start(cluster: &Cluster) -> Self {
        let read = |name| std::fs::read_to_string(data(name)).expect("it is in the repository");
        let store = cluster[1].folder().file("other.pem", &(read("client.key") + &read("ordinary-good.crt")));
        let other = tls("ca.crt", store.to_str());
        let is_over = Arc::new(AtomicBool::new(false));
        let mut clients = Vec::new();
        let authenticated: Attempt = |_| Ok(Some("it was authenticated".into()));
        for id in cluster.ids() {
            let node = &cluster[id];
            let kinds: [(&str, SocketAddr, String, Attempt); 6] = [
                (
                    "a SCRAM user without ACLs",
                    node.external(),
                    scram("ca.crt", "stranger", "stranger"),
                    use_topic,
                ),
                ("a wrong password", node.external(), scram("ca.crt", "app", "wrong"), authenticated),
                ("a certificate without ACLs", node.address(), other.clone(), use_topic),
                ("no certificate", node.address(), tls("ca.crt", None), authenticated),
                ("a certificate without ACLs", node.controller(), other.clone(), describe_quorum),
                ("no certificate", node.controller(), tls("ca.crt", None), authenticated),
            ];
            for (kind, address, properties, attempt) in kinds {
                let rejections = Arc::new(AtomicU64::new(0));
                let counted = Arc::clone(&rejections);
                let is_over = Arc::clone(&is_over);
                let thread = std::thread::spawn(move || {
                    keep_trying(address, &properties, attempt, &counted, &is_over)
                });
                clients.push(Client {
                    title: format!("{kind} on {address} of node {id}"),
                    rejections,
                    thread,
                });
            }
        }
        Self { clients, is_over }
    }

    /// Waits until each client has been rejected again, or served.
    pub fn await_rejections(&self) {
        let before: Vec<u64> = self.clients.iter().map(|client| client.rejections.load(Relaxed)).collect();
        for (client, before) in self.clients.iter().zip(before) {
            eventually(&format!("{} is rejected", client.title), || {
                (client.rejections.load(Relaxed) > before || client.thread.is_finished()).then_some(())
            });
        }
    }

    pub fn finish(mut self) -> Result<String, String> {
        self.is_over.store(true, Relaxed);
        let mut count = 0;
        for Client { title, rejections, thread } in std::mem::take(&mut self.clients) {
            let outcome = thread.join().unwrap_or(Err("its thread panicked".into()));
            outcome.map_err(|what| format!("{title} was served: {what}"))?;
            count += rejections.load(Relaxed);
        }
        Ok(format!("denied clients rejected {count} times and never served"))
    }
}

impl Drop for DeniedClients {
    fn drop(&mut self) {
        self.is_over.store(true, Relaxed);
    }
}

fn keep_trying(
    address: SocketAddr,
    properties: &str,
    attempt: Attempt,
    rejections: &AtomicU64,
    is_over: &AtomicBool,
) -> Result<(), String> {
    let security = security(properties);
    while !is_over.load(Relaxed) {
        match Connection::connect_with(&address.to_string(), "denied", TIMEOUT, &security) {
            Ok(mut connection) => {
                while let (false, Ok(served)) = (is_over.load(Relaxed), attempt(&mut connection)) {
                    served.map_or(Ok(()), Err)?;
                    rejections.fetch_add(1, Relaxed);
                    sleep(PAUSE);
                }
            }
            Err(error) if error.is_authentication() => {
                rejections.fetch_add(1, Relaxed);
                sleep(BACKOFF);
            }
            Err(_) => sleep(RETRY),
        }
    }
    Ok(())
}

/// Any other error code, such as NOT_LEADER_OR_FOLLOWER, means that the request has passed the authorizer.
fn use_topic(connection: &mut Connection) -> Result<Option<String>, Error> {
    let served = |api: &str, result: Result<(), Error>| match result {
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed.code()) => Ok(None),
        Err(error) if error.code().is_none() => Err(error),
        other => Ok(Some(format!("{api} returned {other:?}"))),
    };
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(0), None, Some(b"denied"), []);
    let produced = connection.produce(TOPIC, 0, &batch.finish(), &ProduceOptions::default()).map(drop);
    if let Some(what) = served("Produce", produced)? {
        return Ok(Some(what));
    }
    let fetched = connection.fetch(TOPIC, 0, Offset(0), &FetchOptions::default()).map(drop);
    if let Some(what) = served("Fetch", fetched)? {
        return Ok(Some(what));
    }
    let count = connection.metadata(None)?.topics.len();
    Ok((count > 0).then(|| format!("Metadata listed {count} topics")))
}

/// Any error counts as a rejection, since the code depends on whether the controller has loaded its ACLs.
fn describe_quorum(connection: &mut Connection) -> Result<Option<String>, Error> {
    let partitions = vec![RequestPartitionData { partition_index: 0 }];
    let topics = vec![RequestTopicData { topic_name: "__cluster_metadata".into(), partitions }];
    let response = connection.call_highest(&DescribeQuorumRequest { topics })?;
    Ok((response.error_code == 0).then(|| format!("{response:?}")))
}
