//! Every key that Kafka does not have. A key that is missing here is reported as unknown.
//!
//! A key that the broker reads is parsed in `metadata::config::own`, and any other in `from_props` or by
//! the `Config` of the module that it is for.

use super::{CPUS, LAG_SERIES, OFFLOAD, RUNTIME, SHARDS};
use crate::admin::listener::{ADMIN, METRICS};
use crate::admin::{console_view, java};
use crate::services::balancer::config as balancer;
use console::config as web;
use metadata::config::{own, slow_requests};

pub fn is_own_key(key: &str) -> bool {
    OWN_KEYS.iter().any(|(name, ..)| *name == key)
}

/// The name, and for `docs/reference/config.md` the default and the meaning.
#[rustfmt::skip]
pub const OWN_KEYS: &[(&str, &str, &str)] = &[
    (RUNTIME, "`ring` if allowed, else `epoll`", "The I/O backend: `ring`, `epoll` or `glommio`"),
    (OFFLOAD, "[Depends on the disks](../deploy/sizing.md#disks)", "Whether worker threads write all appends, so that a slow disk never blocks a shard"),
    (own::DISK_GATE, "`true`", "Whether [a gate](../deploy/sizing.md#background-work) keeps each disk's queue short. With `false`, background work is unpaced and the kernel writes back, as on Kafka"),
    (SHARDS, "Physical cores - 1, up to 16; on a small host one per CPU, up to 3", "The number of shards"),
    (CPUS, "All that the process may use", "The CPUs to run on, such as `0-3,8`"),
    (metadata::config::failover::KEY, "`default`", "`fast` replaces a frozen, cut-off or slow node within about a second"),
    (own::WATCHDOG, "`true`", "Whether a stuck shard or log dir gives up its partitions"),
    (metadata::config::unsupported::IGNORED_KEY, "None", "Dynamic configs with an unsupported class that the node may start without, until they are deleted"),
    (own::SHUTDOWN_TIMEOUT, "`300000`; `15000` under Strimzi", "How long a stopping broker waits for the controller's approval before it closes its logs"),
    (ADMIN.address, "`localhost:9404`", "`HOST:PORT` for metrics, health checks and the web console; empty turns them off"),
    (ADMIN.tls, "No TLS", "The listener name whose key store the admin listener serves HTTPS with"),
    (ADMIN.users, "No authentication", "`NAME:PASSWORD,...` for HTTP Basic authentication on the admin listener"),
    (METRICS.address, "None", "`HOST:PORT` for metrics and health checks only, without the web console"),
    (METRICS.tls, "No TLS", "The listener name whose key store the metrics listener serves HTTPS with"),
    (METRICS.users, "No authentication", "`NAME:PASSWORD,...` for HTTP Basic authentication on the metrics listener"),
    (java::ENABLE, "`true`", "Whether the [ports that Java options name](java-ports.md) open: JMX, the JMX exporter's, Jolokia's"),
    (java::ALLOW_INSECURE, "`false`", "Whether those ports may lack a password or TLS that the admin or metrics listener has"),
    (LAG_SERIES, "`2000`", "For how many pairs of group and topic a broker reports the lag; 0 turns it off"),
    (web::ENABLE, "`true`", "Whether the admin listener serves the web console. Without a sign-in, it serves records only if this key, `changes` or `remote` is set to `true`"),
    (web::CHANGES, "`false`", "Whether the console may change the cluster. Development mode and `cluster start` set it"),
    (web::REMOTE, "`false`", "Whether the console serves other hosts and proxies, not only `127.0.0.1` and `::1`"),
    (web::HOSTS, "None", "Host names under which the console is served, beside `localhost`, IP addresses and the node's own"),
    (web::LISTENER, "One with SASL, if there is one", "The broker listener through which the console reaches the cluster"),
    (console_view::PEERS, "None", "`ID@URL,...`: the admin or metrics listeners of the nodes whose figures the console shows. Other brokers find a new one by its own entry"),
    (console_view::SECRET, "None", "The secret with which nodes request each other's figures; without it none are served"),
    (console_view::LAG_INTERVAL, "`15000`", "How often a broker records its groups' lag for the console; 0 turns it off"),
    ("corelog.console.schema.registry.url", "None", "The URLs of the schema registry with which the console decodes records"),
    ("corelog.console.schema.registry.basic.auth.user.info", "None", "`USER:PASSWORD` for the registry"),
    ("corelog.console.schema.registry.bearer.auth.token", "None", "A bearer token for the registry"),
    ("corelog.console.schema.registry.bearer.auth.logical.cluster", "None", "The registry's id in Confluent Cloud"),
    ("corelog.console.schema.registry.bearer.auth.identity.pool.id", "None", "The token's identity pool in Confluent Cloud"),
    ("corelog.console.schema.registry.ssl.truststore.location", "The public root CAs", "The registry's CAs, as PEM, PKCS12 or JKS"),
    ("corelog.console.schema.registry.ssl.truststore.password", "None", "The password of that trust store"),
    ("corelog.console.schema.registry.ssl.keystore.location", "None", "A client certificate and key for the registry"),
    ("corelog.console.schema.registry.ssl.keystore.password", "None", "The password of that key store"),
    ("corelog.console.schema.registry.ssl.key.password", "None", "The password of that key"),
    ("corelog.console.schema.registry.ssl.endpoint.identification.algorithm", "`https`", "Empty turns off the check of the registry's host name"),
    (own::TELEMETRY, "`false`", "Whether clients may push their metrics (KIP-714), shown at `/metrics`"),
    (own::SCRUB_RATE, "`8388608`", "How fast the node checks the CRCs of its closed segments; `0` turns scrubbing off"),
    (own::SCRUB_INTERVAL, "`604800000` (7 days)", "The pause between two scrub passes over a log"),
    (slow_requests::KEY, "`100`", "From which delay on a request is slow and gets a cause. It can be changed at run time"),
    (balancer::ENABLE, "`false`", "Whether one of the brokers balances the cluster automatically"),
    (balancer::INTERVAL, "`30000`", "How often the balancer checks a cluster that needs no move"),
    (balancer::THROTTLE, "`31457280`", "The rate of the balancer's copies, per broker and direction"),
    (balancer::MOVES, "`2`", "How many copies one broker sends or receives at a time"),
    (balancer::DISK, "`80`", "A fuller disk gets no replica, and is relieved to 5 points below this; `100` is no limit"),
    (balancer::REPLACE_AFTER, "`-1` (never)", "How long a broker is down, or a log dir has failed, before its replicas are rebuilt on others"),
    (balancer::LOAD, "`false`", "Whether the balancer levels disk usage and traffic, and not only counts"),
    (balancer::MARGIN, "`20`", "How far above the mean a broker's load must be before replicas move for it"),
    (balancer::WINDOW, "`600000`", "The time over which traffic is averaged; bursts within it do not count"),
    (own::PRODUCERS, "`1048576`", "How many producers a partition remembers"),
    (own::PIPELINING, "`true`", "Whether a leader sends new records to a Corelog follower without waiting for its next fetch; `false` on either broker turns that off"),
    (own::TAIL, "8 MiB per shard, up to a 64th of the memory", "The node's memory for serving the newest small batches to fetches; `0` turns that off"),
    (tls::CRL_LOCATION, "Revocation is not checked", "Files with certificate revocation lists; can be set for one listener"),
];
