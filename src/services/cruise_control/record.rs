//! The records of Cruise Control's metrics topic, version 0. Each holds one value.

#[derive(Clone, Copy)]
pub enum Scope<'a> {
    Broker,
    Topic(&'a str),
    Partition(&'a str, i32),
}

pub struct Metric<'a> {
    pub scope: Scope<'a>,
    /// The id of Cruise Control's `RawMetricType`.
    pub id: u8,
    pub value: f64,
}

const VERSION: u8 = 0;

impl Metric<'_> {
    pub fn key(&self, broker: i32) -> String {
        match self.scope {
            Scope::Topic(topic) => reported_name(topic),
            Scope::Broker | Scope::Partition(..) => broker.to_string(),
        }
    }

    pub fn encode(&self, broker: i32, time_ms: i64) -> Vec<u8> {
        let class = match self.scope {
            Scope::Broker => 0,
            Scope::Topic(_) => 1,
            Scope::Partition(..) => 2,
        };
        let mut bytes = vec![class, VERSION, self.id];
        bytes.extend(time_ms.to_be_bytes());
        bytes.extend(broker.to_be_bytes());
        if let Scope::Topic(topic) | Scope::Partition(topic, _) = self.scope {
            bytes.extend((topic.len() as i32).to_be_bytes());
            bytes.extend(reported_name(topic).bytes());
        }
        if let Scope::Partition(_, index) = self.scope {
            bytes.extend(index.to_be_bytes());
        }
        bytes.extend(self.value.to_be_bytes());
        bytes
    }
}

/// Cruise Control looks a topic up by its name in Kafka's metric scopes, which have no dots.
fn reported_name(topic: &str) -> String {
    topic.replace('.', "_")
}
