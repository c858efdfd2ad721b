//! A pod's settings: the operator's `server.config`, over defaults for Corelog's own keys.

use super::{Pod, fields};
use crate::admin::java::options::{Agent, AgentKind, Options, REMOTE};
use crate::admin::java::passwords::Passwords;
use crate::admin::listener::{ADMIN, METRICS};
use crate::settings::{self, Settings};
use metadata::config::own::SHUTDOWN_TIMEOUT;
use security::secret::Secret;

pub const FILE: &str = "server.config";
const RULES_FILE: &str = "metrics-config.json";
const JMX_PORT: u16 = 9999;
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
    set_java_ports(pod, has_exporter, &mut settings);
    // The pod's `KAFKA_*` variables are not configs, so they get no warning.
    settings.container_notes = Some(Vec::new());
    Ok(settings)
}

/// Adds the Java options that Strimzi's start script makes of `jmxOptions` and `metricsConfig`.
fn set_java_ports(pod: &Pod, has_exporter: bool, settings: &mut Settings) {
    let mut variables = pod.variables.clone();
    if pod.variable("STRIMZI_JMX_ENABLED") == Some("true") {
        let user = pod.variable("STRIMZI_JMX_USERNAME");
        let password = pod.variable("STRIMZI_JMX_PASSWORD").map(Secret::new);
        settings.java.user =
            user.zip(password).map(|(user, password)| Passwords::One { user: user.into(), password });
        let options = format!(
            "-D{REMOTE}.port={JMX_PORT} -D{REMOTE}.ssl=false -D{REMOTE}.authenticate={}",
            user.is_some()
        );
        variables.insert("KAFKA_JMX_OPTS".to_owned(), options);
    }
    settings.java.options = Options::read(&variables, false);
    let rules = pod.config_dir.join(RULES_FILE);
    if let Some(metrics) = settings.metrics.as_ref().filter(|_| has_exporter && rules.exists()) {
        let arguments = format!("{}:{}", metrics.address, rules.display());
        settings
            .java
            .options
            .agents
            .insert(0, Agent { kind: AgentKind::Exporter, jar: String::new(), arguments });
    }
}
