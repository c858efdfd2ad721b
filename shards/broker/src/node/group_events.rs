//! The recent log events of each group that a shard has coordinated, so that the console can show why a group
//! rebalanced.
//!
//! Invariant: the events take at most `SIZE_MAX` bytes. Beyond that, the group that has been quiet longest is
//! forgotten.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use coordinator::log::{Content, EventKind, Field, LogEvent};
use protocol::Timestamp;

const GROUP_EVENTS_COUNT_MAX: usize = 50;
const SIZE_MAX: usize = 2 << 20;
/// A log event truncates a longer id, which could then be taken for another group's.
const GROUP_ID_SIZE_MAX: usize = 512;
/// The approximate bytes of a group, an event or a field, without its text.
const OVERHEAD_SIZE: usize = 64;

#[derive(Clone, Debug)]
pub struct GroupEvent {
    pub at: Timestamp,
    pub message: &'static str,
    pub kind: EventKind,
    /// Without the group id.
    fields: Vec<Field>,
}

impl GroupEvent {
    /// The fields that a user may see.
    pub fn fields(&self, hides_topics: bool) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(move |field| match field.content {
            Content::Plain => true,
            Content::TopicNames => !hides_topics,
        })
    }
}

#[derive(Default)]
pub struct GroupEvents {
    /// Each with the sequence number of its last event, and its events from the oldest on.
    groups: BTreeMap<Arc<str>, (u64, VecDeque<GroupEvent>)>,
    by_sequence: BTreeMap<u64, Arc<str>>,
    last_sequence: u64,
    size: usize,
}

impl GroupEvents {
    /// Ignores an event that is not about a group.
    #[cold]
    pub fn record(&mut self, at: Timestamp, event: &LogEvent) {
        let [Field { name: "group", value: id, .. }, fields @ ..] = &event.fields[..] else { return };
        if id.len() > GROUP_ID_SIZE_MAX {
            return;
        }
        let (id, mut events) = self.remove(id).unwrap_or_else(|| (id.as_str().into(), VecDeque::new()));
        if events.len() == GROUP_EVENTS_COUNT_MAX {
            events.pop_front();
        }
        events.push_back(GroupEvent {
            at,
            message: event.message,
            kind: event.kind,
            fields: fields.to_vec(),
        });
        self.size += size_of_group(&id, &events);
        self.last_sequence += 1;
        self.by_sequence.insert(self.last_sequence, Arc::clone(&id));
        self.groups.insert(id, (self.last_sequence, events));
        while self.size > SIZE_MAX
            && let Some((_, quietest)) = self.by_sequence.pop_first()
        {
            self.remove(&quietest);
        }
    }

    /// From the oldest on.
    #[must_use]
    pub fn of(&self, group: &str) -> Vec<GroupEvent> {
        self.groups.get(group).map_or_default(|(_, events)| events.iter().cloned().collect())
    }

    fn remove(&mut self, group: &str) -> Option<(Arc<str>, VecDeque<GroupEvent>)> {
        let (id, (sequence, events)) = self.groups.remove_entry(group)?;
        self.by_sequence.remove(&sequence);
        self.size -= size_of_group(&id, &events);
        Some((id, events))
    }
}

fn size_of_group(id: &str, events: &VecDeque<GroupEvent>) -> usize {
    let fields = events.iter().flat_map(|event| &event.fields).map(|field| OVERHEAD_SIZE + field.value.len());
    id.len() + (4 + events.len()) * OVERHEAD_SIZE + fields.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(events: &mut GroupEvents, at: i64, group: &str) {
        events.record(Timestamp(at), &LogEvent::info("m").with("group", group).with("reason", "r"));
    }

    #[test]
    fn fields_that_name_topics_are_hidden_whatever_the_message_says() {
        let mut events = GroupEvents::default();
        let event = LogEvent::info("m").with("group", "g").with_topics("reason", "private is missing");
        events.record(Timestamp(0), &event.with("epoch", 1));
        let names = |hides_topics| {
            let stored = events.of("g");
            Vec::from_iter(stored.iter().flat_map(|it| it.fields(hides_topics)).map(|field| field.name))
        };
        assert_eq!(names(false), ["reason", "epoch"]);
        assert_eq!(names(true), ["epoch"]);
    }

    #[test]
    fn a_noisy_group_displaces_only_its_own_events() {
        let mut events = GroupEvents::default();
        record(&mut events, 0, "quiet");
        (0..20_000).for_each(|at| record(&mut events, at, "noisy"));
        let times: Vec<i64> = events.of("noisy").iter().map(|event| event.at.0).collect();
        assert_eq!((times, events.of("quiet").len()), ((19_950..20_000).collect(), 1));
    }

    #[test]
    fn the_group_that_has_been_quiet_longest_is_forgotten_first() {
        let mut events = GroupEvents::default();
        for at in 0..10_000 {
            record(&mut events, at, &at.to_string());
            record(&mut events, at, "active");
        }
        assert!(events.size <= SIZE_MAX && events.groups.len() == events.by_sequence.len());
        assert_eq!(["0", "9999", "active"].map(|group| events.of(group).len()), [0, 1, 50]);
    }

    #[test]
    fn an_event_with_a_truncated_group_id_is_not_stored() {
        let mut events = GroupEvents::default();
        record(&mut events, 0, &"g".repeat(600));
        assert!(events.groups.is_empty());
    }
}
