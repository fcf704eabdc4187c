//! Leaders tell the other replicas which columns queries read, and learn who has stored them.
//!
//! These are hints between nodes, outside the log: they wake no range, and a lost one is repeated.

use super::space::has_capacity;
use super::wire::{self, RangeWants};
use crate::context::{StoreContext, StoreMethod, decode_message};
use crate::replica::Replica;
use crate::store::replica_table::ReplicaTable;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use isotherm_columns::Want;
use isotherm_proto::internal::{self as pb, ColumnState};
use isotherm_types::{ClusterVersion, KeyRange, NodeId, Timestamp};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// A replica counts as stored while it lacks fewer rows than this number of chunks has. A time window always lacks its newest.
const LACKING_CHUNKS_MAX: usize = 5;

/// Runs until the store stops.
pub async fn announce_columns(ctx: Arc<StoreContext>, replicas: Arc<ReplicaTable>) {
    let rounds = async {
        // Each node has one call at a time, for which no round waits.
        let (mut calls, mut busy) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            let end = tokio::time::Instant::now() + ctx.tuning.round_interval();
            for (node, ranges) in due_by_node(&ctx, &replicas, &busy) {
                busy.insert(node);
                calls.push(tell(ctx.clone(), replicas.clone(), node, ranges));
            }
            while let Ok(Some(node)) = tokio::time::timeout_at(end, calls.next()).await {
                busy.remove(&node);
            }
            tokio::time::sleep_until(end).await;
        }
    };
    ctx.stop.run_until_cancelled(rounds).await;
}

/// What this round has to say to the nodes that are not `busy`. This node is one of them.
fn due_by_node(
    ctx: &StoreContext,
    replicas: &ReplicaTable,
    busy: &BTreeSet<NodeId>,
) -> BTreeMap<NodeId, Vec<RangeWants>> {
    let mut due = BTreeMap::<NodeId, Vec<RangeWants>>::new();
    if ctx.cluster_version() < ClusterVersion::STORED_COLUMNS {
        return due;
    }
    for replica in replicas.all() {
        let (wants, peers) = (replica.wanted_columns(), &replica.column_peers);
        let leadership = if wants.is_empty() { None } else { replica.leadership() };
        let Some(leadership) = leadership else {
            peers.forget();
            continue;
        };
        let descriptor = replica.descriptor();
        peers.begin_round(leadership.term, &wants, &descriptor);
        for member in descriptor.replicas.iter() {
            if !busy.contains(&member.node) && peers.take_if_due(member.id) {
                let of =
                    RangeWants { range: replica.range, replica: member.id, wants: wants.clone() };
                due.entry(member.node).or_default().push(of);
            }
        }
    }
    due.values_mut().for_each(|ranges| ranges.sort_by_key(|of| of.range));
    due
}

/// Notes what `node` answers for each of the `ranges`, and returns it.
async fn tell(
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    node: NodeId,
    ranges: Vec<RangeWants>,
) -> NodeId {
    let mut rest = ranges.as_slice();
    while !rest.is_empty() {
        let states = ask(&ctx, &replicas, node, wire::first_message(rest)).await;
        // After a failure the others need not wait for a timeout each.
        let (told, others) = rest.split_at(states.as_ref().map_or(rest.len(), Vec::len));
        for (at, of) in told.iter().enumerate() {
            if let Some(replica) = replicas.get(of.range) {
                replica.column_peers.note(of.replica, states.as_ref().map(|states| states[at]));
            }
        }
        rest = others;
    }
    node
}

async fn ask(
    ctx: &Arc<StoreContext>,
    replicas: &Arc<ReplicaTable>,
    node: NodeId,
    message: pb::WantedColumns,
) -> Option<Vec<ColumnState>> {
    let payload = Bytes::from(message.encode_to_vec());
    let response = if node == ctx.node {
        answer_wanted_columns(ctx, replicas, &payload).await.ok()?
    } else {
        let header = StoreMethod::WantedColumns.to_node();
        ctx.sender.call(node, header, payload, CALL_TIMEOUT).await.ok()?
    };
    let pb::ColumnStates { states } = decode_message(&response).ok()?;
    let known = |state: i32| ColumnState::try_from(state).unwrap_or(ColumnState::Unable);
    (states.len() == message.ranges.len()).then(|| states.into_iter().map(known).collect())
}

/// Answers [`StoreMethod::WantedColumns`]. An error is the reason of a refusal.
pub async fn answer_wanted_columns(
    ctx: &Arc<StoreContext>,
    replicas: &Arc<ReplicaTable>,
    payload: &[u8],
) -> Result<Bytes, String> {
    let (ranges, ctx, replicas) = (wire::decode(payload)?, ctx.clone(), replicas.clone());
    let answer = move || {
        let lacking = if has_capacity(&ctx) { ColumnState::Storing } else { ColumnState::Unable };
        let state = |of: &RangeWants| {
            // A learner can be told before it is created. It is then told again.
            let replica = replicas.get(of.range).filter(|replica| replica.id == of.replica);
            let Some(replica) = replica else { return lacking };
            for want in of.wants.iter().rev() {
                replica.columns.want(&want.span, &want.fields, want.idle_hours, &ctx.columns);
            }
            if has_stored(&ctx, &replica, &of.wants) { ColumnState::Stored } else { lacking }
        };
        pb::ColumnStates { states: ranges.iter().map(state).map(i32::from).collect() }
    };
    let states = isotherm_task::blocking(answer).await.map_err(|error| error.to_string())?;
    Ok(states.encode_to_vec().into())
}

/// Blocking.
fn has_stored(ctx: &StoreContext, replica: &Replica, told: &[Want]) -> bool {
    let descriptor = replica.descriptor();
    replica.has_stored_columns()
        && replica.has_lasting_rows()
        // Otherwise it has not applied a merge yet.
        && told.iter().all(|want| descriptor.span.covers(&want.span))
        && replica.covered_columns.growth(&replica.wanted_columns()).is_some_and(|spans| have_few_rows(ctx, &spans))
}

/// Blocking.
fn have_few_rows(ctx: &StoreContext, spans: &[KeyRange]) -> bool {
    let mut left = LACKING_CHUNKS_MAX * ctx.tuning.column_chunk_rows;
    spans.iter().all(|span| {
        let snapshot = ctx.data.snapshot();
        let visited = snapshot.visit(span, Timestamp::MAX, true, |_| {
            left = left.saturating_sub(1);
            if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        visited.is_ok() && left > 0
    })
}
