//! Makes, checks and applies plans.
//!
//! No progress is stored. Every attempt plans again from what the nodes have, and does what is left if the operator's plan
//! includes that. So any process can fail at any step.

use super::calls::{MetaCall, NODES_AT_ONCE, ask_meta, attempts, force, inventory};
use super::error::RecoveryError;
use super::plan::Plan;
use super::planner::{Layout, ReplicaInventory, layout, map_changes, unsettled};
use super::transactions::{Attempts, lower_times};
use futures::FutureExt;
use futures::future::{BoxFuture, try_join_all};
use isotherm_proto::internal as pb;
use isotherm_transport::MetaLink;
use isotherm_types::limits::RECOVERY_RANGES_MAX;
use isotherm_types::{ClusterId, Fault, NodeId, RangeDescriptor, RangeId, RangeMap};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

const PAUSE: Duration = Duration::from_millis(200);
/// Number of versions that new ranges skip. Lost nodes, and the caches of clients, can know later ones than the survivors.
const VERSION_GAP: u64 = 1_000_000;

/// How far a plan was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// Nothing was changed.
    New,
    /// Its nodes are excluded.
    Begun,
    /// Nothing is left to do.
    Complete,
}

/// Recovers the ranges of one cluster. Needs the role admin. Its futures can be dropped at any time.
pub struct RangeRecovery {
    link: MetaLink,
    patience: Duration,
}

/// The cluster at one time.
struct Situation {
    state: pb::RecoveryState,
    map: RangeMap,
    responding: BTreeSet<NodeId>,
    layout: Layout,
    /// For each intact range the node with the latest log.
    latest: BTreeMap<RangeId, NodeId>,
    /// What is left to do.
    needed: Plan,
}

impl RangeRecovery {
    /// For the meta service at these addresses. A step that finds a process unavailable is repeated for `patience`.
    pub fn new(meta: Vec<String>, patience: Duration) -> Self {
        Self { link: MetaLink::new(meta), patience }
    }

    /// Asks all processes and makes a plan. Changes nothing.
    pub async fn plan(&self) -> Result<Plan, RecoveryError> {
        self.repeat(|| self.plan_once().boxed()).await
    }

    /// Fails if [`Self::apply`] would refuse the plan now. Changes nothing.
    pub async fn check(&self, plan: &Plan, allow_empty: bool) -> Result<Progress, RecoveryError> {
        let progress = match self.repeat(|| self.compare(plan).boxed()).await? {
            None => return Ok(Progress::Complete),
            Some(now) if now.state.plan == plan.id() => Progress::Begun,
            Some(_) => Progress::New,
        };
        check_emptied(plan, allow_empty).map(|()| progress)
    }

    /// The same plan, with the transactions added that have come into doubt since it was made. Call it before
    /// [`Self::apply`], after which their intents and records vanish. Changes nothing.
    pub async fn refresh(&self, plan: &Plan) -> Result<Plan, RecoveryError> {
        self.repeat(|| self.refresh_once(plan).boxed()).await
    }

    /// Executes what is left of `plan`. Afterwards every key is in a range with a quorum, and the scheduler adds replicas.
    pub async fn apply(&self, plan: &Plan, allow_empty: bool) -> Result<(), RecoveryError> {
        self.repeat(|| self.continue_ranges(plan, allow_empty).boxed()).await?;
        self.repeat(|| self.finish(plan).boxed()).await
    }

    /// Removes the possible loss from the status. Returns whether there was one.
    pub async fn acknowledge(&self) -> Result<bool, RecoveryError> {
        let state = self.repeat(|| self.ask(0, MetaCall::Get).boxed()).await?;
        let plan = state.plan;
        if state.has_loss {
            self.repeat(|| self.ask(plan, MetaCall::Acknowledge).boxed()).await?;
        }
        Ok(state.has_loss)
    }

    async fn repeat<'a, T>(
        &self,
        attempt: impl Fn() -> BoxFuture<'a, Result<T, RecoveryError>>,
    ) -> Result<T, RecoveryError> {
        let mut first_failure = None;
        loop {
            let error = match attempt().await {
                Err(error @ RecoveryError::Unavailable(_)) => error,
                result => return result,
            };
            if first_failure.get_or_insert_with(Instant::now).elapsed() >= self.patience {
                return Err(error);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn ask(&self, plan: u64, call: MetaCall) -> Result<pb::RecoveryState, RecoveryError> {
        Ok(ask_meta(&self.link, plan, call).await?)
    }

    async fn look(&self, state: pb::RecoveryState) -> Result<Situation, RecoveryError> {
        let inventory = inventory(&self.link, &state.nodes).await?;
        if inventory.responding.is_empty() {
            return Err(RecoveryError::Unavailable(
                "no node responds: start one, if necessary with an empty data directory".to_owned(),
            ));
        }
        let layout = layout(&inventory)?;
        layout.check_caught_up()?;
        let mut lost = layout.absent.clone();
        lost.extend(state.nodes.iter().map(|node| NodeId(node.id)));
        lost.retain(|node| {
            !inventory.responding.contains(node) && !state.excluded.contains(&node.get())
        });
        let needed = Plan {
            cluster: ClusterId(self.link.cluster()),
            follows: state.plan,
            lost,
            pieces: layout.pieces.clone(),
            damaged: layout.damaged.clone(),
            transactions: Vec::new(),
            omits_transactions: false,
        };
        let latest = latest_logs(&inventory, &layout);
        Ok(Situation {
            state,
            map: inventory.map,
            responding: inventory.responding,
            layout,
            latest,
            needed,
        })
    }

    /// Adds the transactions to `plan` that are in doubt `now`. Those that it has stay: a part of it may be applied.
    async fn add_transactions(
        &self,
        now: &Situation,
        mut plan: Plan,
    ) -> Result<Plan, RecoveryError> {
        let mut found = Attempts::new(&now.needed.pieces, &now.latest);
        for node in &now.state.nodes {
            let (id, mut after) = (NodeId(node.id), None);
            while now.responding.contains(&id) && !found.is_full() {
                let page = match attempts(&self.link, node, after).await {
                    Ok(page) => page,
                    Err(error @ RecoveryError::Unavailable(_)) => return Err(error),
                    // A report must not prevent the recovery.
                    Err(_) => {
                        plan.omits_transactions = true;
                        break;
                    }
                };
                page.iter().for_each(|copy| found.add(id, copy));
                after = page.last().and_then(|copy| copy.place);
                if after.is_none() {
                    break;
                }
            }
        }
        let listed: BTreeSet<u128> = plan.transactions.iter().map(|one| one.id).collect();
        plan.transactions
            .extend(found.in_doubt().into_iter().filter(|one| !listed.contains(&one.id)));
        plan.omits_transactions |= found.is_full();
        Ok(plan)
    }

    async fn refresh_once(&self, plan: &Plan) -> Result<Plan, RecoveryError> {
        let Some(now) = self.compare(plan).await? else { return Ok(plan.clone()) };
        self.add_transactions(&now, plan.clone()).await
    }

    async fn plan_once(&self) -> Result<Plan, RecoveryError> {
        let state = self.ask(0, MetaCall::Get).await?;
        let Situation { state, needed, .. } = self.look(state).await?;
        if !state.is_running
            && (needed.pieces.is_empty() || (needed.lost.is_empty() && state.plan == 0))
        {
            return Err(RecoveryError::Healthy);
        }
        // Nodes respond at different moments, so the child of a split can be missing once.
        tokio::time::sleep(PAUSE).await;
        let now = self.look(state).await?;
        let again = now.needed.clone();
        needed
            .check_includes(&again)
            .and_then(|()| again.check_includes(&needed))
            .map_err(|_| unsettled())?;
        let mut plan = self.add_transactions(&now, again).await?;
        lower_times(&mut plan.pieces, &plan.transactions);
        Ok(plan)
    }

    /// The situation, if `plan` fits it. `None`: the plan is complete.
    async fn compare(&self, plan: &Plan) -> Result<Option<Situation>, RecoveryError> {
        let state = self.ask(0, MetaCall::Get).await?;
        if plan.cluster.get() != self.link.cluster() {
            return Err(RecoveryError::Refused(format!(
                "the plan is for another cluster, {}",
                plan.cluster
            )));
        }
        let has_begun = state.plan == plan.id();
        if has_begun && !state.is_running {
            return Ok(None);
        }
        if !has_begun && state.plan != plan.follows {
            return Err(RecoveryError::Outdated("another recovery has begun since".to_owned()));
        }
        let now = self.look(state).await?;
        if let Some(node) = plan.lost.intersection(&now.responding).next() {
            return Err(RecoveryError::Outdated(format!("node {node} responds")));
        }
        plan.check_includes(&now.needed)?;
        if !has_begun {
            now.needed.check_includes(plan)?;
            if plan.pieces.is_empty() && !now.state.is_running {
                return Err(RecoveryError::Healthy);
            }
        }
        Ok(Some(now))
    }

    async fn continue_ranges(&self, plan: &Plan, allow_empty: bool) -> Result<(), RecoveryError> {
        let Some(now) = self.compare(plan).await? else { return Ok(()) };
        check_emptied(plan, allow_empty)?;
        let id = plan.id();
        let state = self.ask(id, begin(&now.needed, plan)).await?;
        after_step(1)?;
        let only_exclusions =
            state.nodes.iter().map(|node| (NodeId(node.id), vec![Vec::new()])).collect();
        self.force_all(id, &state.nodes, only_exclusions).await?;
        after_step(2)?;
        // Until now a lost node could return and change the copies.
        let Some(now) = self.compare(plan).await? else { return Ok(()) };
        let first = self.ask(id, begin(&now.needed, plan)).await?.first_range_id;
        self.force_all(id, &now.state.nodes, orders(&now, first)).await?;
        after_step(3)
    }

    async fn force_all(
        &self,
        plan: u64,
        nodes: &[pb::RecoveryNode],
        mut orders: Orders,
    ) -> Result<(), RecoveryError> {
        for some in nodes.chunks(NODES_AT_ONCE) {
            let mut calls = Vec::new();
            for node in some {
                calls.push(force(
                    &self.link,
                    plan,
                    node,
                    orders.remove(&NodeId(node.id)).unwrap_or_default(),
                ));
            }
            try_join_all(calls).await?;
        }
        Ok(())
    }

    async fn finish(&self, plan: &Plan) -> Result<(), RecoveryError> {
        let Some(now) = self.compare(plan).await? else { return Ok(()) };
        if !now.needed.pieces.is_empty() {
            return Err(unsettled());
        }
        let id = plan.id();
        for batch in batches(map_changes(&now.map, &now.layout.intact)) {
            let ranges = batch.iter().map(pb::Descriptor::from).collect();
            self.ask(id, MetaCall::Replace(ranges)).await?;
        }
        after_step(4)?;
        self.ask(id, MetaCall::Finish).await.map(drop)
    }
}

fn latest_logs(inventory: &ReplicaInventory, layout: &Layout) -> BTreeMap<RangeId, NodeId> {
    let intact: BTreeSet<RangeId> = layout.intact.iter().map(|range| range.id).collect();
    let mut copies: Vec<_> = inventory
        .replicas
        .iter()
        .filter(|copy| copy.has_rows && intact.contains(&copy.applied.id))
        .collect();
    // The last one of each range stays in the map.
    copies.sort_by_key(|copy| (copy.last, copy.applied_ts));
    let mut latest = BTreeMap::new();
    latest.extend(copies.iter().map(|copy| (copy.applied.id, copy.node)));
    latest
}

fn check_emptied(plan: &Plan, allow_empty: bool) -> Result<(), RecoveryError> {
    match plan.emptied() {
        spans if spans > 0 && !allow_empty => Err(RecoveryError::NoCopy(spans)),
        _ => Ok(()),
    }
}

fn after_step(step: u64) -> Result<(), RecoveryError> {
    match Fault::StopAtRecoveryStep.value() == step {
        true => Err(RecoveryError::Failed("stopped by a fault switch".to_owned())),
        false => Ok(()),
    }
}

fn begin(needed: &Plan, plan: &Plan) -> MetaCall {
    let (pieces, emptied) = (&needed.pieces, needed.emptied());
    let times = pieces
        .iter()
        .filter_map(|piece| piece.survivor)
        .map(|survivor| survivor.complete_until.get())
        .chain(plan.transactions.iter().map(|transaction| transaction.after.get()));
    let ends = pieces.first().zip(pieces.last());
    MetaCall::Begin(pb::BeginRecoveryRequest {
        name: None,
        follows: needed.follows,
        lost: needed.lost.iter().map(|node| node.get()).collect(),
        continued: (pieces.len() - emptied) as u32,
        emptied: emptied as u32,
        complete_until: times.min().unwrap_or(u64::MAX),
        span: ends.map(|(first, last)| pb::KeyRange {
            start: first.span.start().clone(),
            end: last.span.end().clone(),
        }),
    })
}

/// The requests for each node.
type Orders = BTreeMap<NodeId, Vec<Vec<pb::ForcedRange>>>;

/// The new ranges, with ids from `first` on.
fn orders(now: &Situation, first: u64) -> Orders {
    // The same node in every attempt, so that it refuses a second range for the same keys.
    let for_empty = now.responding.first().copied().unwrap_or_default();
    let mut by_node: BTreeMap<NodeId, Vec<pb::ForcedRange>> = BTreeMap::new();
    for (id, piece) in (first..).zip(&now.needed.pieces) {
        let (node, source) =
            piece.survivor.map_or((for_empty, 0), |survivor| (survivor.node, survivor.range.get()));
        let mut range = RangeDescriptor::first(RangeId(id), piece.span.clone(), &[node]);
        // With `first` it is also above the ranges of an earlier attempt whose node was lost.
        range.epoch.version = now.layout.version + VERSION_GAP + first;
        by_node
            .entry(node)
            .or_default()
            .push(pb::ForcedRange { descriptor: Some((&range).into()), source });
    }
    let mut orders = Orders::new();
    for (node, ranges) in by_node {
        // A source ends with the first request that names it.
        let by_source = ranges.chunk_by(|a, b| a.source == b.source && a.source != 0);
        orders.insert(node, batches(by_source.map(<[_]>::to_vec).collect()));
    }
    orders
}

/// Fills requests with `groups`, and divides none of them.
fn batches<T>(groups: Vec<Vec<T>>) -> Vec<Vec<T>> {
    let mut batches: Vec<Vec<T>> = Vec::new();
    for group in groups {
        match batches.last_mut() {
            Some(last) if last.len() + group.len() <= RECOVERY_RANGES_MAX => last.extend(group),
            _ => batches.push(group),
        }
    }
    batches
}
