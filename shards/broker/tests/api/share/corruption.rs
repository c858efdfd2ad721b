//! Corrupt batches: repaired from another replica, or skipped if none has them.

use broker::report::{Report, ReportRequest};
use protocol::ApiKey;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use sim::rig::clients::{decode, encode};
use sim::rig::records::{broker, partition_in};
use sim::rig::topic::LOG;

use super::*;

/// Batches of ten records, corrupt except for the first and the last. Also returns the intact log.
fn corrupted(count: usize) -> (Rig, Vec<u8>) {
    let mut rig = started(&[]);
    (0..count).for_each(|_| produce(&mut rig, 0, 10));
    rig.stop();
    let intact = rig.read(LOG).expect("it is there");
    let mut log = intact.clone();
    (1..count - 1).for_each(|index| log[intact.len() * (2 * index + 1) / (2 * count)] ^= 1);
    rig.write(LOG, &log);
    rig.restart();
    (rig, intact)
}

/// The ranges that a member acquires in ten seconds. `replica` returns broker 2's error code and records for
/// a fetch offset.
fn deliveries(rig: &mut Rig, member: &mut Member, replica: impl Fn(usize) -> (i16, Vec<u8>)) -> String {
    let mut delivered = Vec::new();
    for _ in 0..20 {
        delivered.extend(Some(member.fetch(rig)).filter(|shown| shown.contains('-')));
        rig.pass(500);
        while let Some(call) = rig.call() {
            let body = if call.key == ApiKey::ApiVersions {
                let api_keys = vec![ApiVersion { api_key: 1, min_version: 4, max_version: 18 }];
                encode(call.version, &ApiVersionsResponse { api_keys, ..Default::default() })
            } else {
                let request: FetchRequest<'_> = decode(&call.body, call.version);
                let (error_code, records) = replica(request.topics[0].partitions[0].fetch_offset as usize);
                let partitions =
                    vec![PartitionData { error_code, records: Some(records.into()), ..Default::default() }];
                let responses = vec![FetchableTopicResponse { partitions, ..Default::default() }];
                encode(call.version, &FetchResponse { responses, ..Default::default() })
            };
            rig.reply(&call, Some(&body));
        }
    }
    delivered.join(" ")
}

#[test]
fn corrupt_batches_of_the_only_replica_are_skipped_logged_and_counted() {
    let (mut rig, _) = corrupted(4);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!([(); 3].map(|()| member.fetch(&mut rig)), ["0-9", "!56", "30-39"]);
    assert_eq!(stored(&mut rig), "0 10-29:4x0");
    assert_eq!(rig.lines("skipping corrupt records that have no intact copy group=g partition=t-0"), 1);
    let skipped = |core| match rig.running().look(core, &ReportRequest::Core) {
        Some(Report::Core(report)) => report.shard.unwrap().share.corrupt_skipped,
        _ => panic!("no report"),
    };
    assert_eq!(skipped(0) + skipped(1), 20);
}

#[test]
fn a_batch_with_a_zeroed_base_offset_is_not_skipped_silently() {
    let (mut rig, mut log) = corrupted(3);
    // After the restart, so that the check at startup does not find it.
    let second = log.len() / 3;
    log[second..second + 8].fill(0);
    rig.write(LOG, &log);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(deliveries(&mut rig, &mut member, |_| panic!("there is no other replica")), "0-9 20-29");
    assert_eq!(rig.lines("skipping corrupt records that have no intact copy group=g partition=t-0"), 1);
}

#[test]
fn corrupt_batches_are_skipped_only_where_the_other_replica_lacks_them_too() {
    let cases: [(&[usize], &str); 5] = [
        (&[], "10-49"),
        (&[1], "20-49"),
        (&[2, 3], "10-19 40-49"),
        (&[1, 3], "20-29 40-49"),
        (&[1, 2, 3], "40-49"),
    ];
    for ((lacking, expected), is_kafka) in cases.iter().flat_map(|case| [(case, false), (case, true)]) {
        let (mut rig, intact) = corrupted(5);
        rig.apply(&[broker(2, false), partition_in(6, TOPIC, 0, &[1, 2], &[1], 1)]);
        rig.join();
        let mut member = Member::new(&mut rig, "a");
        assert_eq!(deliveries(&mut rig, &mut member, |_| (6, Vec::new())), "0-9", "it may have them");
        let replica = |offset: usize| {
            let mut batch = intact.chunks(intact.len() / 5).nth(offset / 10).expect("in the log").to_vec();
            let is_corrupt = lacking.contains(&(offset / 10));
            batch[100] ^= u8::from(is_corrupt);
            // Kafka serves a corrupt batch as it is.
            if is_corrupt && !is_kafka { (2, Vec::new()) } else { (0, batch) }
        };
        assert_eq!(deliveries(&mut rig, &mut member, replica), *expected);
    }
}
