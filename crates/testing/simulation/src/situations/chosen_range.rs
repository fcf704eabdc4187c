//! The range that a situation is about.

use super::node::Node;
use super::quiet_cluster::QuietCluster;
use crate::leaders::{Leaders, LedRange};
use anyhow::ensure;
use bytes::Bytes;
use fastrand::Rng;
use isotherm_types::{Key, RangeDescriptor};

/// The first value of the key, and the next one.
const OLD: &str = "old";
pub const NEW: &str = "new";

/// A range, and a key in it that no other client uses.
pub struct ChosenRange<'a> {
    pub range: RangeDescriptor,
    pub leader: &'a Node,
    pub followers: [&'a Node; 2],
    /// A key at which the range can be split: `key` is behind it.
    pub middle: Key,
    pub key: Key,
}

impl<'a> ChosenRange<'a> {
    /// Chooses a range and sets its key. `None` if it has fewer than three replicas, is too small, or does not
    /// respond.
    pub async fn choose(cluster: &'a QuietCluster<'_>, rng: &mut Rng) -> Option<Self> {
        let leaders = Leaders::new(cluster.client.clone());
        let LedRange { location, leader, mut followers } = leaders.of_any_range(rng).await?;
        rng.shuffle(&mut followers);
        let [one, other] = followers[..] else { return None };
        let (leader, followers) =
            (cluster.node(leader)?, [cluster.node(one)?, cluster.node(other)?]);
        let range = location.descriptor;
        let behind_start = |last: u8| Key::from([&range.span.start()[..], &[last]].concat());
        let (middle, key) = (behind_start(1), behind_start(2));
        let is_served = range.span.contains(&key)
            && leader.put(&range, &key, OLD).await
            // From the first read of a leadership on, a lease is sufficient.
            && leader.read(&range, &key, None).await.is_some();
        is_served.then_some(Self { range, leader, followers, middle, key })
    }

    /// All nodes with a replica of the range.
    pub fn nodes(&self) -> [&'a Node; 3] {
        let [one, other] = self.followers;
        [self.leader, one, other]
    }
}

/// Checks the response of `node` to a read that began after [`NEW`] was acknowledged. `None`: it has refused the read.
pub fn check_read(node: &Node, response: Option<Bytes>) -> anyhow::Result<()> {
    let is_right = response.as_ref().is_none_or(|value| value == NEW);
    ensure!(is_right, "{} responds {response:?} to a read after a write of {NEW:?}", node.id);
    Ok(())
}
