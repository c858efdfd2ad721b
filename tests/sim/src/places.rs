//! Model checks for the offsets, timestamps and epochs of a partition.

use protocol::Rng;

use crate::model::Model;

impl Model {
    /// The largest known timestamp, or a value below all timestamps if none is known.
    #[must_use]
    pub fn largest_time(&self, topic: usize, part: i32) -> i64 {
        let known = &self.topics[topic].parts[part as usize].known;
        known.values().filter_map(|(id, _)| self.time_of(*id)).max().unwrap_or(i64::MIN)
    }

    /// A timestamp within 1 ms of that of a random record.
    #[must_use]
    pub fn some_time(&self, topic: usize, part: i32, rng: &mut Rng) -> i64 {
        let known = &self.topics[topic].parts[part as usize].known;
        let near = known.range(rng.below(self.known_end(topic, part) as u64 + 1) as i64..).next();
        let time = near.and_then(|(_, (id, _))| self.time_of(*id)).unwrap_or(0);
        (time + rng.below(3) as i64 - 1).max(0)
    }

    /// The leader epoch of a random record, or an adjacent epoch.
    #[must_use]
    pub fn some_epoch(&self, topic: usize, part: i32, rng: &mut Rng) -> i32 {
        let known = &self.topics[topic].parts[part as usize].known;
        let from = rng.below(self.known_end(topic, part) as u64 + 1) as i64;
        let epoch = known.range(from..).find_map(|(_, (_, epoch))| *epoch).unwrap_or(0);
        (epoch + rng.below(3) as i32 - 1).max(0)
    }

    fn known_end(&self, topic: usize, part: i32) -> i64 {
        self.topics[topic].parts[part as usize].known.last_key_value().map_or(0, |(offset, _)| offset + 1)
    }

    /// Checks that the record at `offset` has the timestamp `time`.
    pub fn is_at(&self, topic: usize, part: i32, offset: i64, time: i64) {
        let Some((id, _)) = self.topics[topic].parts[part as usize].known.get(&offset) else { return };
        let name = &self.topics[topic].name;
        assert_eq!(self.time_of(*id), Some(time), "{name}-{part}: the time of record {id} at {offset}");
    }

    /// Checks that `offset` is the first record at or after `time`. Earlier matches must have been deleted.
    pub fn is_first_of(&mut self, topic: usize, part: i32, offset: i64, time: i64, wall: i64) {
        let entry = &self.topics[topic].parts[part as usize];
        let earlier = entry.known.range(..offset).rfind(|(_, (id, _))| self.time_of(*id) >= Some(time));
        if let Some((before, _)) = earlier {
            self.log_starts(topic, part, before + 1, wall);
        }
    }

    /// Checks an epoch's end offset, where `found` is the requested epoch or the last before it. Records from
    /// `acked_end` on may postdate the request. An epoch older than all retained epochs ends at the log
    /// start, so earlier records of later epochs must have been deleted.
    pub fn epoch_ends(
        &mut self,
        topic: usize,
        part: i32,
        epoch: i32,
        (found, end): (i32, i64),
        acked_end: i64,
        wall: i64,
    ) {
        let entry = &self.topics[topic];
        let name = &entry.name;
        assert!(found <= epoch, "{name}-{part}: asked for epoch {epoch}, told of {found}");
        if found < 0 {
            return;
        }
        let mut later = None;
        for (offset, (id, at)) in &entry.parts[part as usize].known {
            let Some(at) = *at else { continue };
            if *offset < end && at > found {
                later = Some(*offset);
            }
            assert!(
                *offset < end || at > epoch || *offset >= acked_end,
                "{name}-{part}: epoch {found} for {epoch} ends at {end}, record {id} at {offset} is of {at}"
            );
        }
        if let Some(later) = later {
            self.log_starts(topic, part, later + 1, wall);
        }
    }
}
