//! Members after a recovery of the service.
#![allow(clippy::unwrap_used)]

use super::fixtures::member;
use crate::member::{MemberClient, MemberReport};
use crate::membership::{MemberOrder, order_members};
use crate::state::{Command, MemberTable};
use futures::future::BoxFuture;
use isotherm_types::NodeId;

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
