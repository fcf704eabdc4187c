//! Members after a recovery of the service.
#![allow(clippy::unwrap_used)]

use super::fixtures::{FOUNDING, beat, member};
use super::test_member::TestMember;
use crate::member::{MemberClient, MemberReport, Meta};
use crate::membership::{MemberOrder, order_members};
use crate::process::compare_after_pause;
use crate::state::{Command, MemberTable};
use futures::future::BoxFuture;
use isotherm_proto::internal as pb;
use isotherm_raft::MemberRole;
use isotherm_types::{ClusterVersion, NodeId};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// The same member at every address.
struct Reporting(MemberReport);

impl MemberClient for Reporting {
    fn report<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<MemberReport, String>> {
        Box::pin(std::future::ready(Ok(self.0.clone())))
    }
}

fn recovered() -> MemberTable {
    let addresses = [(NodeId(1), "meta:1".to_owned())].into();
    MemberTable { generation: 1, revision: 1, addresses, ..MemberTable::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn former_member_is_neither_added_nor_taken_for_one_that_has_moved() {
    let dir = tempfile::tempdir().unwrap();
    let leader = member(dir.path()).await;
    let former = leader.parts.meta.report();
    leader.group.state().write().apply_command(1, Command::SetMembers(recovered()));
    for (id, why) in [(NodeId(2), "before a recovery"), (NodeId(1), "does not run at")] {
        let client = Reporting(MemberReport { member: id, ..former.clone() });
        let order = MemberOrder { add: Some((id, "127.0.0.1:1".to_owned())), remove: None };
        let refused = order_members(&leader.parts.meta, &client, &order).await.unwrap_err();
        assert!(refused.message.contains(why), "{refused}");
    }
    leader.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_with_an_identity_but_no_state_follows_a_recovered_service() {
    let dir = tempfile::tempdir().unwrap();
    let empty = TestMember::open(&Arc::default(), 2, 2, dir.path(), FOUNDING).await;
    for (role, generation) in [(MemberRole::Votes, 0), (MemberRole::None, 1)] {
        empty.group.take(role);
        let meta =
            Meta::new(empty.id(), Vec::new(), empty.group.clone(), Arc::new(AtomicU64::new(9)));
        meta.hear(recovered());
        assert_eq!(meta.member_table().generation, generation, "{role:?}");
    }
    empty.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_that_wakes_asks_a_node_whose_heartbeat_looks_recent() {
    let dir = tempfile::tempdir().unwrap();
    let leader = member(dir.path()).await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, supports_version) =
        (listener.local_addr().unwrap().to_string(), ClusterVersion::newest().to_wire());
    let request = pb::RegisterNodeRequest { address, supports_version, ..Default::default() };
    let node = leader.service.register_node(request).await.unwrap();
    leader.service.heartbeat(pb::HeartbeatRequest { supports_version, ..beat(&node) }).unwrap();
    tokio::select! {
        biased;
        accepted = listener.accept() => drop(accepted.unwrap()),
        ended = compare_after_pause(&leader.parts) => panic!("no node was asked: {ended:?}"),
    }
    leader.close().await;
}
