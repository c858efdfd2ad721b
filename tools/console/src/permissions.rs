//! Which of the node's own figures a user may see. The node knows all topics and groups, so the console
//! checks the ACLs with requests to the cluster as that user.

use crate::access::{Access, lock};
use crate::call::Failure;
use kafka_client::cluster::{Route, checked};
use protocol::ErrorCode;
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A changed ACL takes effect after this time.
const GRANT_AGE_MAX: Duration = Duration::from_secs(10);
/// The bit of `AclOperation.DESCRIBE` in authorized operations (KIP-430).
const DESCRIBE: i32 = 1 << 8;
const ALTER: i32 = 1 << 7;
const DESCRIBE_CONFIGS: i32 = 1 << 10;

/// The permissions of one call.
pub struct Permissions<'a> {
    /// `None` on a controller-only node. It cannot check ACLs, so with an authorizer it names no topic or
    /// client.
    pub(crate) access: Option<&'a mut Access>,
    pub(crate) has_authorizer: bool,
}

/// The topics that a user may describe.
pub struct Topics(Option<Arc<BTreeSet<String>>>);

/// Cached authorization results, with their times.
#[derive(Debug, Default)]
pub(crate) struct Grants {
    /// The authorized operations on the cluster, if they include Describe.
    cluster: Option<(Instant, i32)>,
    topics: Option<(Instant, Arc<BTreeSet<String>>)>,
}

impl Permissions<'_> {
    /// Fails without Describe on the cluster, and when the user's credentials are no longer valid.
    pub fn check_cluster(&mut self) -> Result<(), Failure> {
        self.cluster_operations().map(drop)
    }

    /// Whether the user may see the clients of other principals. As for their quotas, that needs
    /// DescribeConfigs on the cluster. Fails like [`Self::check_cluster`].
    pub fn sees_all_clients(&mut self) -> Result<bool, Failure> {
        Ok(self.cluster_operations()? & DESCRIBE_CONFIGS != 0 || !self.has_authorizer)
    }

    /// Whether no ACL can hide a name from the user, who may change the ACLs. Fails like
    /// [`Self::check_cluster`].
    pub fn sees_all_names(&mut self) -> Result<bool, Failure> {
        Ok(self.cluster_operations()? & ALTER != 0 || !self.has_authorizer)
    }

    /// The user's principal, unless only the broker knows it.
    #[must_use]
    pub fn principal(&self) -> Option<String> {
        self.access.as_ref()?.user.principal.clone()
    }

    /// Empty if there is nothing to check, or no broker to check it.
    fn cluster_operations(&mut self) -> Result<i32, Failure> {
        let access = self.access.as_mut().filter(|access| self.has_authorizer || access.user.name.is_some());
        let Some(access) = access else { return Ok(0) };
        let cached = lock(&access.user.grants).cluster;
        if let Some((_, operations)) = cached.filter(|(at, _)| at.elapsed() < GRANT_AGE_MAX) {
            return Ok(operations);
        }
        let request =
            DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
        let operations = access.cluster().call("describeCluster", Route::Any, |connection| {
            let response = connection.call_highest(&request)?;
            checked(response.error_code, None).map(|()| response.cluster_authorized_operations)
        })?;
        if operations & DESCRIBE == 0 {
            return Err(Failure::denied("The node's figures need the Describe permission on the cluster."));
        }
        lock(&access.user.grants).cluster = Some((Instant::now(), operations));
        Ok(operations)
    }

    pub fn topics(&mut self) -> Result<Topics, Failure> {
        let Some(access) = self.access.as_mut().filter(|_| self.has_authorizer) else {
            return Ok(Topics(self.has_authorizer.then(Arc::default)));
        };
        let cached = lock(&access.user.grants).topics.clone();
        if let Some((_, names)) = cached.filter(|(at, _)| at.elapsed() < GRANT_AGE_MAX) {
            return Ok(Topics(Some(names)));
        }
        let names = Arc::new(access.cluster().topics(None)?.into_iter().map(|topic| topic.name).collect());
        lock(&access.user.grants).topics = Some((Instant::now(), Arc::clone(&names)));
        Ok(Topics(Some(names)))
    }

    /// Whether ACLs may hide a topic from the user.
    #[must_use]
    pub fn has_acls(&self) -> bool {
        self.has_authorizer
    }

    /// The broker that coordinates the group now, if any. Fails without Describe on the group. The broker
    /// creates `__consumer_offsets` if it is missing.
    pub fn coordinator(&mut self, group: &str) -> Result<Option<i32>, Failure> {
        let access =
            self.access.as_mut().ok_or_else(|| Failure::unavailable("A controller has no groups."))?;
        let request = FindCoordinatorRequest { coordinator_keys: vec![group.into()], ..Default::default() };
        Ok(access.cluster().call("findCoordinator", Route::Any, |connection| {
            let response = connection.call_highest(&request)?;
            let found = response.coordinators.first().ok_or(client::Error::Missing("coordinator"))?;
            // A retry would hold a thread that the plots need during an outage.
            if found.error_code == ErrorCode::CoordinatorNotAvailable.code() {
                return Ok(None);
            }
            checked(found.error_code, found.error_message.as_deref()).map(|()| Some(found.node_id))
        })?)
    }
}

impl Topics {
    #[must_use]
    pub fn contains(&self, topic: &str) -> bool {
        self.0.as_ref().is_none_or(|names| names.contains(topic))
    }
}
