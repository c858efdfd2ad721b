//! How a client inside a broker reaches the cluster: on the inter-broker listener, with the broker's own
//! credentials. Both can change at run time, so a client reads them again whenever it connects.

use client::Security;
use kafka_client::cluster::Cluster;
use kafka_client::failure::Exception;
use metadata::config::Props;
use metadata::image::Image;
use protocol::BrokerId;
use shards::Observer;
use shards::report::{Report, ReportRequest};
use std::sync::{Arc, mpsc};
use std::time::Duration;

const SHARD_TIMEOUT: Duration = Duration::from_secs(10);

pub struct InterBroker {
    pub image: Arc<Image>,
    pub security: Security,
    listener: String,
}

impl InterBroker {
    /// `None` if the shard does not respond.
    pub fn read(observer: &Observer) -> Option<Self> {
        let Report::Brokers(report) = query(observer, 0, ReportRequest::Brokers)? else { return None };
        let tls = observer.listener_tls(&report.listener).map(|tls| tls.context());
        let security = Security::new(tls, report.login);
        Some(Self { image: report.image, security, listener: report.listener })
    }

    /// `None` if the broker is fenced or lacks the listener.
    pub fn address(&self, broker: BrokerId) -> Option<String> {
        let endpoint = self.image.endpoint(broker, &self.listener)?;
        Some(format!("{}:{}", endpoint.host, endpoint.port))
    }

    pub fn admin_client(&self, client_id: &str) -> Result<Cluster, Exception> {
        let servers: Vec<String> = self.image.alive_brokers().filter_map(|it| self.address(it.id)).collect();
        let config = Props::from([("client.id".to_owned(), client_id.to_owned())]);
        let mut cluster = Cluster::new(&servers.join(","), false, config)?;
        cluster.set_security(self.security.clone());
        Ok(cluster)
    }
}

/// Blocks for a shard's report. `None` if the shard does not respond.
pub fn query(observer: &Observer, shard: usize, request: ReportRequest) -> Option<Report> {
    let (sender, receiver) = mpsc::channel();
    observer.request_report(shard, request, move |seen| drop(sender.send(seen.report)));
    receiver.recv_timeout(SHARD_TIMEOUT).ok()
}
