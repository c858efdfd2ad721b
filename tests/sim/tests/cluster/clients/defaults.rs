//! An admin client that changes broker defaults under tiered topics, for the cluster or for one broker.
//!
//! None of these config changes asks for records to be deleted, so the audit allows no data loss. The cluster
//! may reject any of them.

use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use sim::queue::MS;

use super::Client;
use crate::plan::{below_any, pick};

const DEFAULTS: [(&str, &str); 6] = [
    ("log.cleanup.policy", "compact,delete"),
    ("log.cleanup.policy", "compact"),
    ("log.cleanup.policy", ""),
    ("log.local.retention.ms", "1"),
    ("log.retention.ms", "-1"),
    ("log.roll.ms", "500"),
];

impl Client {
    pub(super) async fn change_defaults(&mut self) {
        while self.goes_on() {
            let default = pick(&mut self.rng, &DEFAULTS);
            let for_ms = below_any(&mut self.rng, &[100, 5_000]);
            let broker = self.rng.one_in(3).then(|| self.any_broker());
            self.hold_default(broker, default, for_ms).await;
            self.pause(300).await;
        }
    }

    /// `None` stands for the whole cluster.
    pub async fn change_each_default(mut self, broker: Option<i32>) {
        for default in DEFAULTS {
            self.hold_default(broker, default, 2_000).await;
        }
    }

    async fn hold_default(&mut self, broker: Option<i32>, (name, value): (&str, &str), for_ms: u64) {
        if self.alter_default(broker, name, Some(value)).await {
            self.mark("a broker default changes");
        }
        self.sleep_until(self.now() + for_ms * MS).await;
        while !self.alter_default(broker, name, None).await {
            self.back_off().await;
        }
    }

    async fn alter_default(&mut self, broker: Option<i32>, name: &str, value: Option<&str>) -> bool {
        let config_operation = i8::from(value.is_none());
        let configs =
            vec![AlterableConfig { name: name.into(), config_operation, value: value.map(Into::into) }];
        let resource_name = broker.map_or_default(|id| id.to_string()).into();
        let resources = vec![AlterConfigsResource { resource_type: 4, resource_name, configs }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let to = broker.unwrap_or_else(|| self.any_broker());
        self.request(to, 1, &request, |_, response| response.responses[0].error_code).await == Some(0)
    }
}
