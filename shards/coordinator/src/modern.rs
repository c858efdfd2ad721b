//! The common parts of consumer, share and streams groups (Kafka's *modern* groups): heartbeating members, a
//! group epoch, and a target assignment that the coordinator computes.
//!
//! Assignment and reconciliation are left to each group type.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::{ErrorCode, Mono, Timestamp};

use crate::groups::{Group, Groups};
use crate::messages::WriteId;
use crate::record::Record;
use crate::timers::Timers;

/// The initial group epoch and assignment epoch, used until a record sets them.
pub const EPOCH_FIRST: i32 = 1;
/// The member epoch of a heartbeat that joins.
pub const JOIN: i32 = 0;
/// The member epoch of a heartbeat that leaves for good.
pub const LEAVE: i32 = -1;
/// The epoch of a static member that has left and will come back.
pub const AWAY: i32 = -2;

/// The error code of a rejected request, with Kafka's error message if Kafka sends one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rejection {
    pub error: ErrorCode,
    pub message: Option<String>,
}

/// The timers of a group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Due {
    /// A member has sent no heartbeat.
    Session(String),
    /// A member has not completed its revocation.
    Revocation(String),
    /// A classic member must rejoin.
    Join(String),
    /// A classic member has joined and has to fetch its assignment.
    Sync(String),
    /// The end of `streams.initial.rebalance.delay.ms`.
    FirstAssignment,
}

/// A target assignment that is computed in a job.
#[derive(Clone, Copy, Debug)]
pub struct Assigning {
    pub job: u64,
    /// The newest write when the job started; `None` once that write is rolled back, which invalidates the
    /// job's result.
    pub depends_on: Option<WriteId>,
}

/// The members of a group, by their three records: metadata `A`, current assignment `C` and target `T`.
///
/// A compacted log may hold any of the three without the others. Only an id with metadata is a member.
#[derive(Clone, Debug)]
pub struct Roster<A, C, T> {
    pub(crate) infos: BTreeMap<String, Arc<A>>,
    pub(crate) currents: BTreeMap<String, Arc<C>>,
    pub(crate) targets: BTreeMap<String, Arc<T>>,
    /// The epoch of the target assignment, and when it was computed in milliseconds since 1970. Timestamp 0
    /// exempts the next assignment from the assignment interval.
    pub(crate) assignment: Option<(i32, i64)>,
    /// From instance ids to member ids.
    static_members: BTreeMap<String, String>,

    pub timers: Timers<Due>,
    /// The version of the topic metadata against which the group's metadata hash was last checked.
    pub seen_topics: Option<u64>,
    pub assigning: Option<Assigning>,
    /// When the group was last empty or stable, while it rebalances.
    pub rebalance_began: Option<Mono>,
}

/// A count per name. A name whose count is zero has no entry.
#[derive(Clone, Default, Debug)]
pub struct Counts(pub BTreeMap<String, u32>);

/// A share or a streams group: it exists exactly as long as it has a record.
pub trait Recorded: Clone + Default {
    fn of(group: &Group) -> Option<&Self>;
    fn of_mut(group: &mut Group) -> Option<&mut Self>;
    fn into_group(self) -> Group;
    /// Applies a record, and returns the previous one under its key.
    fn apply(&mut self, record: Record) -> Record;
    /// Whether all of the group's records have been deleted.
    fn is_gone(&self) -> bool;
}

impl Rejection {
    pub(crate) fn new(error: ErrorCode, message: String) -> Self {
        Self { error, message: Some(message) }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidRequest, message.into())
    }

    /// `kind` is the group type that the request is for.
    pub(crate) fn no_group(kind: &str, name: &str, is_of_other_type: bool) -> Self {
        let why = if is_of_other_type { format!("is not a {kind} group") } else { "not found".to_owned() };
        Self::new(ErrorCode::GroupIdNotFound, format!("Group {name} {why}."))
    }

    /// GROUP_ID_NOT_FOUND for the heartbeat of a member that has joined before, which Kafka words
    /// differently.
    pub(crate) fn group_lost(kind: &str, name: &str, is_of_other_type: bool) -> Self {
        if is_of_other_type {
            return Self::no_group(kind, name, true);
        }
        let (first, rest) = kind.split_at(1);
        let message = format!("{}{rest} group {name} not found.", first.to_ascii_uppercase());
        Self::new(ErrorCode::GroupIdNotFound, message)
    }

    pub(crate) fn unknown_member(group: &str, member: &str) -> Self {
        Self::new(ErrorCode::UnknownMemberId, format!("Member {member} is not a member of group {group}."))
    }

    pub(crate) fn unreleased_instance(instance: &str, id: &str, owner: &str) -> Self {
        let message = format!(
            "Static member {id} with instance id {instance} cannot join the group because the instance id is owned by {owner} \
             member."
        );
        Self::new(ErrorCode::UnreleasedInstanceId, message)
    }

    pub(crate) fn other_instance(instance: &str, id: &str) -> Self {
        Self::invalid(format!(
            "Member {id} is already in the group, and cannot take the instance id {instance}."
        ))
    }

    /// FENCED_MEMBER_EPOCH with Kafka's message. `detail` is inserted into the message after the two epochs.
    pub(crate) fn fenced_epoch(kind: &str, epoch: i32, known: i32, detail: &str) -> Self {
        let wrong = if epoch > known { "greater" } else { "smaller" };
        let message = format!(
            "The {kind} group member has a {wrong} member epoch ({epoch}) than the one known by the group coordinator \
             ({known}){detail}. The member must abandon all its partitions and rejoin."
        );
        Self::new(ErrorCode::FencedMemberEpoch, message)
    }

    /// The reason to log, if the member is fenced.
    pub(crate) fn fencing(&self) -> Option<&str> {
        let is_fenced = matches!(self.error, ErrorCode::FencedMemberEpoch | ErrorCode::FencedInstanceId);
        self.message.as_deref().filter(|_| is_fenced)
    }
}

impl<A, C, T> Default for Roster<A, C, T> {
    fn default() -> Self {
        Self {
            infos: BTreeMap::new(),
            currents: BTreeMap::new(),
            targets: BTreeMap::new(),
            assignment: None,
            static_members: BTreeMap::new(),
            timers: Timers::default(),
            seen_topics: None,
            assigning: None,
            rebalance_began: None,
        }
    }
}

impl<A, C, T> Roster<A, C, T> {
    #[must_use]
    pub fn assignment_epoch(&self) -> i32 {
        self.assignment.map_or(EPOCH_FIRST, |(epoch, _)| epoch)
    }

    /// Whether the newest target is older than the group's assignment interval.
    #[must_use]
    pub fn may_assign(&self, interval_ms: i32, now: Timestamp) -> bool {
        let made = self.assignment.map_or(0, |(_, timestamp)| timestamp);
        // A timestamp in the future means that the clock was set back.
        made == 0 || !(made..made.saturating_add(i64::from(interval_ms))).contains(&now.0)
    }

    /// Every id that has a record, including orphaned records of former members.
    #[must_use]
    pub fn ids(&self) -> BTreeSet<String> {
        self.infos.keys().chain(self.currents.keys()).chain(self.targets.keys()).cloned().collect()
    }

    /// Whether the id has any record.
    #[must_use]
    pub fn knows(&self, id: &str) -> bool {
        self.infos.contains_key(id) || self.currents.contains_key(id) || self.targets.contains_key(id)
    }

    #[must_use]
    pub fn members(&self) -> &BTreeMap<String, Arc<A>> {
        &self.infos
    }

    #[must_use]
    pub fn member(&self, id: &str) -> Option<&Arc<A>> {
        self.infos.get(id)
    }

    #[must_use]
    pub fn target(&self, id: &str) -> Option<&Arc<T>> {
        self.targets.get(id)
    }

    /// The member with that instance id.
    #[must_use]
    pub fn static_member(&self, instance: &str) -> Option<&str> {
        self.static_members.get(instance).map(String::as_str)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.infos.is_empty()
    }

    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.timers.deadline()
    }

    pub(crate) fn has_records(&self) -> bool {
        self.assignment.is_some()
            || !(self.infos.is_empty() && self.currents.is_empty() && self.targets.is_empty())
    }

    /// Notes that a member's instance id has changed.
    pub(crate) fn index_instance(&mut self, id: &str, before: Option<&str>, after: Option<&str>) {
        if let Some(instance) = before.filter(|instance| self.static_member(instance) == Some(id)) {
            self.static_members.remove(instance);
        }
        if let Some(instance) = after {
            self.static_members.insert(instance.to_owned(), id.to_owned());
        }
    }

    /// Checks that this member id is the current owner of the `group.instance.id`.
    pub(crate) fn check_instance(&self, instance: &str, id: &str) -> Result<(), Rejection> {
        match self.static_member(instance) {
            None => {
                Err(Rejection::new(ErrorCode::UnknownMemberId, format!("Instance id {instance} is unknown.")))
            }
            Some(owner) if owner != id => Err(Rejection::new(
                ErrorCode::FencedInstanceId,
                format!("Static member {id} with instance id {instance} was fenced by member {owner}."),
            )),
            Some(_) => Ok(()),
        }
    }

    /// The owner of the instance id with which `id` joins. A member never gets another instance id, so this
    /// is `id` itself if that is a member.
    pub(crate) fn predecessor(&self, instance: &str, id: &str) -> Result<Option<&str>, Rejection> {
        let owner = self.static_member(instance);
        if owner != Some(id) && self.member(id).is_some() {
            return Err(Rejection::other_instance(instance, id));
        }
        Ok(owner)
    }

    /// Whether the member id or the instance id belongs to a member.
    pub(crate) fn has_either(&self, id: &str, instance: Option<&str>) -> bool {
        self.member(id).is_some() || instance.is_some_and(|instance| self.static_member(instance).is_some())
    }

    /// The member that receives the target assignment that a job has computed for `id`: `id` itself, or the
    /// static member that has replaced it meanwhile.
    pub(crate) fn successor(&self, id: String, instance: Option<&str>) -> Option<String> {
        if self.member(&id).is_some() { Some(id) } else { self.static_member(instance?).map(str::to_owned) }
    }

    /// Marks an assignment job as finished. Returns whether its result is still valid as the target
    /// assignment for `epoch`.
    pub(crate) fn finish_job(&mut self, job: u64, epoch: i32) -> bool {
        // The job may belong to a deleted group with the same group id.
        let assigning = self.assigning.take_if(|assigning| assigning.job == job);
        // The job's group epoch may have been rolled back. A group that became empty meanwhile already has a
        // newer target assignment.
        assigning.is_some_and(|assigning| assigning.depends_on.is_some()) && self.assignment_epoch() < epoch
    }

    /// Drops the in-memory state that depended on the writes from this one on.
    pub(crate) fn roll_back(&mut self, from: WriteId) {
        // An epoch bump caused by a topic change may have been rolled back, so the metadata hash must be
        // checked again.
        self.seen_topics = None;
        // Invalidates a running assignment job: its group epoch may be reused after the rollback, with
        // different members.
        if let Some(assigning) = &mut self.assigning {
            assigning.depends_on.take_if(|write| *write >= from);
        }
    }

    /// Starts the timers that are missing after a load or a rollback. `revocation_ms` gives the rebalance
    /// timeout of a member that is revoking.
    pub(crate) fn resume(
        &mut self,
        now: Mono,
        session_timeout_ms: impl Fn(Option<&A>) -> i32,
        revocation_ms: impl Fn(&A, &C) -> Option<i32>,
    ) {
        for id in self.ids() {
            let member = self.infos.get(&id).zip(self.currents.get(&id));
            let session_timeout_ms = session_timeout_ms(self.infos.get(&id).map(|info| &**info));
            let revocation_ms = member.and_then(|(info, current)| revocation_ms(info, current));
            for (due, timeout_ms) in
                [(Due::Session(id.clone()), Some(session_timeout_ms)), (Due::Revocation(id), revocation_ms)]
            {
                if let Some(timeout_ms) = timeout_ms.filter(|_| self.timers.get(&due).is_none()) {
                    self.timers.set(due, now.after_ms(i64::from(timeout_ms)));
                }
            }
        }
    }

    pub(crate) fn cancel_timers(&mut self, id: &str) {
        for due in [Due::Session, Due::Revocation, Due::Join, Due::Sync] {
            self.timers.cancel(&due(id.to_owned()));
        }
    }
}

impl Counts {
    pub fn add(&mut self, name: &str) {
        match self.0.get_mut(name) {
            Some(count) => *count += 1,
            None => _ = self.0.insert(name.to_owned(), 1),
        }
    }

    pub fn remove(&mut self, name: &str) {
        match self.0.get_mut(name) {
            Some(1) => _ = self.0.remove(name),
            Some(count) => *count -= 1,
            None => {}
        }
    }

    pub fn get(&self, name: &str) -> u32 {
        self.0.get(name).copied().unwrap_or(0)
    }
}

impl Groups {
    pub(crate) fn find<G: Recorded>(&self, name: &str) -> Option<&G> {
        G::of(self.group(name)?)
    }

    /// Mutable access to a group, only for state that is not stored in records.
    pub(crate) fn find_mut<G: Recorded>(&mut self, name: &str) -> Option<&mut G> {
        G::of_mut(self.group_mut(name)?)
    }

    /// A group that an earlier step of the same request has found or created.
    pub(crate) fn known<G: Recorded>(&self, name: &str) -> &G {
        self.find(name).expect("an earlier step has found or created the group")
    }

    pub(crate) fn known_mut<G: Recorded>(&mut self, name: &str) -> &mut G {
        self.find_mut(name).expect("an earlier step has found or created the group")
    }

    /// Registers the job that is about to compute a group's target.
    pub(crate) fn next_assigning(&mut self) -> Assigning {
        Assigning { job: self.deferred.next_job(), depends_on: Some(self.newest_write()) }
    }
}

/// Applies a record and returns the previous one. The first value creates the group, replacing a group of
/// another type whose tombstones were compacted away. A tombstone does not affect a group of another type.
pub fn apply<G: Recorded>(held: &mut Option<Group>, record: Record) -> Record {
    if let Some(group) = held.as_mut().and_then(G::of_mut) {
        let before = group.apply(record);
        if group.is_gone() {
            *held = None;
        }
        return before;
    }
    let mut group = G::default();
    let before = group.apply(record);
    if !group.is_gone() {
        *held = Some(group.into_group());
    }
    before
}

/// Sets or removes a member's entry, and returns the previous one.
pub fn replace<V>(entries: &mut BTreeMap<String, Arc<V>>, id: &str, value: Option<V>) -> Option<Arc<V>> {
    match value {
        Some(value) => entries.insert(id.to_owned(), Arc::new(value)),
        None => entries.remove(id),
    }
}

/// Enforces the maximum size of a group of that type.
pub fn check_capacity(kind: &str, members_count: usize, is_known: bool, max: i32) -> Result<(), Rejection> {
    if is_known || members_count < usize::try_from(max).unwrap_or(0) {
        return Ok(());
    }
    let message = format!("The {kind} group has reached its maximum capacity of {max} members.");
    Err(Rejection::new(ErrorCode::GroupMaxSizeReached, message))
}

/// Whether the text is empty after Java's `String.trim`.
pub fn is_blank(text: &str) -> bool {
    text.chars().all(|c| c <= ' ')
}

/// Kafka's error message for the first id field of a heartbeat that is present but blank.
pub fn blank_id(
    member: Option<&str>,
    group: &str,
    instance: Option<&str>,
    rack: Option<&str>,
) -> Option<&'static str> {
    let ids = [
        (member, "MemberId can't be empty."),
        (Some(group), "GroupId can't be empty."),
        (instance, "InstanceId can't be empty."),
        (rack, "RackId can't be empty."),
    ];
    ids.into_iter().find_map(|(id, message)| id.is_some_and(is_blank).then_some(message))
}

pub fn owned(text: &str) -> Cow<'static, str> {
    Cow::Owned(text.to_owned())
}
