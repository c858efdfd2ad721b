//! All leaderships leave, the shard follows the new leader, and they come back.

use protocol::client::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use protocol::records::BatchBuilder;
use protocol::{ApiKey, ErrorCode, LeaderEpoch, Offset, Reader};

use super::logs::{self, LATEST};
use crate::cluster;
use crate::host::{BrokerRequest, FIRST_CONNECTION, Host};

const SESSION_ID: i32 = 7;

pub fn run(host: &mut Host) {
    let size = host.size;
    let ends = logs::replicate(host, size.local_topics());
    // A fetch of an earlier scenario is still in flight.
    host.disconnect_brokers();
    host.measure_change("all_leaderships_leave", cluster::elect(host, size.local_topics(), 2));
    let batch = logs::batch(host, BatchBuilder::new(Offset::ZERO));
    let sent = host.send(FIRST_CONNECTION, &logs::produce(size.local_topics().last(), 1, &batch, 1));
    host.receive_with(ErrorCode::NotLeaderOrFollower.code(), sent);

    let request = next_fetch(host);
    let response = response_with_records(host, &request);
    let request = host.measure("leader_sends_records_of_all_partitions", |host| {
        host.respond_as_broker(&request, &response);
        next_fetch(host)
    });
    host.measure("leader_sends_no_records", |host| {
        host.respond_as_broker(&request, &FetchResponse { session_id: SESSION_ID, ..Default::default() });
        next_fetch(host);
    });
    host.measure("leader_disconnects", |host| {
        host.disconnect_brokers();
        next_fetch(host);
    });

    host.measure_change("all_leaderships_arrive", cluster::elect(host, size.local_topics(), 1));
    let now = logs::positions(host, size.local_topics(), LATEST);
    let offsets = |positions: logs::Positions| positions.into_iter().flat_map(|(_, offsets)| offsets);
    assert!(offsets(ends).map(|end| end + 1).eq(offsets(now)));
    logs::replicate(host, size.local_topics());
}

fn next_fetch(host: &mut Host) -> BrokerRequest {
    host.until("the shard fetches", |host| !host.io.broker_requests.is_empty());
    let request = host.io.broker_requests.remove(0);
    assert_eq!(request.key, ApiKey::Fetch);
    request
}

/// One record for each partition, at the offset that the follower has asked for.
fn response_with_records(host: &Host, request: &BrokerRequest) -> FetchResponse<'static> {
    let request =
        FetchRequest::decode(&mut Reader::new(&request.body), request.version).expect("it is a fetch");
    let responses = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|row| PartitionData {
            partition_index: row.partition,
            high_watermark: row.fetch_offset,
            last_stable_offset: row.fetch_offset,
            log_start_offset: row.log_start_offset,
            records: Some(
                logs::batch(
                    host,
                    BatchBuilder::new(Offset(row.fetch_offset))
                        .leader_epoch(LeaderEpoch(row.current_leader_epoch)),
                )
                .into(),
            ),
            ..Default::default()
        });
        FetchableTopicResponse {
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    FetchResponse { session_id: SESSION_ID, responses: responses.collect(), ..Default::default() }
}
