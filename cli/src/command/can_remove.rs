//! `node can-remove`: the gate of a tool that deletes machines. Such a tool knows their addresses, but not the ids of nodes.

use crate::args::Global;
use crate::failure::{Failure, UNHEALTHY};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, NodeState, NodeStatus};
use serde_json::json;

pub async fn run(
    global: &Global,
    client: &Client,
    addresses: &[String],
    staying: &[String],
) -> Result<(), Failure> {
    let mut nodes = client.admin().nodes().await?;
    for address in addresses {
        // An unknown address is no obstacle, because a machine that never started has to be removable. But it may be a
        // typing error.
        if nodes.iter().all(|node| node.address != *address) {
            output::stderr_line(&format!("no node has the address {address:?}"));
        }
    }
    // A node without replicas is an obstacle too, because it can get some at any moment.
    nodes.retain(|node| node.state != NodeState::Decommissioned);
    let mut obstacles = Vec::new();
    for node in &nodes {
        if addresses.contains(&node.address) {
            obstacles.push(obstacle(node));
        } else if !staying.is_empty() && !staying.contains(&node.address) {
            obstacles.push(format!(
                "node {} at {:?} is in neither list, so it may be on a machine that is removed: decommission it, or add its \
                 address to --staying (node.stayingAddresses in the Helm chart)",
                node.id.get(),
                node.address
            ));
        }
    }
    let reason = (!obstacles.is_empty()).then(|| obstacles.join("; "));
    match global.format() {
        OutputFormat::Json => {
            output::json(&json!({"can_remove": reason.is_none(), "reason": reason}))?
        }
        OutputFormat::Table if reason.is_none() => output::line("the cluster needs no node there")?,
        OutputFormat::Table => {}
    }
    reason.map_or(Ok(()), |why| Err(Failure::new(UNHEALTHY, why)))
}

fn obstacle(node: &NodeStatus) -> String {
    let (id, replicas) = (node.id.get(), output::count(node.replicas as usize, "replica"));
    format!(
        "node {id} at {} is not decommissioned, and has {replicas}: run `isotherm node decommission {id} --wait` first",
        node.address
    )
}
