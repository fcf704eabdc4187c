//! `node list`, `show`, `drain`, `decommission` and their opposites.

use super::wait::Wait;
use super::{can_remove, can_stop, client, hot, zones};
use crate::args::{Global, NodeAdmin};
use crate::failure::{Failure, NOT_FOUND};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, NodeIntent, NodeState, NodeStatus, RangeLocation, Rule};
use isotherm_console::json;
use isotherm_types::labels::zone_of;
use isotherm_types::{KeyRange, NodeId, RangeId};
use std::time::{Duration, Instant};

/// Interval at which `--wait` polls the node.
const POLL: Duration = Duration::from_millis(300);
/// Interval at which `--wait` asks the scheduler what holds up the node.
const EXPLAIN_EVERY: Duration = Duration::from_secs(1);

fn node_row(node: &NodeStatus) -> Vec<String> {
    vec![
        node.id.to_string(),
        node.address.clone(),
        if node.intent == NodeIntent::Active || node.intent.as_str() == node.state.as_str() {
            node.state.to_string()
        } else {
            format!("{}, {}", node.state, node.intent)
        },
        node.replicas.to_string(),
        node.leaders.to_string(),
        format!("{} of {:.1}", hot::cores(node.load), node.capacity_cores),
        output::bytes(node.disk_free_bytes),
        format!("{:.1} s ago", node.last_heartbeat.as_secs_f64()),
    ]
}

const NODE_HEADER: [&str; 8] =
    ["NODE", "ADDRESS", "STATE", "RANGES", "LEADERS", "CORES", "DISK FREE", "HEARD"];

pub fn show_nodes(nodes: &[NodeStatus]) -> Result<(), Failure> {
    zones::table(
        &NODE_HEADER,
        nodes.iter().map(|node| (node_row(node), zone_of(&node.labels))).collect(),
    )
}

pub async fn run(global: &Global, command: NodeAdmin) -> Result<(), Failure> {
    let client = client(global)?;
    match command {
        NodeAdmin::CanRemove { addresses, staying } => {
            can_remove::run(global, &client, &addresses, &staying).await
        }
        NodeAdmin::List => {
            let nodes = client.admin().nodes().await?;
            match global.format() {
                OutputFormat::Json => output::json(&nodes.iter().map(json::node).collect()),
                OutputFormat::Table => show_nodes(&nodes),
            }
        }
        NodeAdmin::CanStop { id, wait, no_reserve } => {
            can_stop::node(global, &client, NodeId(id), wait, !no_reserve).await
        }
        NodeAdmin::Show { id } => show(global, &find(&client, id).await?),
        NodeAdmin::Drain { id, wait } => {
            let remaining = wait.then_some(Remaining::Leaders);
            set_intent(global, &client, id, NodeIntent::Draining, false, remaining).await
        }
        NodeAdmin::Decommission { id, dry_run: true, allow_zone_risk, .. } => {
            match allow_zone_risk {
                true => client.admin().check_decommission_at_zone_risk(NodeId(id)).await?,
                false => client.admin().check_decommission(NodeId(id)).await?,
            }
            output::stderr_line(&format!("node {id} can be decommissioned; nothing was changed"));
            show(global, &find(&client, id).await?)
        }
        NodeAdmin::Decommission { id, wait, dry_run: false, allow_zone_risk } => {
            let remaining = wait.then_some(Remaining::Replicas);
            set_intent(global, &client, id, NodeIntent::Decommissioning, allow_zone_risk, remaining)
                .await
        }
        NodeAdmin::Undrain { id } | NodeAdmin::Recommission { id } => {
            set_intent(global, &client, id, NodeIntent::Active, false, None).await
        }
    }
}

async fn find(client: &Client, id: u64) -> Result<NodeStatus, Failure> {
    let nodes = client.admin().nodes().await?;
    let found = nodes.into_iter().find(|node| node.id == NodeId(id));
    found.ok_or_else(|| Failure::new(NOT_FOUND, format!("there is no node {id}")))
}

fn show(global: &Global, node: &NodeStatus) -> Result<(), Failure> {
    match global.format() {
        OutputFormat::Json => output::json(&json::node(node)),
        OutputFormat::Table => show_nodes(std::slice::from_ref(node)),
    }
}

/// What `--wait` waits for: until the node has none of these left.
#[derive(Clone, Copy)]
enum Remaining {
    Leaders,
    Replicas,
}

/// Sets the intent of a node and, if `wait_for` is set, waits until the scheduler has carried it out.
async fn set_intent(
    global: &Global,
    client: &Client,
    id: u64,
    intent: NodeIntent,
    allows_zone_risk: bool,
    wait_for: Option<Remaining>,
) -> Result<(), Failure> {
    let order = async move {
        match intent {
            NodeIntent::Decommissioning if allows_zone_risk => {
                client.admin().decommission_at_zone_risk(NodeId(id)).await
            }
            intent => client.admin().set_intent(NodeId(id), intent).await,
        }
    };
    let Some(remaining) = wait_for else {
        order.await?;
        return show(global, &find(client, id).await?);
    };
    let mut wait = Wait::new(global);
    wait.step(order).await?;
    let mut obstacle = DrainObstacle::default();
    let mut none_seen = 0;
    loop {
        let node = wait.step(find(client, id)).await?;
        let (count, what) = match remaining {
            Remaining::Leaders => (node.leaders, "leadership"),
            Remaining::Replicas => (node.replicas, "replica"),
        };
        none_seen = if count == 0 { none_seen + 1 } else { 0 };
        let is_done = match remaining {
            // An election may still return a leadership, so the count has to be 0 three times in a row.
            Remaining::Leaders => none_seen > 2,
            Remaining::Replicas => node.state == NodeState::Decommissioned,
        };
        if is_done {
            return show(global, &node);
        }
        if node.intent == NodeIntent::Active {
            let why = format!("another command set node {id} to active again during the wait");
            return Err(Failure::new(crate::failure::CONDITION, why));
        }
        let mut progress = format!("node {id}: {} left", output::count(count as usize, what));
        if node.state == NodeState::Down {
            progress = format!("{progress}; the node is down");
        }
        if let Some(why) = &obstacle.why {
            progress = format!("{progress}; {why}");
        }
        wait.report(progress);
        if count > 0 && obstacle.is_due() {
            // Errors are ignored: the reason is only part of the progress.
            let refresh = async {
                obstacle.refresh(client, NodeId(id), remaining).await;
                Ok::<_, Failure>(())
            };
            wait.step(refresh).await?;
        }
        wait.pause(POLL).await?;
    }
}

/// Why one of the remaining ranges of a node is held up, as explained by the scheduler.
#[derive(Default)]
struct DrainObstacle {
    range: Option<RangeId>,
    why: Option<String>,
    refreshed: Option<Instant>,
}

impl DrainObstacle {
    fn is_due(&self) -> bool {
        self.refreshed.is_none_or(|at| at.elapsed() >= EXPLAIN_EVERY)
    }

    async fn refresh(&mut self, client: &Client, node: NodeId, remaining: Remaining) {
        self.refreshed = Some(Instant::now());
        let is_remaining = |range: &RangeLocation| match remaining {
            Remaining::Leaders => range.leader == Some(node),
            Remaining::Replicas => range.descriptor.replica_on(node).is_some(),
        };
        let known = match self.range.take() {
            Some(range) => client.admin().range(range).await.ok().filter(is_remaining),
            None => None,
        };
        let found = match known {
            Some(found) => Some(found),
            None => {
                let all = client.admin().ranges(&KeyRange::all()).await.unwrap_or_default();
                all.into_iter().find(is_remaining)
            }
        };
        let Some(range) = found.map(|found| found.descriptor.id) else { return };
        self.range = Some(range);
        if let Ok(explained) = client.admin().explain(range).await {
            let all = explained.decisions;
            let mut current = all.iter().filter(|d| d.age.is_zero());
            // If no rule was evaluated, as with the scheduler switched off, there is a single reason.
            let single = current.next().filter(|_| current.next().is_none());
            let decision = all.iter().find(|d| d.rule == Some(Rule::Evacuate)).or(single);
            self.why = decision.map(|decision| format!("{range}: {}", decision.reason));
        }
    }
}
