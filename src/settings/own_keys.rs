//! Every key that Kafka does not have. A key that is missing here is reported as unknown.
//!
//! A key that the broker reads is parsed in `metadata::config::own`, and any other in `from_props`.

use super::{CPUS, LAG_SERIES, OFFLOAD, RUNTIME, SHARDS};
use crate::admin::listener::{ADMIN, METRICS};
use crate::admin::{console_view, java};
use crate::services::balancer::config as balancer;
use console::config as web;
use metadata::config::{own, slow_requests};

pub struct OwnKey {
    pub name: &'static str,
    /// The default and the meaning, for `docs/reference/config.md`.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test generates the page"))]
    pub doc: [&'static str; 2],
}

pub const OWN_KEYS: &[OwnKey] = &[
    OwnKey {
        name: RUNTIME,
        doc: ["`ring` if allowed, else `epoll`", "The I/O backend: `ring`, `epoll` or `glommio`"],
    },
    OwnKey {
        name: OFFLOAD,
        doc: [
            "[Depends on the disks](../sizing.md#disks)",
            "Whether worker threads write all appends, so that a slow disk never blocks a shard",
        ],
    },
    OwnKey { name: SHARDS, doc: ["One per CPU; CPUs - 1 with four or more", "The number of shards"] },
    OwnKey { name: CPUS, doc: ["All that the process may use", "The CPUs to run on, such as `0-3,8`"] },
    OwnKey {
        name: metadata::config::failover::KEY,
        doc: ["`default`", "`fast` replaces a frozen, cut-off or slow node within about a second"],
    },
    OwnKey {
        name: own::WATCHDOG,
        doc: ["`true`", "Whether a stuck shard or log dir gives up its partitions"],
    },
    OwnKey {
        name: metadata::config::unsupported::IGNORED_KEY,
        doc: [
            "None",
            "Dynamic configs with an unsupported class that the node may start without, until they are deleted",
        ],
    },
    OwnKey {
        name: own::SHUTDOWN_TIMEOUT,
        doc: [
            "`300000`; `15000` under Strimzi",
            "How long a stopping broker waits for the controller's approval before it closes its logs",
        ],
    },
    OwnKey {
        name: ADMIN.address,
        doc: [
            "`localhost:9404`",
            "`HOST:PORT` for metrics, health checks and the web console; empty turns them off",
        ],
    },
    OwnKey {
        name: ADMIN.tls,
        doc: ["No TLS", "The listener name whose key store the admin listener serves HTTPS with"],
    },
    OwnKey {
        name: ADMIN.users,
        doc: ["No authentication", "`NAME:PASSWORD,...` for HTTP Basic authentication on the admin listener"],
    },
    OwnKey {
        name: METRICS.address,
        doc: ["None", "`HOST:PORT` for metrics and health checks only, without the web console"],
    },
    OwnKey {
        name: METRICS.tls,
        doc: ["No TLS", "The listener name whose key store the metrics listener serves HTTPS with"],
    },
    OwnKey {
        name: METRICS.users,
        doc: [
            "No authentication",
            "`NAME:PASSWORD,...` for HTTP Basic authentication on the metrics listener",
        ],
    },
    OwnKey {
        name: java::ENABLE,
        doc: [
            "`true`",
            "Whether the [ports that Java options name](java-ports.md) open: JMX, the JMX exporter's, Jolokia's",
        ],
    },
    OwnKey {
        name: java::ALLOW_INSECURE,
        doc: [
            "`false`",
            "Whether those ports may lack a password or TLS that the admin or metrics listener has",
        ],
    },
    OwnKey {
        name: LAG_SERIES,
        doc: ["`2000`", "For how many pairs of group and topic a broker reports the lag; 0 turns it off"],
    },
    OwnKey { name: web::ENABLE, doc: ["`true`", "Whether the admin listener serves the web console"] },
    OwnKey {
        name: web::CHANGES,
        doc: [
            "`false`",
            "Whether the console may change the cluster. Development mode and `cluster start` set it",
        ],
    },
    OwnKey {
        name: web::REMOTE,
        doc: [
            "`false`",
            "Whether the console serves other hosts and proxies, not only `127.0.0.1` and `::1`",
        ],
    },
    OwnKey {
        name: web::HOSTS,
        doc: [
            "None",
            "Host names under which the console is served, beside `localhost`, IP addresses and the node's own",
        ],
    },
    OwnKey {
        name: web::LISTENER,
        doc: [
            "One with SASL, if there is one",
            "The broker listener through which the console reaches the cluster",
        ],
    },
    OwnKey {
        name: console_view::PEERS,
        doc: [
            "None",
            "`ID@URL,...`: the admin or metrics listeners of the nodes whose figures the console shows",
        ],
    },
    OwnKey {
        name: console_view::SECRET,
        doc: ["None", "The secret with which nodes request each other's figures; without it none are served"],
    },
    OwnKey {
        name: console_view::LAG_INTERVAL,
        doc: ["`15000`", "How often a broker records its groups' lag for the console; 0 turns it off"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.url",
        doc: ["None", "The URLs of the schema registry with which the console decodes records"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.basic.auth.user.info",
        doc: ["None", "`USER:PASSWORD` for the registry"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.bearer.auth.token",
        doc: ["None", "A bearer token for the registry"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.bearer.auth.logical.cluster",
        doc: ["None", "The registry's id in Confluent Cloud"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.bearer.auth.identity.pool.id",
        doc: ["None", "The token's identity pool in Confluent Cloud"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.ssl.truststore.location",
        doc: ["The public root CAs", "The registry's CAs, as PEM, PKCS12 or JKS"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.ssl.truststore.password",
        doc: ["None", "The password of that trust store"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.ssl.keystore.location",
        doc: ["None", "A client certificate and key for the registry"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.ssl.keystore.password",
        doc: ["None", "The password of that key store"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.ssl.key.password",
        doc: ["None", "The password of that key"],
    },
    OwnKey {
        name: "corelog.console.schema.registry.ssl.endpoint.identification.algorithm",
        doc: ["`https`", "Empty turns off the check of the registry's host name"],
    },
    OwnKey {
        name: own::TELEMETRY,
        doc: ["`false`", "Whether clients may push their metrics (KIP-714), shown at `/metrics`"],
    },
    OwnKey {
        name: own::SCRUB_RATE,
        doc: [
            "`8388608`",
            "How fast the node checks the CRCs of its closed segments; `0` turns scrubbing off",
        ],
    },
    OwnKey {
        name: own::SCRUB_INTERVAL,
        doc: ["`604800000` (7 days)", "The pause between two scrub passes over a log"],
    },
    OwnKey {
        name: slow_requests::KEY,
        doc: [
            "`100`",
            "From which delay on a request is slow and gets a cause. It can be changed at run time",
        ],
    },
    OwnKey {
        name: balancer::ENABLE,
        doc: ["`false`", "Whether one of the brokers balances the cluster automatically"],
    },
    OwnKey {
        name: balancer::INTERVAL,
        doc: ["`30000`", "How often the balancer checks a cluster that needs no move"],
    },
    OwnKey {
        name: balancer::THROTTLE,
        doc: ["`31457280`", "The rate of the balancer's copies, per broker and direction"],
    },
    OwnKey { name: balancer::MOVES, doc: ["`2`", "How many copies one broker sends or receives at a time"] },
    OwnKey {
        name: balancer::DISK,
        doc: [
            "`80`",
            "A fuller disk gets no replica, and is relieved to 5 points below this; `100` is no limit",
        ],
    },
    OwnKey {
        name: balancer::REPLACE_AFTER,
        doc: [
            "`-1` (never)",
            "How long a broker is down, or a log dir has failed, before its replicas are rebuilt on others",
        ],
    },
    OwnKey {
        name: balancer::LOAD,
        doc: ["`false`", "Whether the balancer levels disk usage and traffic, and not only counts"],
    },
    OwnKey {
        name: balancer::MARGIN,
        doc: ["`20`", "How far above the mean a broker's load must be before replicas move for it"],
    },
    OwnKey {
        name: balancer::WINDOW,
        doc: ["`600000`", "The time over which traffic is averaged; bursts within it do not count"],
    },
    OwnKey { name: own::PRODUCERS, doc: ["`1048576`", "How many producers a partition remembers"] },
    OwnKey {
        name: own::TAIL,
        doc: [
            "8 MiB per shard, up to a 64th of the memory",
            "The node's memory for serving the newest small batches to fetches; `0` turns that off",
        ],
    },
    OwnKey {
        name: tls::CRL_LOCATION,
        doc: [
            "Revocation is not checked",
            "Files with certificate revocation lists; can be set for one listener",
        ],
    },
];
