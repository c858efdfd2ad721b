//! The quorum's configuration and fixed limits.
//!
//! The `metadata` crate parses `server.properties`. This module holds the typed values and their defaults.

use protocol::{BrokerId, Uuid};

use crate::types::{Endpoint, Endpoints, ReplicaKey, Voter, VoterSet};

/// The maximum batch size, which also limits an atomic metadata change.
pub const BATCH_BYTES_MAX: usize = 8 << 20;
/// Caps the wait time of a Fetch. Followers never request more, and a client that does may disconnect long
/// before the wait ends.
pub const FETCH_WAIT_MS_MAX: i32 = 500;
/// The wait time of a Fetch with [`RaftConfig::leader_silence_ms`].
pub const FAST_FETCH_WAIT_MS: i32 = 100;
/// The time that an observer allows for an election before it looks for a silent leader's successor.
/// The second voter may have noticed the silence one wait time later, and then needs 50 ms to win.
pub const ELECTION_ALLOWANCE_MS: i64 =
    FAST_FETCH_WAIT_MS as i64 + SUCCESSION_STEP_MS + FAST_SUCCESSION_STEP_MS + 50;
/// The maximum size of a VotersRecord. Every DescribeQuorum response and every snapshot repeats its content.
pub const VOTERS_BYTES_MAX: usize = 64 << 10;
/// The check-quorum timeout as a percentage of the fetch timeout. The leader resigns if no majority fetches
/// within it.
pub const CHECK_QUORUM_PERCENT: i64 = 150;
/// DescribeQuorum omits an observer that has not fetched for this long.
pub const OBSERVER_SESSION_MS: i64 = 300_000;
/// The maximum number of delayed fetches. Further fetches complete immediately.
pub const DELAYED_FETCHES_MAX: usize = 4096;
/// The maximum number of tracked observers. The leader evicts the one with the oldest fetch.
pub const OBSERVERS_MAX: usize = 4096;
/// The interval at which a follower retries a change to its own entry in the voter set.
pub const UPDATE_VOTER_PERIOD_MS: i64 = 3000;
/// The largest epoch increase that one request may cause, so that it cannot exhaust the epochs. A voter that
/// lags further learns the epoch from the responses to its own requests.
pub const EPOCH_STEP_MAX: i32 = 1000;
/// Followers that have lost the leader stagger their elections by this interval to avoid a split vote.
pub const SUCCESSION_STEP_MS: i64 = 75;
/// That interval with [`RaftConfig::leader_silence_ms`]. Each follower counts the silence from its own Fetch,
/// so they notice it up to one wait time apart. The rest is for the first one's election.
pub const FAST_SUCCESSION_STEP_MS: i64 = FAST_FETCH_WAIT_MS as i64 + 25;

/// The settings of one node's quorum log. Times are in milliseconds.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// `node.id`.
    pub node_id: BrokerId,
    /// `directory.id` of the metadata log directory.
    pub directory_id: Uuid,
    /// `cluster.id`. Requests with a different cluster id are rejected.
    pub cluster_id: String,
    /// Whether the node has the `controller` role. A controller syncs its log before each Fetch, because it
    /// may become a voter at any time.
    pub controller: bool,
    /// The first of `controller.listener.names`, which carries the quorum's traffic.
    pub listener: String,
    /// This controller's advertised endpoints.
    pub endpoints: Endpoints,
    /// `controller.quorum.voters`; empty with a dynamic quorum.
    pub static_voters: VoterSet,
    /// `controller.quorum.bootstrap.servers`; the known voters are tried beside them.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// `controller.quorum.auto.join.enable`.
    pub auto_join: bool,
    /// `controller.quorum.election.timeout.ms`.
    pub election_timeout_ms: i64,
    /// `controller.quorum.election.backoff.max.ms`.
    pub election_backoff_ms_max: i64,
    /// `controller.quorum.fetch.timeout.ms`.
    pub fetch_timeout_ms: i64,
    /// The leader counts as lost when it leaves a Fetch without a response for this long. Unlike a short
    /// fetch timeout, this excludes the follower's own syncs and demands no faster fetches of other voters.
    pub leader_silence_ms: Option<i64>,
    /// `controller.quorum.request.timeout.ms`.
    pub request_timeout_ms: i64,
    /// `controller.quorum.retry.backoff.ms`.
    pub retry_backoff_ms: i64,
    /// `controller.quorum.fetch.max.bytes`.
    pub fetch_bytes_max: i32,
    /// `controller.quorum.fetch.snapshot.max.bytes`.
    pub fetch_snapshot_bytes_max: i32,
    /// `internal.metadata.max.batch.size.in.bytes`. It also limits a proposal, which is written as one batch.
    pub batch_bytes_max: usize,
    /// Lowest `kraft.version` this node can run.
    pub kraft_version_min: i16,
    /// Highest `kraft.version` this node can run.
    pub kraft_version_max: i16,
}

impl RaftConfig {
    /// Returns Kafka's defaults for a controller.
    #[must_use]
    pub fn controller(node_id: BrokerId, directory_id: Uuid, cluster_id: &str) -> Self {
        Self {
            node_id,
            directory_id,
            cluster_id: cluster_id.to_owned(),
            controller: true,
            listener: "CONTROLLER".to_owned(),
            endpoints: Endpoints::EMPTY,
            static_voters: VoterSet::EMPTY,
            bootstrap_servers: Vec::new(),
            auto_join: false,
            election_timeout_ms: 1000,
            election_backoff_ms_max: 1000,
            fetch_timeout_ms: 2000,
            leader_silence_ms: None,
            request_timeout_ms: 2000,
            retry_backoff_ms: 20,
            fetch_bytes_max: 1 << 20,
            fetch_snapshot_bytes_max: 1 << 20,
            batch_bytes_max: BATCH_BYTES_MAX,
            kraft_version_min: 0,
            kraft_version_max: 1,
        }
    }

    /// Sets this node's endpoint on the controller listener.
    #[must_use]
    pub fn listening_on(mut self, host: &str, port: u16) -> Self {
        self.endpoints =
            Endpoints::new(vec![Endpoint { name: self.listener.clone(), host: host.to_owned(), port }]);
        self
    }

    /// Sets `controller.quorum.voters` (id, host, port).
    #[must_use]
    pub fn with_static_voters(mut self, voters: &[(i32, &str, u16)]) -> Self {
        let voter = |&(id, host, port): &(i32, &str, u16)| Voter {
            key: ReplicaKey::of(BrokerId(id)),
            endpoints: Endpoints::new(vec![Endpoint {
                name: self.listener.clone(),
                host: host.to_owned(),
                port,
            }]),
            kraft_version_min: 0,
            kraft_version_max: 0,
        };
        self.static_voters = VoterSet::new(voters.iter().map(voter).collect());
        self
    }

    /// Whether `controller.quorum.bootstrap.servers` lists any other node.
    #[must_use]
    pub fn has_other_bootstrap_servers(&self) -> bool {
        let is_own = |(host, port): &(String, u16)| {
            let is_here = matches!(host.as_str(), "localhost" | "127.0.0.1");
            self.endpoints.list().iter().any(|own| own.port == *port && (is_here || own.host == *host))
        };
        !self.bootstrap_servers.iter().all(is_own)
    }

    #[must_use]
    pub fn key(&self) -> ReplicaKey {
        ReplicaKey { id: self.node_id, directory: self.directory_id }
    }

    /// Returns this node's entry for a voter set.
    #[must_use]
    pub fn as_voter(&self) -> Voter {
        Voter {
            key: self.key(),
            endpoints: self.endpoints.clone(),
            kraft_version_min: self.kraft_version_min,
            kraft_version_max: self.kraft_version_max,
        }
    }
}
