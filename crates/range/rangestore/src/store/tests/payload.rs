//! Tests of requests between stores: both forms of their payloads are read.

use crate::context::{
    Payload, Ping, StoreMethod, StoreTuning, decode_payload as decode, encode_payload,
};
use crate::store::{CreationRecord, Refused, SleepOrders};
use crate::testing::Cluster;
use isotherm_codec::{self as codec, Record};
use isotherm_proto::internal as pb;
use isotherm_raft::FrameReceiver;
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId, ReplicaId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

const R: RangeId = RangeId(1);

/// Checks that `record`, as release 5 encodes it before its first heartbeat, has the content of `message`.
fn check<Of, P>(record: &[u8], message: &P::Message)
where
    P: Payload<Message: PartialEq + Debug> + Record<Of> + Serialize + DeserializeOwned,
{
    let payload: P = decode(record).unwrap();
    assert_eq!(payload.to_message(), *message);
    assert_eq!(codec::encode(&payload), record);
    let encoded = encode_payload(&payload);
    // Field 15, as a later version might add it.
    let extended = [&encoded[..], &[15 << 3, 1]].concat();
    for bytes in [&encoded[..], &extended] {
        assert!(!codec::is_record(bytes));
        assert_eq!(codec::encode(&decode::<P, Of>(bytes).unwrap()), record);
    }
}

#[test]
fn records_of_older_nodes_have_the_content_of_messages() {
    check::<_, Ping>(&[1, 7], &pb::StorePing { boot: 7, lag_us: 0 });
    let order = pb::SleepOrder { range_id: 1, follower: 2, leader: 3, term: 4, last_index: 5 };
    check::<_, SleepOrders>(&[1, 1, 1, 2, 3, 4, 5], &pb::SleepOrders { orders: vec![order] });
    let refusals = |positions| pb::SleepRefusals { positions, is_complete: true };
    check::<_, Refused>(&[1, 2, 0, 3], &refusals(vec![0, 3]));
    check::<_, Refused>(&[1, 0], &refusals(Vec::new()));
    let descriptor = RangeDescriptor::first(R, KeyRange::prefix(b"k"), &[NodeId(1), NodeId(2)]);
    let message = pb::CreateReplica { descriptor: Some((&descriptor).into()) };
    check::<_, CreationRecord>(&codec::encode(&CreationRecord { descriptor }), &message);
}

#[test]
fn messages_that_lack_a_required_field_or_are_too_large_are_refused() {
    assert!(decode::<Ping, _>(&[]).is_err());
    assert!(decode::<Refused, _>(&[]).is_err());
    let mut descriptor = RangeDescriptor::first(R, KeyRange::all(), &[NodeId(1)]);
    descriptor.next_replica_id = ReplicaId(0);
    let creation = encode_payload(&CreationRecord { descriptor });
    assert!(decode::<CreationRecord, _>(&creation).is_err());
    // Orders without content: 2 bytes each, and 40 in memory.
    let orders = [10, 0].repeat(8 << 20);
    let refused = decode::<SleepOrders, _>(&orders).unwrap_err();
    assert!(refused.contains("more than any payload"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_answers_requests_of_both_forms() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    let store = cluster.store(1);
    let call = async |method: StoreMethod, payload| {
        store.clone().call(NodeId(2), method.to_node(), payload).await.unwrap()
    };
    let ping = Ping { boot: 9, lag_us: 0 };
    for payload in [codec::encode(&ping).into(), encode_payload(&ping)] {
        let pong = decode::<Ping, _>(&call(StoreMethod::Ping, payload).await);
        assert_eq!(pong.map(|pong| pong.boot), Ok(store.ctx.liveness.ping().boot));
    }
    let orders: SleepOrders = decode(&[1, 1, 1, 2, 3, 4, 5]).unwrap();
    for payload in [codec::encode(&orders).into(), encode_payload(&orders)] {
        assert_eq!(decode::<Refused, _>(&call(StoreMethod::Sleep, payload).await), Ok(vec![0]));
    }
    cluster.stop().await;
}
