//! Who leads a range.

use super::node::Node;
use isotherm_types::{Key, RangeDescriptor};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Interval at which nodes are asked for what they lead.
const POLL: Duration = Duration::from_millis(5);
/// Longest time to transfer a leadership, also if the new leader was cut off just before.
const TRANSFER_MAX: Duration = Duration::from_secs(2);

/// The leadership of a range.
pub struct Leadership<'a> {
    pub node: &'a Node,
    /// The range as its leader knows it.
    pub range: RangeDescriptor,
    term: u64,
}

impl<'a> Leadership<'a> {
    /// Waits until one of `nodes` leads the range of `key`, but not for longer than `limit`. A leader that does not
    /// know of its successor has a lower term than that one.
    pub async fn wait(nodes: &[&'a Node], key: &Key, limit: Duration) -> Option<Self> {
        let deadline = Instant::now() + limit;
        loop {
            let mut newest: Option<Self> = None;
            for node in nodes.iter().copied() {
                let Some((term, range)) = node.leads(key).await else { continue };
                if newest.as_ref().is_none_or(|newest| newest.term < term) {
                    newest = Some(Self { node, range, term });
                }
            }
            if newest.is_some() || Instant::now() >= deadline {
                return newest;
            }
            sleep(POLL).await;
        }
    }

    /// Has `to`, one of `nodes`, lead the range of `key`.
    pub async fn transfer(nodes: &[&'a Node], key: &Key, to: &Node) -> Option<Self> {
        let deadline = Instant::now() + TRANSFER_MAX;
        while Instant::now() < deadline {
            let now = Self::wait(nodes, key, TRANSFER_MAX).await?;
            if now.node.host == to.host {
                return Some(now);
            }
            now.node.transfer(now.range.id, to).await;
            sleep(POLL).await;
        }
        None
    }
}
