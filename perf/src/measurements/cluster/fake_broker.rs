//! A fake broker that registers, listens on a port and sends heartbeats to the active controller. It does not
//! fetch metadata.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use client::Connection;
use protocol::Uuid;
use protocol::client::api_versions::ApiVersionsRequest;
use protocol::client::broker_heartbeat::BrokerHeartbeatRequest;
use protocol::client::broker_registration::{BrokerRegistrationRequest, Feature, Listener};

use super::until;
use crate::rig::servers::CLUSTER_ID;
use crate::rig::workload::connect;

/// Sends heartbeats from its own thread until it is dropped.
pub(super) struct FakeBroker {
    stop_on_drop: mpsc::Sender<()>,
    thread: JoinHandle<Broker>,
}

struct Broker {
    /// Stays open, because a controller may probe the port.
    _listener: TcpListener,
    controllers: Vec<SocketAddr>,
    connection: Option<Connection>,
    heartbeat: BrokerHeartbeatRequest,
}

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

impl FakeBroker {
    /// Registers the broker and waits until it is unfenced.
    pub fn start(id: u8, controllers: Vec<SocketAddr>) -> io::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0))?;
        let port = listener.local_addr()?.port();
        let epoch =
            until("a broker is registered", || controllers.iter().find_map(|at| register(*at, id, port)))?;
        let heartbeat = BrokerHeartbeatRequest {
            broker_id: id.into(),
            broker_epoch: epoch,
            current_metadata_offset: epoch,
            ..Default::default()
        };
        let mut broker = Broker { _listener: listener, controllers, connection: None, heartbeat };
        broker.heartbeat()?;
        let (stop_on_drop, ended) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            while ended.recv_timeout(HEARTBEAT_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                (0..=broker.controllers.len()).find_map(|_| broker.try_heartbeat());
            }
            broker
        });
        Ok(Self { stop_on_drop, thread })
    }

    /// Sends heartbeats with `want_fence` until the broker is fenced.
    pub fn fence(self) -> io::Result<()> {
        let mut broker = self.end();
        broker.heartbeat.want_fence = true;
        broker.heartbeat()
    }

    /// Closes the broker's sockets right after a heartbeat.
    pub fn crash(self) -> io::Result<()> {
        self.end().heartbeat()
    }

    fn end(self) -> Broker {
        drop(self.stop_on_drop);
        self.thread.join().expect("heartbeats do not panic")
    }
}

impl Broker {
    fn heartbeat(&mut self) -> io::Result<()> {
        until("a heartbeat is granted", || self.try_heartbeat())
    }

    /// After a failure the next controller is tried.
    fn try_heartbeat(&mut self) -> Option<()> {
        let mut connection = self.connection.take().or_else(|| {
            self.controllers.rotate_left(1);
            connect(self.controllers[0]).ok()
        })?;
        let response = connection.call_highest(&self.heartbeat).ok()?;
        let is_accepted = response.error_code == 0 && response.is_fenced == self.heartbeat.want_fence;
        is_accepted.then(|| self.connection = Some(connection))
    }
}

/// Registers with the controller's own supported features, and returns the broker epoch.
fn register(at: SocketAddr, id: u8, port: u16) -> Option<i64> {
    let mut connection = connect(at).ok()?;
    let software = ApiVersionsRequest {
        client_software_name: "perf".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    let features =
        connection.call(&software, 4).ok()?.supported_features.into_iter().map(|feature| Feature {
            name: feature.name.into_owned().into(),
            min_supported_version: feature.min_version,
            max_supported_version: feature.max_version,
        });
    let request = BrokerRegistrationRequest {
        broker_id: id.into(),
        cluster_id: CLUSTER_ID.into(),
        incarnation_id: Uuid([id; 16]),
        listeners: vec![Listener {
            name: "PLAINTEXT".into(),
            host: "127.0.0.1".into(),
            port,
            security_protocol: 0,
        }],
        features: features.collect(),
        log_dirs: vec![Uuid([id; 16])],
        ..Default::default()
    };
    let response = connection.call_highest(&request).ok()?;
    (response.error_code == 0).then_some(response.broker_epoch)
}
