//! Tests of requests between stores while a cluster is upgraded: which form of their payloads is sent, and that
//! both are read.

use crate::context::{
    Payload, PayloadForm, Ping, StoreMethod, StoreTuning, decode_payload as decode,
};
use crate::store::{CreationRecord, Refused, SleepOrders};
use crate::testing::{Cluster, put};
use isotherm_codec::{self as codec, Record};
use isotherm_proto::internal as pb;
use isotherm_raft::FrameReceiver;
use isotherm_types::{ClusterVersion, KeyRange, NodeId, RangeDescriptor, RangeId, ReplicaId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const R: RangeId = RangeId(1);

/// Counts the requests between stores that only software since `ClusterVersion::STORE_MESSAGES` can read.
fn count_messages(cluster: &Cluster) -> impl Fn() -> u64 + use<> {
    let count = Arc::<AtomicU64>::default();
    let counted = count.clone();
    cluster.net.observe_calls(move |header, payload| {
        let method = StoreMethod::from_number(header.method);
        let has_forms =
            matches!(method, Some(StoreMethod::Create | StoreMethod::Ping | StoreMethod::Sleep));
        if has_forms && PayloadForm::of(payload) == PayloadForm::Message {
            counted.fetch_add(1, Ordering::Relaxed);
        }
    });
    move || count.load(Ordering::Relaxed)
}

/// Checks that `record`, as older software encodes it, has the content of `message`.
fn check<Of, P>(record: &[u8], message: &P::Message)
where
    P: Payload<Message: PartialEq + Debug> + Record<Of> + Serialize + DeserializeOwned,
{
    let payload: P = decode(record).unwrap();
    assert_eq!(payload.to_message(), *message);
    assert_eq!(PayloadForm::Record.encode(&payload), record);
    let encoded = PayloadForm::Message.encode(&payload);
    // Field 15, as a later version might add it.
    let extended = [&encoded[..], &[15 << 3, 1]].concat();
    for bytes in [&encoded[..], &extended] {
        assert_eq!(PayloadForm::of(bytes), PayloadForm::Message);
        assert_eq!(PayloadForm::Record.encode(&decode::<P, Of>(bytes).unwrap()), record);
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
    let creation = PayloadForm::Message.encode(&CreationRecord { descriptor });
    assert!(decode::<CreationRecord, _>(&creation).is_err());
    // Orders without content: 2 bytes each, and 40 in memory.
    let orders = [10, 0].repeat(8 << 20);
    let refused = decode::<SleepOrders, _>(&orders).unwrap_err();
    assert!(refused.contains("more than any payload"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_responds_in_the_form_of_the_request() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    let store = cluster.store(1);
    for form in [PayloadForm::Record, PayloadForm::Message] {
        let call = async |method: StoreMethod, payload| {
            store.clone().call(NodeId(2), method.to_node(), payload).await.unwrap()
        };
        let pong = call(StoreMethod::Ping, form.encode(&Ping { boot: 9, lag_us: 0 })).await;
        assert_eq!(PayloadForm::of(&pong), form);
        assert_eq!(
            decode::<Ping, _>(&pong).map(|pong| pong.boot),
            Ok(store.ctx.liveness.ping().boot)
        );
        let orders: SleepOrders = decode(&[1, 1, 1, 2, 3, 4, 5]).unwrap();
        let refused = call(StoreMethod::Sleep, form.encode(&orders)).await;
        assert_eq!(PayloadForm::of(&refused), form);
        assert_eq!(decode::<Refused, _>(&refused), Ok(vec![0]));
    }
    cluster.stop().await;
}

/// Has a replica created, and the range hibernate and wake.
async fn use_all_payloads(cluster: &Cluster, from: u64, to: u64) {
    cluster.move_replica(R, from, to).await;
    let stores = || cluster.stores().filter_map(|(_, store)| store.replica(R));
    let is_asleep = || stores().all(|replica| replica.hibernation().is_asleep());
    cluster.wait_for("the range sleeps", is_asleep).await;
    cluster.write(vec![put("k", "v")]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stores_cooperate_before_during_and_after_a_raise_of_the_version() {
    let hibernate_after = Duration::from_millis(200);
    let cluster = Cluster::start(4, StoreTuning { hibernate_after, ..Default::default() }).await;
    let messages = count_messages(&cluster);
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    cluster.raise_version(ClusterVersion::NODE_LOGS).await;
    use_all_payloads(&cluster, 3, 4).await;
    assert_eq!(messages(), 0, "older nodes cannot read messages");
    // Node 1 learns the new version before the others.
    cluster.store(1).set_cluster_version(ClusterVersion::STORE_MESSAGES);
    cluster.lead(R, 1).await;
    use_all_payloads(&cluster, 4, 3).await;
    assert!(messages() > 0);
    cluster.raise_version(ClusterVersion::STORE_MESSAGES).await;
    use_all_payloads(&cluster, 3, 4).await;
    cluster.stop().await;
}
