//! The members of the group simulation, routed to their coordinator in a cluster.

use broker::coordinators::partition_of;
use sim::groups::member::{Member, Speech, fetch_all, offsets_of};
use sim::groups::{GROUP, is_stable};
use sim::operator::ClientEvent;
use sim::queue::MS;

use super::{Client, TIMEOUT_MS};

impl Client {
    /// Stays in the group until the run ends and the group is stable.
    pub(super) async fn take_part(&mut self) {
        let place = self.world().members.len();
        self.world().members.push(Member::new(self.me, Speech::Eager, 5, false));
        let mut disturbed_at = 0;
        loop {
            let broker = self.coordinator(0, GROUP).await;
            let led_in = self.coordinates_in(broker);
            let found_at = self.now();
            loop {
                let event = self.next_event(self.now() + 1_000 * MS).await;
                let now = self.now();
                let goes_on = self.goes_on();
                let may_be_stale = led_in.is_none() || led_in != self.coordinates_in(broker);
                let mut world = self.world.borrow_mut();
                let (cx, expected, members) = &mut world.cx(self.me, broker);
                if !goes_on && is_stable(members) {
                    return;
                }
                expected.may_be_stale = may_be_stale;
                let member = &mut members[place];
                let is_idle = !member.is_wanted() || member.paused_until > now;
                let is_unreachable = member.is_unreachable(now, TIMEOUT_MS) && now > found_at + 1_500 * MS;
                if std::mem::take(&mut member.is_misled)
                    || is_unreachable && (!is_idle || now > found_at + 5_000 * MS)
                {
                    member.forget(cx, expected);
                    break;
                }
                if goes_on && disturbed_at <= now {
                    disturbed_at = now + self.rng.below(40_000 * MS);
                    member.is_disturbed(cx, expected);
                }
                match event {
                    ClientEvent::Timer => member.wakes(cx, expected),
                    ClientEvent::Bytes(conn, bytes) => member.on_bytes(cx, expected, conn, &bytes),
                    ClientEvent::Gone(conn) => member.loses(cx, expected, conn),
                }
                member.take_gained();
                if let Some(news) = member.take_news() {
                    world.cluster.audit.log(format_args!("member at {broker} {news}"));
                }
            }
            self.back_off().await;
        }
    }

    /// The coordinator epoch, if the latest metadata makes this broker the group's coordinator.
    fn coordinates_in(&self, broker: i32) -> Option<i32> {
        let world = self.world();
        let partitions = &world.cluster.audit.image.topic_named("__consumer_offsets")?.partitions;
        let state = partitions.get(&partition_of(GROUP, partitions.len() as i32))?;
        (state.leader.0 == broker).then_some(state.leader_epoch.0)
    }

    /// Checks that no committed offset is lost.
    pub async fn check_group_offsets(&mut self) {
        let requested_at = self.now();
        let request = fetch_all();
        let result = self
            .insist((0, GROUP), 9, &request, true, |it| (it.groups[0].error_code, offsets_of(&it.groups[0])));
        let result = result.await.expect("offsets are told");
        let now = self.now();
        let expected = &mut self.world().expected;
        expected.may_be_stale = false;
        result.into_iter().for_each(|(part, offset)| expected.finds(part, offset, (requested_at, now)));
    }
}
