//! Faults of processes, of their clocks and of the network, one after the other.

use crate::disk::Crash;
use crate::event_limit::EventLimit;
use crate::leaders::Leaders;
use crate::network::HostId;
use crate::world::{Control, Event};
use fastrand::Rng;
use isotherm_jepsen::lives::Counts;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

/// Largest difference of a wall clock.
const CLOCK_MAX_MS: i64 = 7_200_000;
/// Every life has one of these faults,
const CRASHES: [Kind; 2] = [Kind::Kill, Kind::PowerLoss];
/// each of these,
const ALWAYS: [Kind; 2] = [Kind::Pause, Kind::Clock];
/// and some of these, in random order. A few faults for each life find more in the same time than all of them: a
/// fault can hide what another one shows (Groce et al., "Swarm Testing", ISSTA 2012).
const SOMETIMES: [Kind; 7] = [
    Kind::Cut,
    Kind::CutOneWay,
    Kind::CutPeers,
    Kind::Slow,
    Kind::Kill,
    Kind::Pause,
    Kind::PowerLoss,
];
const SOMETIMES_MAX: usize = 2;

#[derive(Debug, Clone, Copy)]
enum Kind {
    Kill,
    Pause,
    Cut,
    CutOneWay,
    /// Cuts a node from the other nodes, or a member of the meta service from the other members. Clients still
    /// reach it, and so do some processes of the other kind.
    CutPeers,
    /// Delays the messages of one process.
    Slow,
    Clock,
    /// The power of all nodes, of all members of the meta service, or of both fails. The clocks of some are wrong
    /// afterwards.
    PowerLoss,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Cut => "cut",
            Self::CutOneWay => "cut one way",
            Self::CutPeers => "cut from peers",
            Self::Slow => "slow link",
            Self::Clock => "clock",
            Self::PowerLoss => "power loss",
        }
    }
}

/// Injects the faults of one life.
pub struct Faults {
    /// Members of the meta service, and nodes.
    pub hosts: [Vec<HostId>; 2],
    pub leaders: Leaders,
    pub control: Control,
    pub rng: Rng,
    pub limit: EventLimit,
    /// Whether half of the pauses also stop the clocks of their process. No lease survives that.
    pub stops_clocks: bool,
}

impl Faults {
    /// Injects all faults, and ends each after a while. Returns their number by name.
    pub async fn run(mut self) -> Counts {
        let kinds = self.kinds();
        self.inject_all(kinds).await
    }

    /// The same for `count` faults of any kinds.
    pub async fn run_some(mut self, count: usize) -> Counts {
        let mut kinds = SOMETIMES.to_vec();
        kinds.push(Kind::Clock);
        self.rng.shuffle(&mut kinds);
        kinds.truncate(count);
        self.inject_all(kinds).await
    }

    async fn inject_all(mut self, kinds: Vec<Kind>) -> Counts {
        let mut counts = Counts::new();
        for kind in kinds {
            self.pause(1_000).await;
            if !self.limit.take() {
                break;
            }
            self.inject(kind).await;
            *counts.entry(kind.name().to_owned()).or_default() += 1;
        }
        self.end_all();
        counts
    }

    fn kinds(&mut self) -> Vec<Kind> {
        let mut kinds = ALWAYS.to_vec();
        kinds.extend(self.rng.choice(CRASHES));
        kinds.extend(self.rng.choose_multiple(SOMETIMES, SOMETIMES_MAX));
        kinds.truncate(kinds.len() - self.rng.usize(..SOMETIMES_MAX));
        self.rng.shuffle(&mut kinds);
        kinds
    }

    async fn inject(&mut self, kind: Kind) {
        let is_node = self.rng.bool();
        let group = self.hosts[usize::from(is_node)].clone();
        let victim = self.victim(is_node).await;
        match kind {
            Kind::Kill => {
                self.control.send(Event::Kill(victim, Crash::Process));
                self.pause(2_500).await;
                self.control.send(Event::Start(victim));
            }
            Kind::PowerLoss => {
                let group = if self.rng.u8(..8) == 0 { self.hosts.concat() } else { group };
                for host in &group {
                    self.control.send(Event::Kill(*host, Crash::Power));
                    if self.rng.bool() {
                        self.step_clock(*host);
                    }
                }
                self.pause(1_000).await;
                group.iter().for_each(|host| self.control.send(Event::Start(*host)));
            }
            Kind::Pause => {
                self.control.send(match self.stops_clocks && self.rng.bool() {
                    true => Event::PauseWithClocks(victim),
                    false => Event::Pause(victim),
                });
                self.pause(2_500).await;
                self.control.send(Event::Resume(victim));
            }
            Kind::Cut | Kind::CutOneWay | Kind::CutPeers => {
                let others = match kind {
                    Kind::CutPeers => {
                        let mut others = self.hosts.concat();
                        others.retain(|host| group.contains(host) || self.rng.bool());
                        others
                    }
                    _ => self.hosts.concat(),
                };
                let cuts = self.cuts(victim, &others, kind);
                self.control.send(Event::Cut(cuts));
                self.pause(2_500).await;
                self.control.send(Event::Cut(BTreeSet::new()));
            }
            Kind::Slow => {
                self.control.send(Event::Slow(Some(victim)));
                self.pause(2_500).await;
                self.control.send(Event::Slow(None));
            }
            Kind::Clock => self.step_clock(victim),
        }
    }

    /// Mostly a process that leads.
    async fn victim(&mut self, is_node: bool) -> HostId {
        let leader = match self.rng.u8(..4) {
            0 => None,
            _ if is_node => self.leaders.of_any_range(&mut self.rng).await.map(|r| r.leader),
            _ => self.leaders.of_meta().await,
        };
        let group = &self.hosts[usize::from(is_node)];
        leader.unwrap_or_else(|| group[self.rng.usize(..group.len())])
    }

    fn step_clock(&mut self, host: HostId) {
        let difference_ms = self.rng.i64(-CLOCK_MAX_MS..=CLOCK_MAX_MS);
        self.control.send(Event::Wall(host, difference_ms));
    }

    /// The ways between `victim` and the others, or those in one direction.
    fn cuts(
        &mut self,
        victim: HostId,
        others: &[HostId],
        kind: Kind,
    ) -> BTreeSet<(HostId, HostId)> {
        let others = others.iter().filter(|host| **host != victim);
        let to = others.clone().map(|other| (*other, victim));
        let from = others.map(|other| (victim, *other));
        match kind {
            Kind::CutOneWay if self.rng.bool() => to.collect(),
            Kind::CutOneWay => from.collect(),
            _ => to.chain(from).collect(),
        }
    }

    /// Waits up to `max_ms`, mostly far less: many faults matter only for a moment, and some only if they last.
    async fn pause(&mut self, max_ms: u64) {
        let share = self.rng.f64();
        sleep(Duration::from_millis(50 + (share * share * max_ms as f64) as u64)).await;
    }

    /// Ends all faults, except for the clocks: the store must not depend on them.
    fn end_all(&self) {
        self.control.send(Event::Cut(BTreeSet::new()));
        self.control.send(Event::Slow(None));
        for host in self.hosts.iter().flatten() {
            self.control.send(Event::Resume(*host));
            self.control.send(Event::Start(*host));
        }
    }
}
