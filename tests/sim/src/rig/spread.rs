//! A topic whose partitions are on different shards, and requests to it over a chosen connection.

use broker::messages::ids::PartitionKey;
use protocol::PartitionIndex;
use protocol::client::fetch::{FetchRequest, FetchResponse};
use protocol::client::produce::ProduceResponse;

use crate::assemble::Shape;
use crate::rig::Rig;
use crate::rig::clients::{ConnRef, PLAIN, Sent};
use crate::rig::quotas::record;
use crate::rig::records::uuid;

pub const SHARDS: u16 = 4;

/// A node with the topic `t`, whose partitions are on different shards, and a connection to a shard that does
/// not own partition 0.
pub fn node(settings: &[(&'static str, &str)]) -> (Rig, ConnRef) {
    let mut rig = Rig::shards_of(Shape { shards: SHARDS, ..Shape::with(settings) });
    rig.topic("t", 1, SHARDS.into());
    let conn = rig.connect(owner(&rig, 1), PLAIN);
    (rig, conn)
}

pub fn owner(rig: &Rig, partition: i32) -> u16 {
    rig.running().identity.owner(PartitionKey { topic: uuid(1), partition: PartitionIndex(partition) }).0
}

pub fn send(rig: &mut Rig, conn: ConnRef, partition: i32) -> Sent<ProduceResponse<'static>> {
    let mut request = record(10);
    request.topic_data[0].partition_data[0].index = partition;
    rig.send_over(conn, 9, &request)
}

pub fn fetch(rig: &mut Rig, conn: ConnRef, request: &FetchRequest<'static>) -> FetchResponse<'static> {
    let sent = rig.send_over(conn, 12, request);
    rig.pass(request.max_wait_ms as u64 + 1);
    rig.take_response(sent).expect("its time is up")
}
