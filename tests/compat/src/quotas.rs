//! Compares a quota of 1 MB/s on four Corelog shards and on Apache Kafka, at the same time with the same
//! clients.
//!
//! Kafka lets a client use a whole window's quota in a burst, and again when that sample expires. With the
//! default eleven samples, 30 s contain two or three bursts, so only the mean of all 30 s intervals must be
//! within 5 %. With three samples every interval must be.
//!
//! The clients ignore throttle times, so muting enforces the quota. The test needs an idle machine and does
//! not run by default.

use crate::host::{Broker, Host};
use crate::report::Report;
use client::{Connection, Error};
use protocol::client::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::ops::{Range, RangeInclusive};
use std::thread;
use std::time::{Duration, Instant};

const BYTES_PER_SECOND: f64 = 1e6;
const HELD: RangeInclusive<f64> = 0.95..=1.05;
const SHARDS: i32 = 4;
const TOPIC: &str = "limited";
const LIMITED: &str = "limited";
/// About the Java producer's default `batch.size`.
const BATCH_SIZE: usize = 16_000;
const WARM_UP_COUNT: usize = 400;
const STRETCH_MS: u64 = 30_000;
/// Intervals start after the first burst and cover one burst period.
const BEGINS_MS: Range<u64> = 12_000..24_000;
/// The request interval of an unthrottled connection. Four connections offer twice the quota.
const PACE: Duration = Duration::from_millis(32);

/// The measurements of one response.
struct Sample {
    at_ms: u64,
    size: usize,
    throttle_ms: i32,
    took: Duration,
}

/// The samples from one broker.
struct ClientSamples {
    produced: Vec<Sample>,
    fetched: Vec<Sample>,
    other: Vec<Sample>,
}

/// Sends a request for a partition. Returns the bytes transferred and the throttle time.
type Call = fn(&mut Connection, i32, &[u8]) -> Result<(usize, i32), Error>;

/// Runs with the named values of `quota.window.num`, or both. Returns how many checks failed.
pub fn run(only: &[&str]) -> u32 {
    let mut report = Report::new("quotas");
    for (samples, is_each_held) in [("11", false), ("3", true)] {
        if !only.is_empty() && !only.contains(&samples) {
            continue;
        }
        let mut seen = None;
        report.check(&format!("{samples} samples: clients run on both brokers"), || {
            seen = Some(side_by_side(samples)?);
            Ok(String::new())
        });
        let Some([ours, kafkas]) = seen else { continue };
        for (what, ours, kafkas) in
            [("produce", &ours.produced, &kafkas.produced), ("fetch", &ours.fetched, &kafkas.fetched)]
        {
            report.check(&format!("{samples} samples: {what} keeps to the quota"), || {
                let ours = rates(ours);
                let kafkas = rates(kafkas);
                let held = if is_each_held { &ours[..] } else { &ours[1..2] };
                let text = format!("MB/s over 30 s, least, mean, most: {ours:.3?}, Kafka {kafkas:.3?}");
                verdict(held.iter().all(|rate| HELD.contains(rate)), text)
            });
            report.check(&format!("{samples} samples: {what} is throttled as by Kafka"), || {
                let ours = throttle_times(ours)?;
                let kafkas = throttle_times(kafkas)?;
                // The maximum varies with the batches that happen to be in flight.
                let is_within = (kafkas[0]..=kafkas[2]).contains(&ours[1]) && ours[2] <= kafkas[2] * 11 / 10;
                verdict(is_within, format!("ms, least, median, most: {ours:?}, Kafka {kafkas:?}"))
            });
        }
        report.check(&format!("{samples} samples: another client does not notice"), || {
            let shown = |samples_of_client: &[Sample]| {
                let [_, median, _] =
                    spread(samples_of_client.iter().map(|response| response.took)).unwrap_or_default();
                format!("{:.2} MB/s, median {median:.1?}", rates(samples_of_client)[1])
            };
            let is_free = throttle_times(&ours.other).is_err() && rates(&ours.other)[0] > *HELD.end();
            verdict(is_free, format!("{}, Kafka {}", shown(&ours.other), shown(&kafkas.other)))
        });
    }
    report.close()
}

fn verdict(holds: bool, text: String) -> Result<String, String> {
    if holds { Ok(text) } else { Err(text) }
}

fn side_by_side(samples: &str) -> Result<[ClientSamples; 2], String> {
    let settings = [("corelog.shards", &*SHARDS.to_string()), ("quota.window.num", samples)];
    let up = |broker| {
        let host = Host::up(broker, "quotas", &settings);
        host.create_topic(TOPIC, SHARDS).map(|()| host)
    };
    let hosts = [up(Broker::Corelog)?, up(Broker::KAFKA)?];
    let [ours, kafkas] = thread::scope(|scope| {
        let loads = hosts.each_ref().map(|host| scope.spawn(|| load(host).map_err(|e| e.to_string())));
        loads.map(|load| load.join().expect("a load does not panic"))
    });
    Ok([ours?, kafkas?])
}

fn load(host: &Host) -> Result<ClientSamples, Error> {
    let mut batch = BatchBuilder::new(Offset(0));
    // Without a timestamp, retention uses the file's modification time.
    batch.append(Timestamp::NONE, None, Some(&[b'v'; BATCH_SIZE]), []);
    let batch = &batch.finish().to_vec();
    // A new connection goes to the shard with the fewest, so four connections cover four shards.
    let connect = |client_id, count| -> Result<Vec<Connection>, Error> {
        (0..count).map(|_| Connection::connect(host.address(), client_id, Duration::from_mins(1))).collect()
    };
    let producers = connect(LIMITED, SHARDS)?;
    let consumers = connect(LIMITED, SHARDS)?;
    let mut others = connect("other", SHARDS)?;
    set_quotas(&mut others[0])?;
    // Warms up the broker. The longest throttle times occur in the first quota window, and a cold JVM is too
    // slow to reach them.
    for partition in (0..SHARDS).cycle().take(WARM_UP_COUNT) {
        produce(&mut others[0], partition, batch)?;
        fetch(&mut others[0], partition, batch)?;
    }
    let began = Instant::now();
    let work = |mut connection: Connection, partition, call: Call| {
        let mut samples_of_client = Vec::new();
        while began.elapsed() < Duration::from_millis(BEGINS_MS.end + STRETCH_MS) {
            let sent = Instant::now();
            let (size, throttle_ms) = call(&mut connection, partition, batch)?;
            let at_ms = began.elapsed().as_millis() as u64;
            samples_of_client.push(Sample { at_ms, size, throttle_ms, took: sent.elapsed() });
            thread::sleep(PACE.saturating_sub(sent.elapsed()));
        }
        Ok::<_, Error>(samples_of_client)
    };
    let clients: [(_, Call); 3] = [(producers, produce), (consumers, fetch), (others, produce)];
    let [produced, fetched, other] = thread::scope(|scope| {
        let running = clients.map(|(connections, call)| {
            let start = |(connection, partition)| scope.spawn(move || work(connection, partition, call));
            connections.into_iter().zip(0..).map(start).collect::<Vec<_>>()
        });
        running.map(|threads| {
            let mut all = Vec::new();
            for thread in threads {
                all.extend(thread.join().expect("a client does not panic")?);
            }
            Ok::<_, Error>(all)
        })
    });
    Ok(ClientSamples { produced: produced?, fetched: fetched?, other: other? })
}

fn set_quotas(connection: &mut Connection) -> Result<(), Error> {
    let set = |key: &'static str| OpData { key: key.into(), value: BYTES_PER_SECOND, remove: false };
    let ops = vec![set("producer_byte_rate"), set("consumer_byte_rate")];
    let entity = vec![EntityData { entity_type: "client-id".into(), entity_name: Some(LIMITED.into()) }];
    let entries = vec![RequestEntryData { entity, ops }];
    let response = connection.call_highest(&AlterClientQuotasRequest { entries, validate_only: false })?;
    checked(response.entries[0].error_code)
}

fn produce(connection: &mut Connection, index: i32, batch: &[u8]) -> Result<(usize, i32), Error> {
    let partition_data = vec![PartitionProduceData { index, records: Some(batch.into()) }];
    let topic_data = vec![TopicProduceData { name: TOPIC.into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { acks: 1, timeout_ms: 30_000, topic_data, ..Default::default() };
    let response = connection.call(&request, 12)?;
    checked(response.responses[0].partition_responses[0].error_code)?;
    Ok((batch.len(), response.throttle_time_ms))
}

/// Always fetches the first batch.
fn fetch(connection: &mut Connection, partition: i32, batch: &[u8]) -> Result<(usize, i32), Error> {
    let max_bytes = batch.len() as i32;
    let partitions = vec![FetchPartition { partition, partition_max_bytes: max_bytes, ..Default::default() }];
    let topics = vec![FetchTopic { topic: TOPIC.into(), partitions, ..Default::default() }];
    let response = connection.call(&FetchRequest { max_bytes, topics, ..Default::default() }, 12)?;
    let mut size = 0;
    for row in response.responses.iter().flat_map(|topic| &topic.partitions) {
        checked(row.error_code)?;
        size += row.records.as_deref().unwrap_or_default().len();
    }
    Ok((size, response.throttle_time_ms))
}

fn checked(code: i16) -> Result<(), Error> {
    if code == 0 { Ok(()) } else { Err(Error::Kafka { code, message: None }) }
}

/// The minimum, mean and maximum rate of all intervals, as fractions of the quota.
fn rates(samples_of_client: &[Sample]) -> [f64; 3] {
    let rate = |begin: u64| {
        let within =
            samples_of_client.iter().filter(|response| (begin..begin + STRETCH_MS).contains(&response.at_ms));
        within.map(|response| response.size).sum::<usize>() as f64 * 1000.0
            / STRETCH_MS as f64
            / BYTES_PER_SECOND
    };
    let mut rates: Vec<f64> = BEGINS_MS.step_by(100).map(rate).collect();
    rates.sort_by(f64::total_cmp);
    [rates[0], rates.iter().sum::<f64>() / rates.len() as f64, rates[rates.len() - 1]]
}

fn throttle_times(samples_of_client: &[Sample]) -> Result<[i32; 3], String> {
    let times = samples_of_client.iter().map(|response| response.throttle_ms).filter(|ms| *ms > 0);
    spread(times).ok_or_else(|| "never throttled".to_owned())
}

/// The minimum, median and maximum.
fn spread<T: Ord + Copy>(values: impl Iterator<Item = T>) -> Option<[T; 3]> {
    let mut values: Vec<T> = values.collect();
    values.sort_unstable();
    Some([*values.first()?, values[values.len() / 2], *values.last()?])
}
