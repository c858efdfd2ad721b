//! Corrupt batches: delivered from another copy, or skipped if there is none.

use broker::report::{Question, Report};
use protocol::ApiKey;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use sim::rig::clients::{decode, encode};
use sim::rig::records::{broker, partition_in};

use super::*;
use crate::trouble::LOG;

/// Four batches of ten records, of which the two in the middle are corrupt. Also returns the intact log.
fn corrupted() -> (Rig, Vec<u8>) {
    let mut rig = started(&[]);
    (0..4).for_each(|_| produce(&mut rig, 0, 10));
    rig.stop();
    let intact = rig.read(LOG).expect("it is there");
    let mut log = intact.clone();
    [3, 5].into_iter().for_each(|eighth| log[intact.len() * eighth / 8] ^= 1);
    rig.write(LOG, &log);
    rig.restart();
    (rig, intact)
}

/// What a member gets in ten seconds. `replica` gives the error code and records of broker 2 at an offset.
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
    let (mut rig, _) = corrupted();
    let mut member = Member::new(&mut rig, "a");
    assert_eq!([(); 3].map(|()| member.fetch(&mut rig)), ["0-9", "!56", "30-39"]);
    assert_eq!(stored(&mut rig), "0 10-29:4x0");
    assert_eq!(rig.lines("skipping corrupt records that have no intact copy group=g partition=t-0"), 1);
    let skipped = |core| match rig.running().look(core, &Question::Core) {
        Some(Report::Core(report)) => report.shard.unwrap().share.corrupt_skipped,
        _ => panic!("no report"),
    };
    assert_eq!(skipped(0) + skipped(1), 20);
}

#[test]
fn corrupt_batches_are_skipped_only_where_the_other_replica_lacks_them_too() {
    let cases =
        [(0..0, "10-19 20-29 30-39"), (10..20, "20-29 30-39"), (20..30, "10-19 30-39"), (10..30, "30-39")];
    for ((lacking, expected), is_kafka) in cases.iter().flat_map(|case| [(case, false), (case, true)]) {
        let (mut rig, intact) = corrupted();
        rig.apply(&[broker(2, false), partition_in(6, TOPIC, 0, &[1, 2], &[1], 1)]);
        rig.join();
        let mut member = Member::new(&mut rig, "a");
        assert_eq!(deliveries(&mut rig, &mut member, |_| (6, Vec::new())), "0-9", "it may have them");
        let replica = |offset: usize| {
            let mut batch = intact.chunks(intact.len() / 4).nth(offset / 10).expect("in the log").to_vec();
            batch[100] ^= u8::from(lacking.contains(&offset));
            // Kafka serves a corrupt batch as it is.
            if lacking.contains(&offset) && !is_kafka { (56, Vec::new()) } else { (0, batch) }
        };
        assert_eq!(deliveries(&mut rig, &mut member, replica), *expected);
    }
}
