//! Faults of the network: links that are cut, slow or lossy, in one or both directions.

use std::time::{Duration, Instant};

use isotherm_testkit::{Endpoint, Loss, Member};
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::{Fault, FaultOutcome, Nemesis};

/// Duration of a fault: some are shorter than a lease and an election, some longer.
const DURATION_MS: (u64, u64) = (700, 8000);
/// Delay of a slow link in each direction.
const DELAY_MS: (u64, u64) = (50, 300);
/// Lost packets of a lossy link in percent.
const LOSS_PERCENT: (u8, u8) = (5, 40);

/// A link from the first to the second endpoint.
pub(super) type Link = (Endpoint, Endpoint);

/// What happens to the packets of some links.
enum Disturbance {
    Lose(Vec<Link>, Loss),
    Delay(Vec<(Member, Member)>, Duration),
}

impl Nemesis<'_> {
    /// Disturbs the network for a while. Returns a description with the number of packets concerned; a
    /// disturbance without any does not count as a fault.
    pub(super) async fn disturb_network(
        &mut self,
        fault: Fault,
        end: Instant,
    ) -> anyhow::Result<(String, FaultOutcome)> {
        let (target, disturbance) = match self.plan(fault).await {
            Ok(plan) => plan,
            Err(outcome) => return Ok((String::new(), outcome)),
        };
        let left = end.saturating_duration_since(Instant::now());
        let duration = self.millis(DURATION_MS).min(left);
        let network = self.cluster.network();
        let packets = match &disturbance {
            Disturbance::Lose(links, loss) => {
                block_in_place(|| network.lose(links, *loss))?;
                sleep(duration).await;
                let dropped = block_in_place(|| network.dropped())?;
                block_in_place(|| network.heal())?;
                dropped
            }
            Disturbance::Delay(links, delay) => {
                let slow = block_in_place(|| network.slow(links, *delay))?;
                sleep(duration).await;
                block_in_place(|| {
                    let delayed = slow.delayed();
                    drop(slow);
                    delayed
                })
            }
        };
        let target = format!("{target} for {} ms, {packets} packets", duration.as_millis());
        let outcome = match packets {
            0 => FaultOutcome::Skipped("no packet was sent on these links".to_owned()),
            _ => FaultOutcome::Installed,
        };
        Ok((target, outcome))
    }

    /// Selects the links for `fault`.
    async fn plan(&mut self, fault: Fault) -> Result<(String, Disturbance), FaultOutcome> {
        let mut nodes = self.cluster.nodes();
        self.rng.shuffle(&mut nodes);
        let node = nodes[0];
        let others = self.others(&[node]);
        let (target, links, loss) = match fault {
            Fault::CutMajority => {
                let minority = self.minority(&nodes);
                let links = both_ways(&minority, &self.others(&minority));
                (names(&minority), links, Loss::All)
            }
            Fault::CutRing => (names(&nodes), across_ring(&nodes), Loss::All),
            Fault::CutOneWay if self.rng.bool() => {
                (format!("from {node}"), one_way(&[node], &others), Loss::All)
            }
            Fault::CutOneWay => (format!("to {node}"), one_way(&others, &[node]), Loss::All),
            Fault::CutMeta => {
                let leader = self.meta_leader().await?;
                let mut links = both_ways(&[leader], &self.others(&[leader]));
                links.extend(with_clients(leader));
                (leader.to_string(), links, Loss::All)
            }
            Fault::CutClient => (node.to_string(), with_clients(node).to_vec(), Loss::All),
            Fault::SlowLink => return Ok(self.slow_link()),
            Fault::LossyLink => {
                let (one, some) = self.one_and_some();
                let percent = self.rng.u8(LOSS_PERCENT.0..=LOSS_PERCENT.1);
                let target = format!("{percent} % between {one} and {}", names(&some));
                (target, both_ways(&[one], &some), Loss::Percent(percent))
            }
            Fault::BlackHole => {
                let mut links = one_way(&[node], &others);
                links.push((node.into(), Endpoint::Clients));
                (node.to_string(), links, Loss::Responses)
            }
            Fault::DropResponses => {
                let links = nodes.iter().map(|node| ((*node).into(), Endpoint::Clients));
                (names(&nodes), links.collect(), Loss::Responses)
            }
            _ => (node.to_string(), both_ways(&[node], &others), Loss::All),
        };
        Ok((target, Disturbance::Lose(links, loss)))
    }

    fn slow_link(&mut self) -> (String, Disturbance) {
        let (one, some) = self.one_and_some();
        let delay = self.millis(DELAY_MS);
        let links = some.iter().flat_map(|other| [(one, *other), (*other, one)]).collect();
        let target = format!("{} ms between {one} and {}", delay.as_millis(), names(&some));
        (target, Disturbance::Delay(links, delay))
    }

    /// Less than half of the nodes and of the members of the meta service.
    fn minority(&mut self, nodes: &[Member]) -> Vec<Member> {
        let mut metas = self.cluster.metas();
        self.rng.shuffle(&mut metas);
        let fewer = |all: &[Member]| all[..(all.len() - 1) / 2].to_vec();
        [fewer(nodes), fewer(&metas)].concat()
    }

    /// All processes but these.
    pub(super) fn others(&self, these: &[Member]) -> Vec<Member> {
        self.cluster.members().into_iter().filter(|member| !these.contains(member)).collect()
    }

    /// A node, and two or more of the other processes. Members of the meta service that do not lead
    /// exchange few messages with others.
    fn one_and_some(&mut self) -> (Member, Vec<Member>) {
        let mut nodes = self.cluster.nodes();
        let one = nodes.swap_remove(self.rng.usize(..nodes.len()));
        let mut others = self.others(&[one]);
        self.rng.shuffle(&mut others);
        others.truncate(self.rng.usize(2..=others.len()));
        (one, others)
    }
}

pub(super) fn names(members: &[Member]) -> String {
    members.iter().map(Member::to_string).collect::<Vec<_>>().join(" ")
}

pub(super) fn one_way(from: &[Member], to: &[Member]) -> Vec<Link> {
    let pairs = from.iter().flat_map(|from| to.iter().map(move |to| (*from, *to)));
    pairs.map(|(from, to)| (from.into(), to.into())).collect()
}

pub(super) fn both_ways(these: &[Member], those: &[Member]) -> Vec<Link> {
    [one_way(these, those), one_way(those, these)].concat()
}

fn with_clients(member: Member) -> [Link; 2] {
    [(member.into(), Endpoint::Clients), (Endpoint::Clients, member.into())]
}

/// The links between nodes that are not neighbours in the ring `nodes`.
pub(super) fn across_ring(nodes: &[Member]) -> Vec<Link> {
    let count = nodes.len();
    let is_across = |(from, to): &(usize, usize)| {
        let distance = (to + count - from) % count;
        distance > 1 && distance < count - 1
    };
    let pairs = (0..count).flat_map(|from| (0..count).map(move |to| (from, to)));
    pairs.filter(is_across).map(|(from, to)| (nodes[from].into(), nodes[to].into())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_in_a_ring_keep_both_neighbours() {
        let ring = |count: usize| across_ring(&(0..count).map(Member::Node).collect::<Vec<_>>());
        let link = |from, to| (Member::Node(from).into(), Member::Node(to).into());
        assert_eq!(ring(4), [link(0, 2), link(1, 3), link(2, 0), link(3, 1)]);
        assert_eq!(ring(5).len(), 10);
        assert!(ring(3).is_empty());
    }
}
