//! Sends requests to other members and handles theirs.

use super::applied::StateMachine;
use super::member::{Group, MemberRole};
use super::method::GroupMethod;
use super::snapshot::collect;
use crate::condition::CheckClaim;
use crate::consensus::Instance;
use crate::sender::{FrameHeader, FrameReceiver, FrameSink, FrameSource, SendError};
use crate::types::Entry;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use isotherm_codec as codec;
use isotherm_types::{NodeId, ReplicaId};
use std::sync::Arc;
use std::time::Duration;

impl<M: StateMachine> Group<M> {
    pub(super) async fn call_member(
        &self,
        member: u64,
        method: GroupMethod,
        payload: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, SendError> {
        let header = FrameHeader {
            range: self.key.range,
            from_replica: self.key.replica,
            to_replica: ReplicaId(member),
            method: method.number(),
        };
        self.sender.call(NodeId(member), header, payload, timeout).await
    }

    fn checked_instance(&self, header: &FrameHeader) -> Result<Arc<Instance>, String> {
        if header.range != self.key.range || header.to_replica != self.key.replica {
            let (range, replica) = (header.range, header.to_replica);
            return Err(format!("this process has no replica {replica} of {range}"));
        }
        if *self.role.borrow() == MemberRole::None {
            return Err("this member waits until all other members agree on the leader".into());
        }
        self.instance.load_full().ok_or_else(|| "this member is starting or stopping".into())
    }
}

impl<M: StateMachine> FrameReceiver for Group<M> {
    fn call(
        self: Arc<Self>,
        _from: NodeId,
        header: FrameHeader,
        payload: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async move {
            let instance = self.checked_instance(&header)?;
            let gate = instance.vote_gate(!self.votes());
            match GroupMethod::try_from(header.method)? {
                GroupMethod::Probe => match self.probe.is_responding().await {
                    true => Ok(Bytes::new()),
                    false => Err("the disk does not respond".into()),
                },
                GroupMethod::CheckVote => {
                    self.answer_vote_check(&instance, header.from_replica, &payload)
                }
                GroupMethod::Campaign => {
                    gate.check()?;
                    instance.campaign_for(header.from_replica, &payload).await?;
                    Ok(Bytes::new())
                }
                GroupMethod::Raft(method) => {
                    instance
                        .serve_call(method, payload, gate, &|_: &[Entry]| self.has_disk_space())
                        .await
                }
            }
        })
    }

    fn stream(
        self: Arc<Self>,
        _from: NodeId,
        header: FrameHeader,
        source: FrameSource,
        sink: FrameSink,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Ok(instance) = self.checked_instance(&header) {
                let group = self.clone();
                let has_disk_space = move |_: &[Entry]| group.has_disk_space();
                // The entries of this group are never provisional.
                let check: CheckClaim = Box::new(|_: &[u8]| std::future::pending().boxed());
                instance.serve_stream(source, sink, Box::new(has_disk_space), check, &|| {}).await;
            }
        })
    }

    fn snapshot(
        self: Arc<Self>,
        _from: NodeId,
        header: FrameHeader,
        chunks: BoxStream<'static, Result<Bytes, SendError>>,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async move {
            let instance = self.checked_instance(&header)?;
            if !self.has_disk_space() {
                return Err("the disk of this member is full".into());
            }
            let (vote, snapshot) = collect(chunks).await?;
            let response = instance.install_snapshot(vote, snapshot).await?;
            Ok(codec::encode(&response).into())
        })
    }
}
