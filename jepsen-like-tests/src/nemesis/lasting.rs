//! Faults of one process, zone or link that last longer than the cluster may take to serve again. A zone is the node and
//! the member with the same number. The clients are in a healthy zone, so the fault also lies between them and its victims.

use std::time::{Duration, Instant};

use isotherm_testkit::{DiskFault, Endpoint, Loss, Member};
use tokio::task::block_in_place;

use super::changes::in_time;
use super::disks::changed_calls;
use super::fault::Probed;
use super::network::{Link, across_ring, names, one_way};
use super::{Fault, FaultOutcome, FaultRecord, Nemesis};
use crate::probes::{Probe, Prober, served_after_ms};

/// Well above [`crate::probes::SERVED_WITHIN`], and short enough for a run of the sample.
const DURATION: Duration = Duration::from_secs(16);
/// Time that is kept for each other fault that the run has yet to inject.
const OTHER_FAULT: Duration = Duration::from_secs(12);
/// The `FIRST` faults of a kind last, and later ones with a chance of one in `ONE_IN`: a long run also needs many faults.
const FIRST: usize = 2;
const ONE_IN: usize = 8;
const ROUND_TRIPS_MS: [u64; 4] = [100, 300, 800, 3000];
const LOSS_PERCENT: u8 = 30;
const SYNC_DELAY: Duration = Duration::from_millis(400);

/// The two sides of a fault.
struct Sides {
    victims: Vec<Member>,
    others: Vec<Member>,
    /// The victims whose links to the clients are disturbed: none if the clients are in a third zone.
    far_from_clients: Vec<Member>,
}

impl Sides {
    fn outgoing(&self) -> Vec<Link> {
        let mut links = one_way(&self.victims, &self.others);
        links.extend(
            self.far_from_clients.iter().map(|m| (Endpoint::Member(*m), Endpoint::Clients)),
        );
        links
    }

    fn incoming(&self) -> Vec<Link> {
        self.outgoing().into_iter().map(|(from, to)| (to, from)).collect()
    }

    fn both_ways(&self) -> Vec<Link> {
        [self.outgoing(), self.incoming()].concat()
    }

    fn names(&self) -> (String, String) {
        let is_link = self.far_from_clients.is_empty();
        (names(&self.victims), if is_link { names(&self.others) } else { "all others".to_owned() })
    }
}

/// What a fault did, the number of packets or syncs that it hit, and the probes under it.
type Effect = (String, u64, Vec<Probe>);

/// Whether the next `fault` of a run of `faults` lasts, if the run has had `records` and has the time `left`.
pub(super) fn is_due(
    fault: Fault,
    faults: &[Fault],
    records: &[FaultRecord],
    left: Duration,
) -> bool {
    let count = |kind: Fault| {
        records.iter().filter(|r| r.fault == kind && r.outcome == FaultOutcome::Installed).count()
    };
    let missing = faults.iter().filter(|other| **other != fault && count(**other) == 0).count();
    let has_turn = count(fault) < FIRST || count(fault).is_multiple_of(ONE_IN);
    fault.can_last() && has_turn && left >= DURATION + OTHER_FAULT * missing as u32
}

impl Nemesis<'_> {
    /// Injects `fault`, probes every range under it, and undoes it.
    pub(super) async fn disturb_for_long(
        &mut self,
        fault: Fault,
    ) -> anyhow::Result<(String, FaultOutcome)> {
        let prober = in_time(Prober::prepare(self.client.clone())).await;
        let (prober, leader) = match (prober, self.meta_leader().await) {
            (Ok(prober), Ok(leader)) => (prober, leader),
            (Err(outcome), _) | (_, Err(outcome)) => return Ok((String::new(), outcome)),
        };
        let sides = self.sides(fault, leader);
        let (what, hits, mut probes) = match fault {
            Fault::SlowDisk => self.delay_syncs(&sides, &prober).await?,
            Fault::SlowLink => self.delay_packets(&sides, &prober).await?,
            _ => self.lose_packets(fault, &sides, &prober).await?,
        };
        let served_after_ms = served_after_ms(&probes);
        probes.retain(|probe| probe.is_late(0));
        self.probed = Some(Probed { served_after_ms, late: probes });
        let outcome = match hits {
            0 => FaultOutcome::Skipped("it hit no packet and no sync".to_owned()),
            _ => FaultOutcome::Installed,
        };
        let ms = DURATION.as_millis();
        Ok((format!("{what} for {ms} ms, {hits} hits, meta leader {leader}"), outcome))
    }

    /// Half of the faults hit a whole zone, and half are in the zone of the meta `leader`.
    fn sides(&mut self, fault: Fault, leader: Member) -> Sides {
        let (Member::Meta(leading) | Member::Node(leading)) = leader;
        let (nodes, metas) = (self.cluster.nodes().len(), self.cluster.metas().len());
        let mut all = self.cluster.members();
        // Nothing can take over from the only member.
        all.retain(|member| metas > 1 || *member != leader);
        let zone = |number: usize| -> Vec<Member> {
            let both = [Member::Node(number), Member::Meta(number)];
            both.into_iter().filter(|member| all.contains(member)).collect()
        };
        let shift = if self.rng.bool() { 0 } else { self.rng.usize(1..nodes) };
        let number = (leading + shift) % nodes;
        let victims = match self.rng.u8(..6) {
            0 => vec![Member::Node(number)],
            1 if metas > 1 => vec![leader],
            2 if fault != Fault::SlowDisk => {
                let (victims, others) = (zone(number), zone((number + 1) % nodes));
                return Sides { victims, others, far_from_clients: Vec::new() };
            }
            _ => zone(number),
        };
        Sides { others: self.others(&victims), far_from_clients: victims.clone(), victims }
    }

    /// Call it when the fault is in place: a probe that succeeds before that would prove nothing.
    async fn probe(prober: &Prober) -> Vec<Probe> {
        prober.run(Instant::now(), DURATION).await
    }

    async fn delay_syncs(&self, sides: &Sides, prober: &Prober) -> anyhow::Result<Effect> {
        let slow = DiskFault::SyncsTake(SYNC_DELAY);
        let active = self.disturb(&sides.victims, slow);
        let active = active.map_err(|outcome| anyhow::anyhow!("delay syncs: {outcome:?}"))?;
        let probes = Self::probe(prober).await;
        let syncs = changed_calls(&active)? as u64;
        block_in_place(|| drop(active));
        Ok((format!("syncs of {SYNC_DELAY:?} on {}", names(&sides.victims)), syncs, probes))
    }

    async fn delay_packets(&mut self, sides: &Sides, prober: &Prober) -> anyhow::Result<Effect> {
        let trip = Duration::from_millis(ROUND_TRIPS_MS[self.rng.usize(..ROUND_TRIPS_MS.len())]);
        let mut links = Vec::new();
        for &victim in &sides.victims {
            links.extend(sides.others.iter().flat_map(|&other| [(victim, other), (other, victim)]));
        }
        let network = self.cluster.network();
        let slow = block_in_place(|| network.slow(&links, trip / 2))?;
        let of_clients =
            block_in_place(|| network.slow_from_clients(&sides.far_from_clients, trip))?;
        let probes = Self::probe(prober).await;
        let packets = slow.delayed();
        block_in_place(|| drop((slow, of_clients)));
        let (victims, others) = sides.names();
        Ok((format!("round trips of {trip:?} between {victims} and {others}"), packets, probes))
    }

    async fn lose_packets(
        &mut self,
        fault: Fault,
        sides: &Sides,
        prober: &Prober,
    ) -> anyhow::Result<Effect> {
        let ((victims, others), is_outgoing) = (sides.names(), self.rng.bool());
        let (what, links, loss) = match fault {
            // Of any three nodes in a ring of four, each still reaches one of the other two.
            Fault::CutRing => {
                let mut nodes = self.cluster.nodes();
                self.rng.shuffle(&mut nodes);
                (names(&nodes), across_ring(&nodes), Loss::All)
            }
            Fault::CutOneWay if is_outgoing => {
                (format!("from {victims} to {others}"), sides.outgoing(), Loss::All)
            }
            Fault::CutOneWay => {
                (format!("from {others} to {victims}"), sides.incoming(), Loss::All)
            }
            Fault::LossyLink => {
                let what = format!("{LOSS_PERCENT} % between {victims} and {others}");
                (what, sides.both_ways(), Loss::Percent(LOSS_PERCENT))
            }
            _ => (format!("between {victims} and {others}"), sides.both_ways(), Loss::All),
        };
        let network = self.cluster.network();
        block_in_place(|| network.lose(&links, loss))?;
        let probes = Self::probe(prober).await;
        let packets = block_in_place(|| network.dropped())?;
        block_in_place(|| network.heal())?;
        Ok((what, packets, probes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_fault_lasts_if_the_run_has_time_for_it_and_for_the_others() {
        let lasts =
            |faults: &[Fault], left: u64| is_due(faults[0], faults, &[], Duration::from_secs(left));
        assert!(lasts(&[Fault::SlowLink], 22), "a run of the sample");
        assert!(!lasts(&[Fault::CutOne], 10));
        assert!(!lasts(&[Fault::CutOne, Fault::Kill], 22));
        assert!(lasts(&[Fault::CutOne, Fault::Kill], 57));
        assert!(!lasts(&[Fault::Kill], 57));
    }
}
