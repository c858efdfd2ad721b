//! The sole member of a group. It rejoins repeatedly and then uses its previous identity, which must be
//! rejected (C3). Its offset has a retention of 1 ms but must stay, because the group is never empty (C4).
//!
//! It uses the broker that just completed its SyncGroup: an earlier coordinator may not know that it is
//! deposed.

use protocol::ErrorCode;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::sync_group::SyncGroupRequest;
use sim::groups::member::{fetch_all, offsets_of};
use sim::notes;

use super::{Client, KEPT};

const GROUP: &str = "z";
const INSTANCE: &str = "i";
/// Longer than any run.
const SESSION_MS: i32 = 1_800_000;
const OFFSET: i64 = 7;

/// A member id and a generation.
type Identity = (String, i32);

impl Client {
    pub(super) async fn haunt(&mut self) {
        let mut last: Option<Identity> = None;
        let mut has_committed = false;
        while self.goes_on() {
            let broker = self.coordinator(0, GROUP).await;
            // A join with the member id starts a new generation. A join without it replaces the static
            // member.
            let id = last.clone().filter(|_| self.rng.one_in(2)).unwrap_or_default().0;
            let Some(own) = self.join(broker, &id).await else {
                self.back_off().await;
                continue;
            };
            if let Some(stale) = last.replace(own.clone()).filter(|stale| *stale != own) {
                self.speak_as(broker, &stale).await;
            }
            if has_committed {
                self.check_offset(broker).await;
            } else {
                has_committed = self.commit(broker, &own, OFFSET).await == Some(0);
            }
            self.pause(400).await;
        }
    }

    async fn join(&mut self, broker: i32, id: &str) -> Option<Identity> {
        let subscription = [&[0, 0, 0, 0, 0, 1, 0, KEPT.len() as u8], KEPT.as_bytes(), &[0xff; 4]].concat();
        let request = JoinGroupRequest {
            group_id: GROUP.into(),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: SESSION_MS,
            member_id: id.into(),
            group_instance_id: Some(INSTANCE.into()),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: subscription.into() }],
            reason: None,
        };
        let result = self.request(broker, 9, &request, |_, it| {
            (it.error_code == 0).then(|| (it.member_id.to_string(), it.generation_id))
        });
        let own = result.await??;
        (self.sync(broker, &own).await? == 0).then_some(own)
    }

    async fn speak_as(&mut self, broker: i32, stale: &Identity) {
        let heartbeat = HeartbeatRequest {
            group_id: GROUP.into(),
            generation_id: stale.1,
            member_id: stale.0.as_str().into(),
            group_instance_id: Some(INSTANCE.into()),
        };
        let (what, code) = match self.rng.below(3) {
            0 => ("sync", self.sync(broker, stale).await),
            1 => ("commit", self.commit(broker, stale, OFFSET + 1).await),
            _ => ("heartbeat", self.request(broker, 4, &heartbeat, |_, it| it.error_code).await),
        };
        match code.map(notes::code) {
            Some(ErrorCode::None) => panic!("C3 a stale member is served: a {what} of {stale:?}"),
            Some(ErrorCode::IllegalGeneration) => self.mark("a stale generation is refused"),
            Some(ErrorCode::FencedInstanceId) => self.mark("a fenced instance is refused"),
            _ => {}
        }
    }

    async fn sync(&mut self, broker: i32, (id, generation): &Identity) -> Option<i16> {
        let request = SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: *generation,
            member_id: id.as_str().into(),
            group_instance_id: Some(INSTANCE.into()),
            ..Default::default()
        };
        self.request(broker, 4, &request, |_, it| it.error_code).await
    }

    async fn commit(
        &mut self,
        broker: i32,
        (id, generation): &Identity,
        committed_offset: i64,
    ) -> Option<i16> {
        let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            generation_id_or_member_epoch: *generation,
            member_id: id.as_str().into(),
            retention_time_ms: 1,
            topics: vec![OffsetCommitRequestTopic { name: KEPT.into(), partitions, ..Default::default() }],
            ..Default::default()
        };
        self.request(broker, 4, &request, |_, it| it.topics[0].partitions[0].error_code).await
    }

    async fn check_offset(&mut self, broker: i32) {
        let mut request = fetch_all();
        request.groups[0].group_id = GROUP.into();
        let result = self.request(broker, 9, &request, |_, it| {
            (it.groups[0].error_code == 0).then(|| offsets_of(&it.groups[0]))
        });
        if let Some(result) = result.await.flatten() {
            assert!(
                result.contains(&((0, 0), OFFSET)),
                "C4 a group with a member has lost its offset: {result:?}"
            );
            self.mark("an offset outlives its retention");
        }
    }
}
