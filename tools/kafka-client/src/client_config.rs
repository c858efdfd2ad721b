//! The one table of client configs: what the tools do with each key of Kafka's admin client, producer and
//! consumer.
//!
//! Keys are checked where they are read, so that a message can name the file and line. Values are checked by
//! the client that uses them.
//!
//! Invariants:
//! - every key is honoured, rejected by name, or named in a warning;
//! - no warning prints a value that may be a secret.

mod values;

use crate::failure::{ErrorKind, Exception};
use crate::warning::{did_you_mean, warn};
use crate::{files, providers};
use Client::{Admin, Consumer, Producer, ShareConsumer};
use Support::{Fixed, Ignored, Rejected, Security, UsedBy};
use metadata::config::{Props, keys, properties};

/// The kind of client that a tool configures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    Admin,
    Producer,
    Consumer,
    ShareConsumer,
    /// `add-controller` reads the new controller's own configs from the same file.
    Controller,
}

#[derive(Clone, Copy)]
enum Support {
    UsedBy(&'static [Client]),
    /// Used by every client whose `security.protocol` needs it.
    Security,
    /// The tools always behave as if the config had this value. Any other value causes a warning.
    Fixed(&'static str),
    /// The config has no effect, and causes a warning with this reason.
    Ignored(&'static str),
    /// Ignoring the key would change the produced records, so only the given value is accepted.
    Rejected {
        unless: &'static str,
        why: &'static str,
    },
}

pub const ALL: &[Client] = &[Admin, Producer, Consumer, ShareConsumer];

/// A name that ends in a dot stands for every key that starts with it.
const TABLE: &[(Support, &[&str])] = &[
    (
        UsedBy(ALL),
        &[
            "bootstrap.servers",
            "client.id",
            "config.providers",
            "config.providers.",
            "request.timeout.ms",
            "retry.backoff.ms",
            "security.protocol",
        ],
    ),
    (UsedBy(&[Admin]), &["default.api.timeout.ms"]),
    (UsedBy(&[Producer, Consumer]), &["metadata.max.age.ms"]),
    (
        UsedBy(&[Producer]),
        &[
            "acks",
            "batch.size",
            "buffer.memory",
            "compression.gzip.level",
            "compression.lz4.level",
            "compression.type",
            "compression.zstd.level",
            "delivery.timeout.ms",
            "enable.idempotence",
            "linger.ms",
            "max.block.ms",
            "max.in.flight.requests.per.connection",
            "max.request.size",
            "partitioner.class",
            "partitioner.ignore.keys",
            "retries",
            "send.buffer.bytes",
            "transaction.timeout.ms",
            "transactional.id",
        ],
    ),
    (
        UsedBy(&[Consumer]),
        &[
            "auto.commit.interval.ms",
            "auto.offset.reset",
            "enable.auto.commit",
            "exclude.internal.topics",
            "group.instance.id",
            "group.protocol",
            "group.remote.assignor",
            "heartbeat.interval.ms",
            "isolation.level",
            "max.partition.fetch.bytes",
            "max.poll.interval.ms",
            "partition.assignment.strategy",
            "session.timeout.ms",
        ],
    ),
    (
        UsedBy(&[Consumer, ShareConsumer]),
        &[
            "allow.auto.create.topics",
            "fetch.max.bytes",
            "fetch.max.wait.ms",
            "fetch.min.bytes",
            "group.id",
            "receive.buffer.bytes",
        ],
    ),
    (UsedBy(&[ShareConsumer]), &["max.poll.records", "share.acquire.mode"]),
    (Fixed("true"), &["check.crcs", "partitioner.adaptive.partitioning.enable"]),
    (Fixed("false"), &["enable.metrics.push", "metadata.cluster.check.enable", "partitioner.rack.aware"]),
    (Fixed("use_all_dns_ips"), &["client.dns.lookup"]),
    (Fixed("0"), &["partitioner.availability.timeout.ms"]),
    (Rejected { unless: "", why: "Java classes cannot be loaded" }, &["interceptor.classes"]),
    (
        Rejected { unless: "false", why: "two-phase commit is not implemented" },
        &["transaction.two.phase.commit.enable"],
    ),
    (
        Ignored("the tools renew a ticket or a token when they connect"),
        &[
            "sasl.kerberos.kinit.cmd",
            "sasl.kerberos.min.time.before.relogin",
            "sasl.kerberos.ticket.",
            "sasl.login.refresh.buffer.seconds",
            "sasl.login.refresh.min.period.seconds",
            "sasl.login.refresh.window.jitter",
        ],
    ),
    (
        Ignored("it has no effect without a JVM"),
        &["security.providers", "ssl.provider", "ssl.secure.random.implementation"],
    ),
    (Ignored("use ssl.enabled.protocols"), &["ssl.protocol"]),
    (
        Security,
        &[
            "sasl.client.callback.handler.class",
            "sasl.jaas.config",
            "sasl.kerberos.service.name",
            "sasl.login.callback.handler.class",
            "sasl.login.class",
            "sasl.login.connect.timeout.ms",
            "sasl.login.read.timeout.ms",
            "sasl.login.refresh.window.factor",
            "sasl.login.retry.backoff.max.ms",
            "sasl.login.retry.backoff.ms",
            "sasl.mechanism",
            "sasl.oauthbearer.",
            "ssl.cipher.suites",
            "ssl.enabled.protocols",
            "ssl.endpoint.identification.algorithm",
            "ssl.engine.factory.class",
            "ssl.key.password",
            "ssl.keymanager.algorithm",
            "ssl.keystore.certificate.chain",
            "ssl.keystore.key",
            "ssl.keystore.location",
            "ssl.keystore.password",
            "ssl.keystore.type",
            "ssl.trustmanager.algorithm",
            "ssl.truststore.certificates",
            "ssl.truststore.location",
            "ssl.truststore.password",
            "ssl.truststore.type",
        ],
    ),
    (Ignored("the tools report no metrics"), &["metric.reporters", "metrics."]),
    (Ignored("the tools send bytes as they are"), &["key.serializer", "value.serializer"]),
    (Ignored("only the formatter deserializes records"), &["key.deserializer", "value.deserializer"]),
    (Ignored("use --bootstrap-controller"), &["bootstrap.controllers"]),
    (Ignored("the tools always fetch from the leader"), &["client.rack"]),
    (
        Ignored("the tools do not implement it"),
        &[
            "bootstrap.resolve.timeout.ms",
            "buffer.memory.allocation.strategy",
            "connections.max.idle.ms",
            "internal.throw.on.fetch.stable.offset.unsupported",
            "metadata.max.idle.ms",
            "metadata.recovery.rebootstrap.trigger.ms",
            "metadata.recovery.strategy",
            "reconnect.backoff.max.ms",
            "reconnect.backoff.ms",
            "retry.backoff.max.ms",
            "share.acknowledgement.mode",
            "socket.connection.setup.timeout.max.ms",
            "socket.connection.setup.timeout.ms",
        ],
    ),
];

/// Reads and checks a `--command-config` file, if one is given.
pub fn load(path: Option<&str>, clients: &[Client]) -> Result<Props, Exception> {
    let Some(path) = path else { return Ok(Props::new()) };
    let entries = files::entries(path)?;
    for entry in &entries {
        check(&format!("{path}, line {}", entry.line), &entry.key, &entry.value, clients)?;
    }
    values::warn_of_invalid(path, &entries, clients);
    Ok(properties::into_props(entries))
}

/// Checks configs that were given on the command line.
pub fn checked(props: Props, clients: &[Client]) -> Result<Props, Exception> {
    props.iter().try_for_each(|(key, value)| check("--command-property", key, value, clients))?;
    Ok(props)
}

/// Replaces the variables of config providers. A second call changes nothing.
pub fn resolve(props: &mut Props) -> Result<(), Exception> {
    providers::resolve(props).map_err(|error| Exception::new(ErrorKind::Config, error.message))?;
    let protocol =
        props.get("security.protocol").map_or("PLAINTEXT".to_owned(), |text| text.trim().to_uppercase());
    // In the file of a controller, which `add-controller` needs, these settings are for its listeners.
    let is_of_node = props.contains_key("process.roles");
    for (prefix, layer) in [("sasl.", "SASL"), ("ssl.", "SSL")] {
        if !protocol.contains(layer)
            && props.extract_if(.., |key, _| key.starts_with(prefix)).count() > 0
            && !is_of_node
        {
            warn(&format!("ignoring the {prefix}* settings, because security.protocol is {protocol}."));
        }
    }
    if props.remove("config.providers").is_some() {
        for (key, _) in props.iter().filter(|(_, value)| value.contains("${")) {
            warn(&format!(
                "no config provider has a value for the variable in {key:?}; using it as written."
            ));
        }
    }
    Ok(())
}

/// Whether any of Kafka's clients has this config.
#[must_use]
pub fn is_key(key: &str) -> bool {
    support_of(key).is_some()
}

fn support_of(key: &str) -> Option<Support> {
    let is_it = |name: &&str| key == *name || (name.ends_with('.') && key.starts_with(name));
    TABLE.iter().find(|(_, names)| names.iter().any(is_it)).map(|(support, _)| *support)
}

/// Rejects a config that cannot be ignored, and warns of one without effect. Messages start with `location`.
pub fn check(location: &str, key: &str, value: &str, clients: &[Client]) -> Result<(), Exception> {
    let is = |expected: &str| value.trim().eq_ignore_ascii_case(expected);
    let why = match support_of(key) {
        _ if clients.contains(&Client::Controller) && keys::is_known(key) => return Ok(()),
        Some(UsedBy(users)) if users.iter().any(|user| clients.contains(user)) => return Ok(()),
        Some(Security) => return Ok(()),
        Some(Fixed(fixed) | Rejected { unless: fixed, .. }) if is(fixed) => return Ok(()),
        // An admin client neither writes nor reads records, and the file may be shared with those that do.
        Some(Rejected { why, .. })
            if [Producer, Consumer, ShareConsumer].iter().any(|it| clients.contains(it)) =>
        {
            return Err(Exception::new(
                ErrorKind::Config,
                format!("{location}: {key} is not supported: {why}"),
            ));
        }
        Some(UsedBy(_) | Rejected { .. }) => "this tool does not use it.".to_owned(),
        Some(Fixed(fixed)) => format!("the tools always behave as with {fixed}."),
        Some(Ignored(why)) => format!("{why}."),
        None => {
            let known = TABLE.iter().flat_map(|(_, names)| names.iter().copied());
            let hint = did_you_mean(key, known);
            // A node also has `corelog.*` keys and those of plugins, and reports its own unknown ones.
            if hint.is_empty() && clients.contains(&Client::Controller) {
                return Ok(());
            }
            // A line of a PEM key or a password that was wrapped without a backslash is read as a key.
            if hint.is_empty() && value.trim_matches(['=', ' ']).is_empty() {
                warn(&format!("{location}: ignoring text that is not a client config and has no value."));
                return Ok(());
            }
            format!("it is not a client config.{hint}")
        }
    };
    warn(&format!("{location}: ignoring {key:?}: {why}"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Cluster;
    use crate::consumer::ConsumerConfig;
    use crate::producer::ProducerConfig;
    use crate::share_consumer::ShareConsumerConfig;
    use crate::stub::TempFile;
    use crate::warning;

    #[test]
    fn a_key_without_effect_is_named_with_its_line_and_without_its_value() {
        let file = TempFile::new(
            "acks=1\nlinger.sm=5\nsasl.kerberos.kinit.cmd=secret\ngroup.id=g\ncheck.crcs=true\n",
        );
        assert_eq!(load(Some(&file.path), &[Producer]).unwrap().len(), 5);
        assert_eq!(
            warning::take().replace(&file.path, "f"),
            "f, line 2: ignoring \"linger.sm\": it is not a client config. Did you mean linger.ms?\n\
             f, line 3: ignoring \"sasl.kerberos.kinit.cmd\": the tools renew a ticket or a token when they connect.\n\
             f, line 4: ignoring \"group.id\": this tool does not use it.\n"
        );
    }

    #[test]
    fn add_controller_warns_only_of_a_misspelt_client_config_in_the_controllers_file() {
        let file = TempFile::new(
            "process.roles=controller\nsuper.users=User:a\nlistener.name.controller.ssl.client.auth=required\n\
             corelog.shards=1\nssl.keystore.type=PEM\nsasl.enabled.mechanisms=PLAIN\nsecurity.protocl=SSL\n",
        );
        resolve(&mut load(Some(&file.path), &[Admin, Client::Controller]).unwrap()).unwrap();
        assert_eq!(
            warning::take().replace(&file.path, "f"),
            "f, line 7: ignoring \"security.protocl\": it is not a client config. Did you mean security.protocol?\n"
        );
    }

    #[test]
    fn interceptors_are_rejected_by_name() {
        let file = TempFile::new("\ninterceptor.classes=org.example.Encrypt\n");
        let rejected = load(Some(&file.path), &[Producer]).unwrap_err();
        assert!(rejected.message().contains("line 2: interceptor.classes is not supported"));
        assert!(load(Some(&file.path), &[Admin]).is_ok());
    }

    /// A client that reads a key either rejects a nonsense value or is changed by it.
    #[test]
    fn every_key_listed_as_used_reaches_its_client() {
        let build = |client: Client, props: Props| {
            let cluster = Cluster::new("127.0.0.1:1", false, props.clone()).err();
            match client {
                Producer => format!("{:?} {cluster:?}", ProducerConfig::new(&props)),
                Consumer => format!("{:?} {cluster:?}", ConsumerConfig::new(&props)),
                ShareConsumer => format!("{:?} {cluster:?}", ShareConsumerConfig::new(&props)),
                _ => format!("{cluster:?}"),
            }
        };
        for (support, names) in TABLE {
            let UsedBy(clients) = support else { continue };
            let is_free_text =
                |key: &str| ["bootstrap.", "client.id", "config."].iter().any(|s| key.starts_with(s));
            for key in names.iter().filter(|key| !is_free_text(key)) {
                let codec = key.strip_suffix(".level").and_then(|rest| rest.strip_prefix("compression."));
                let base = Props::from([("compression.type".to_owned(), codec.unwrap_or("none").to_owned())]);
                let mut props = base.clone();
                props.insert((*key).to_owned(), "nonsense".to_owned());
                for client in *clients {
                    assert_ne!(build(*client, props.clone()), build(*client, base.clone()), "{key}");
                }
            }
        }
    }
}
