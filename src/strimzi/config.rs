//! A pod's settings: the operator's `server.config`, over defaults for Corelog's own keys.

use super::{Pod, fields};
use crate::admin::listener::{ADMIN, METRICS};
use crate::settings::{self, SHUTDOWN_TIMEOUT, Settings};

pub const FILE: &str = "server.config";
const DEFAULTS: [(&str, &str); 2] = [
    // Port 9404 belongs to the pod's metrics, and a user's listener may have any other from 9092 up.
    (ADMIN.address, "localhost:8081"),
    // The other half of the pod's 30 seconds is for closing the logs.
    (SHUTDOWN_TIMEOUT, "15000"),
];
const JMX_EXPORTER: (&str, &str) = (METRICS.address, "0.0.0.0:9404");

/// Fails, with the field of the Kafka resource, unless a node can start on the settings.
pub fn load(pod: &Pod) -> Result<Settings, String> {
    let mut props = pod.properties(FILE)?;
    let has_exporter = pod.variable("KAFKA_JMX_EXPORTER_ENABLED") == Some("true");
    for (key, value) in DEFAULTS.into_iter().chain(has_exporter.then_some(JMX_EXPORTER)) {
        props.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }
    let file = pod.config_dir.join(FILE);
    let mut settings = settings::from_props(props.clone(), &[], Some(&file.to_string_lossy()))
        .map_err(|error| fields::explain(&error.to_string(), &props))?;
    settings.check_supported().map_err(|why| fields::explain(&why, &props))?;
    fields::check_plugins(pod, settings.config.originals())?;
    // The operator's network policy opens the metrics port to everyone.
    if let Some(metrics) = &mut settings.metrics {
        metrics.has_jolokia = false;
    }
    // The pod's `KAFKA_*` variables are not configs, so they get no warning.
    settings.container_notes = Some(Vec::new());
    Ok(settings)
}
