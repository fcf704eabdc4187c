//! Keeps the messages of other groups away from the group of this member.
//!
//! The transport compares the clusters of two processes when a link is opened. That is not enough for a member with an empty
//! directory, which has no cluster yet, and may be about to found its own at the address of a member of another one.

use crate::member::{MemberClient, Meta};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use isotherm_raft_transport::Inbox;
use isotherm_transport::{
    FrameHandler, Header, StreamReceiver, StreamSender, TransportError, is_superseded,
};
use isotherm_types::{ClusterId, NodeId};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Passes on only the messages of the other members.
#[derive(Clone)]
pub(super) struct OwnMembers {
    inbox: Inbox,
    meta: Arc<Meta>,
    client: Arc<dyn MemberClient>,
    /// The cluster that another member has reported while this one had none; 0: none.
    confirmed: Arc<AtomicU64>,
}

impl OwnMembers {
    pub fn new(inbox: Inbox, meta: Arc<Meta>, client: Arc<dyn MemberClient>) -> Self {
        Self { inbox, meta, client, confirmed: Arc::default() }
    }

    async fn check(&self, header: &Header) -> Result<(), String> {
        let (from, named) = (NodeId(header.from_node), ClusterId(header.cluster_id));
        let table = self.meta.member_table();
        // Members send their generation as their incarnation. One without a state may join any newer one.
        let (theirs, ours) = (header.from_incarnation, table.generation);
        if is_superseded(theirs, ours)
            || (self.meta.has_generation() && is_superseded(ours, theirs))
        {
            return Err(format!("this member belongs to generation {ours}, not to {theirs}"));
        }
        if table.removed.contains(&from) {
            return Err(format!("member {} was removed", from.get()));
        }
        let Some(address) = table.addresses.get(&from).filter(|_| from != self.meta.me()) else {
            // It may have been added while this member was down. A leader knows all members.
            let may_be_new = from != self.meta.me()
                && self.meta.cluster() == Some(named)
                && !self.meta.is_acknowledged();
            return may_be_new
                .then_some(())
                .ok_or_else(|| format!("this member does not know member {}", from.get()));
        };
        let is_own = match self.meta.cluster() {
            // Such a sender votes only after all members of its `--join` have reported the same members.
            _ if named.get() == 0 => true,
            Some(own) => own == named,
            None => self.is_cluster_at(address, named).await,
        };
        is_own
            .then_some(())
            .ok_or_else(|| format!("this member does not belong to cluster {named}"))
    }

    async fn is_cluster_at(&self, address: &str, cluster: ClusterId) -> bool {
        if self.confirmed.load(Ordering::Acquire) == cluster.get() {
            return true;
        }
        let report = tokio::time::timeout(QUERY_TIMEOUT, self.client.report(address)).await;
        let is_there = matches!(report, Ok(Ok(report)) if report.cluster == Some(cluster));
        if is_there {
            self.confirmed.store(cluster.get(), Ordering::Release);
        }
        is_there
    }
}

impl FrameHandler for OwnMembers {
    fn call(&self, header: Header, payload: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let own = self.clone();
        Box::pin(async move {
            own.check(&header).await?;
            own.inbox.call(header, payload).await
        })
    }

    fn stream(
        &self,
        header: Header,
        inbound: StreamReceiver,
        outbound: StreamSender,
    ) -> BoxFuture<'static, ()> {
        let own = self.clone();
        Box::pin(async move {
            if own.check(&header).await.is_ok() {
                own.inbox.stream(header, inbound, outbound).await;
            }
        })
    }

    fn snapshot(
        &self,
        header: Header,
        chunks: BoxStream<'static, Result<Bytes, TransportError>>,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        let own = self.clone();
        Box::pin(async move {
            own.check(&header).await?;
            own.inbox.snapshot(header, chunks).await
        })
    }
}
