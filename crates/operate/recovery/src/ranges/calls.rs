//! Requests to the meta service and to the nodes. Each has a time limit, and is sent once.

use super::error::RecoveryError;
use super::planner::{Replica, ReplicaInventory, unsettled};
use futures::future::try_join_all;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::range_recovery_service_client::RangeRecoveryServiceClient;
use isotherm_proto::internal::survivor_service_client::SurvivorServiceClient;
use isotherm_transport::{Channel, MetaClient, MetaLink, Recipient, channel_as, status_text};
use isotherm_types::limits::{MESSAGE_BYTES_MAX, RANGES_MAX};
use isotherm_types::{Key, NodeId, RangeDescriptor, RangeId, RangeMap, ReplicaId, Timestamp};
use std::time::Duration;
use tonic::service::interceptor::InterceptedService;
use tonic::{Response, Status};

const META_TIMEOUT: Duration = Duration::from_secs(6);
/// For a node that sends no heartbeats.
const DOWN_TIMEOUT: Duration = Duration::from_secs(3);
/// A node may have to read or apply long logs.
const NODE_TIMEOUT: Duration = Duration::from_secs(120);
/// Nodes that are asked concurrently.
pub(super) const NODES_AT_ONCE: usize = 64;

async fn within<T>(
    limit: Duration,
    address: &str,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, WireError> {
    let (code, why) = match tokio::time::timeout(limit, call).await {
        Ok(Ok(response)) => return Ok(response.into_inner()),
        Ok(Err(status)) => match status.code() {
            tonic::Code::PermissionDenied | tonic::Code::Unauthenticated => {
                (Code::Condition, status.message().to_owned())
            }
            tonic::Code::Unimplemented => {
                (Code::Incompatible, "this process knows no recovery: upgrade it".to_owned())
            }
            _ => (Code::Unavailable, status_text(&status)),
        },
        Err(_) => (Code::Unavailable, "no response in time".to_owned()),
    };
    Err(WireError::new(code, format!("{address}: {why}")))
}

fn connect(link: &MetaLink, recipient: Recipient, address: &str) -> Result<Channel, WireError> {
    channel_as(address, link.credentials())
        .map(|channel| channel.to(recipient))
        .map_err(|error| WireError::new(Code::Unavailable, error.to_string()))
}

fn connect_node(link: &MetaLink, node: &pb::RecoveryNode) -> Result<Channel, WireError> {
    connect(link, Recipient::node(link.cluster(), NodeId(node.id)), &node.address)
}

/// A request to the leader of the meta service.
pub(super) enum MetaCall {
    Get,
    Begin(pb::BeginRecoveryRequest),
    Replace(Vec<pb::Descriptor>),
    Finish,
    Acknowledge,
}

fn with_advice(mut error: WireError) -> WireError {
    if matches!(error.code(), Code::Unavailable | Code::NotLeader) {
        error.0.message += ". This needs the meta service: if its disks are lost, run `isotherm recover meta` first";
    }
    error
}

pub(super) async fn ask_meta(
    link: &MetaLink,
    plan: u64,
    call: MetaCall,
) -> Result<pb::RecoveryState, WireError> {
    let known =
        link.ask(META_TIMEOUT, |mut meta| async move {
            meta.members(pb::MembersRequest::default()).await
        })
        .await
        .map_err(with_advice)?;
    let Some(leader) = known.members.iter().find(|member| member.id == known.leader) else {
        link.forget_leader();
        return Err(WireError::new(Code::Unavailable, "no leader of the meta service is known"));
    };
    let member = Recipient::member(link.cluster(), NodeId(leader.id));
    let named = InterceptedService::new(connect(link, member, &leader.address)?, link.naming());
    let mut client = RangeRecoveryServiceClient::new(named);
    let name = pb::RecoveryName { cluster_id: link.cluster(), plan };
    let response = async move {
        match call {
            MetaCall::Get => client.get_recovery(name).await,
            MetaCall::Begin(begin) => {
                client.begin_recovery(pb::BeginRecoveryRequest { name: Some(name), ..begin }).await
            }
            MetaCall::Replace(ranges) => {
                client.replace_ranges(pb::ReplaceRangesRequest { name: Some(name), ranges }).await
            }
            MetaCall::Finish => client.finish_recovery(name).await,
            MetaCall::Acknowledge => client.acknowledge_loss(name).await,
        }
    };
    let mut state = within(META_TIMEOUT, &leader.address, Box::pin(response)).await?;
    link.check(state.error.take())?;
    Ok(state)
}

/// For a node that is asked to take part in `plan`: all excluded nodes. Fails unless that plan is running.
pub async fn exclusions_of(link: &MetaLink, plan: u64) -> Result<Vec<NodeId>, WireError> {
    let state = ask_meta(link, plan, MetaCall::Get).await?;
    if state.plan != plan || !state.is_running {
        return Err(WireError::new(Code::Condition, "this recovery is not running"));
    }
    Ok(state.excluded.into_iter().map(NodeId).collect())
}

/// The timestamp of the last recovery that may have lost writes, or of the founding. `None`: the cluster version is too old
/// to have it.
pub async fn history_beginning(link: &MetaLink) -> Result<Option<Timestamp>, WireError> {
    let call =
        |mut meta: MetaClient| async move { meta.get_history(pb::GetHistoryRequest {}).await };
    let response = link.ask(META_TIMEOUT, call).await?;
    match link.check(response.error) {
        Err(error) if error.code() == Code::Condition => Ok(None),
        checked => checked.map(|()| (response.begins > 0).then_some(Timestamp(response.begins))),
    }
}

async fn map(link: &MetaLink) -> Result<RangeMap, RecoveryError> {
    let (mut ranges, mut start) = (Vec::new(), Key::new());
    loop {
        let span = Some(pb::KeyRange { start: std::mem::take(&mut start), end: Key::new() });
        let request = pb::GetRangesRequest { span, ..Default::default() };
        let page = link
            .ask(META_TIMEOUT, |mut meta| async move { meta.get_ranges(request).await })
            .await?;
        link.check(page.error)?;
        for location in page.ranges {
            let range = RangeDescriptor::try_from(location.descriptor.unwrap_or_default())?;
            start = range.span.end().clone();
            ranges.push(range);
        }
        if start.is_empty() || ranges.len() > 2 * RANGES_MAX {
            let mut map = RangeMap::default();
            map.apply(&ranges).map_err(|_| unsettled())?;
            return Ok(map);
        }
    }
}

/// The replicas of a node; `None` if it is lost: neither the meta service nor this process hears from it.
async fn replicas_of(
    link: &MetaLink,
    node: &pb::RecoveryNode,
) -> Result<Option<Vec<Replica>>, RecoveryError> {
    let id = NodeId(node.id);
    let silent = |why: &str| match node.is_down {
        true => Ok(None),
        false => Err(RecoveryError::Unavailable(format!(
            "node {id} is not known to be down, but cannot be asked: {why}"
        ))),
    };
    let mut client = match connect_node(link, node) {
        Ok(channel) => {
            SurvivorServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
        }
        Err(error) => return silent(&error.0.message),
    };
    // An empty page tells quickly who has the address.
    let probe = client.list_copies(pb::ListCopiesRequest { after: u64::MAX });
    let limit = if node.is_down { DOWN_TIMEOUT } else { NODE_TIMEOUT };
    let expected = (link.cluster(), node.id);
    match within(limit, &node.address, probe).await {
        Err(error) if error.code() == Code::Condition => return Err(error.into()),
        Err(error) => return silent(&error.0.message),
        Ok(page) if page.error.is_none() && (page.cluster_id, page.node_id) != expected => {
            return silent("another node has its address");
        }
        Ok(_) => {}
    }
    let mut replicas: Vec<Replica> = Vec::new();
    while replicas.len() <= 2 * RANGES_MAX {
        let after = replicas.last().map_or(0, |replica| replica.applied.id.get());
        let page = within(
            NODE_TIMEOUT,
            &node.address,
            client.list_copies(pb::ListCopiesRequest { after }),
        )
        .await?;
        check(node, page.error)?;
        if (page.cluster_id, page.node_id) != expected {
            break;
        }
        if page.copies.is_empty() {
            return Ok(Some(replicas));
        }
        for copy in page.copies {
            replicas.push(Replica {
                node: id,
                id: ReplicaId(copy.replica_id),
                applied: copy.applied.unwrap_or_default().try_into()?,
                logged: copy.logged.unwrap_or_default().try_into()?,
                last: (copy.last_term, copy.last_leader, copy.last_index),
                applied_ts: Timestamp(copy.applied_ts),
                has_rows: copy.has_rows,
                is_damaged: copy.is_damaged,
                voting_disabled: copy.voting_disabled,
                leads: copy.leads,
                interim_from: (copy.interim_from != 0).then_some(copy.interim_from),
                frozen_into: (copy.frozen_into != 0).then_some(RangeId(copy.frozen_into)),
            });
        }
    }
    Err(unsettled())
}

fn check(node: &pb::RecoveryNode, error: Option<pb::Error>) -> Result<(), WireError> {
    error.map_or(Ok(()), |error| {
        Err(WireError::new(error.code(), format!("node n{}: {}", node.id, error.message)))
    })
}

pub(super) async fn inventory(
    link: &MetaLink,
    nodes: &[pb::RecoveryNode],
) -> Result<ReplicaInventory, RecoveryError> {
    let mut inventory = ReplicaInventory { map: map(link).await?, ..ReplicaInventory::default() };
    for some in nodes.chunks(NODES_AT_ONCE) {
        let calls: Vec<_> = some.iter().map(|node| replicas_of(link, node)).collect();
        let responses = try_join_all(calls).await?;
        for (node, replicas) in some.iter().zip(responses) {
            if let Some(replicas) = replicas {
                inventory.responding.insert(NodeId(node.id));
                inventory.replicas.extend(replicas);
            }
        }
    }
    Ok(inventory)
}

/// The next attempts of transactions that `node` knows of; empty after the last one.
pub(super) async fn attempts(
    link: &MetaLink,
    node: &pb::RecoveryNode,
    after: Option<pb::AttemptPlace>,
) -> Result<Vec<pb::AttemptCopy>, RecoveryError> {
    let mut client = SurvivorServiceClient::new(connect_node(link, node)?)
        .max_decoding_message_size(MESSAGE_BYTES_MAX);
    let call = client.list_attempts(pb::ListAttemptsRequest { cluster_id: link.cluster(), after });
    let page = within(NODE_TIMEOUT, &node.address, call).await?;
    check(node, page.error)?;
    Ok(page.attempts)
}

/// Sends `node` one request for each batch. With an empty batch it only stores the exclusions.
pub(super) async fn force(
    link: &MetaLink,
    plan: u64,
    node: &pb::RecoveryNode,
    batches: Vec<Vec<pb::ForcedRange>>,
) -> Result<(), WireError> {
    let mut client = SurvivorServiceClient::new(connect_node(link, node)?);
    let name = Some(pb::RecoveryName { cluster_id: link.cluster(), plan });
    for ranges in batches {
        let call = client.force_ranges(pb::ForceRangesRequest { name, node_id: node.id, ranges });
        check(node, within(NODE_TIMEOUT, &node.address, call).await?.error)?;
    }
    Ok(())
}
