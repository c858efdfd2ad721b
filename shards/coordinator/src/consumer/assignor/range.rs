//! The `range` assignor splits each topic into one range per subscriber, in the same member order for every
//! topic.
//!
//! Topics with equal partition counts are thus co-partitioned, which stream joins need. Previous assignments
//! are ignored; static members sort first, which keeps their ranges stable.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::Uuid;

use super::{Partitions, Spec, Subscriber};

/// The unassigned remainder of a topic.
struct Rest {
    /// Where the next range begins.
    next: i32,
    end: i32,
    /// Subscribers without a range.
    subscribers: i32,
}

pub fn assign(spec: &Spec) -> Vec<Arc<Partitions>> {
    let mut rests: BTreeMap<Uuid, Rest> = BTreeMap::new();
    for topic in spec.members.iter().flat_map(|member| &*member.topics) {
        let rest = rests.entry(*topic).or_insert(Rest { next: 0, end: spec.topics[topic], subscribers: 0 });
        rest.subscribers += 1;
    }
    let mut order: Vec<usize> = (0..spec.members.len()).collect();
    order.sort_by(|&a, &b| position(&spec.members[a]).cmp(&position(&spec.members[b])));
    let mut targets = vec![Arc::default(); spec.members.len()];
    for index in order {
        let mut target = Partitions::new();
        for topic in &*spec.members[index].topics {
            let rest = rests.get_mut(topic).expect("every subscribed topic was counted above");
            // Rounding up gives the larger ranges to the first members.
            let count = (rest.end - rest.next + rest.subscribers - 1) / rest.subscribers;
            if count > 0 {
                target.insert(*topic, (rest.next..rest.next + count).collect());
            }
            rest.next += count;
            rest.subscribers -= 1;
        }
        targets[index] = Arc::new(target);
    }
    targets
}

/// Static members by instance id, then the others by member id.
fn position(member: &Subscriber) -> (bool, &str) {
    match &member.instance_id {
        Some(instance) => (false, instance),
        None => (true, &member.id),
    }
}
