//! Which hosts are in which zone, and what a fault does to them.

use super::kind::ZoneFault;
use crate::disk::Crash;
use crate::network::{HostId, Quality};
use crate::world::{Event, FIRST_NODE};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The values of the label `zone`. A zone is an index into them.
pub const ZONES: [&str; 3] = ["a", "b", "c"];
/// The host of the member of each zone, and that of its client.
pub const MEMBERS: [HostId; 3] = [1, 2, 3];
pub const CLIENTS: [HostId; 3] = [201, 202, 203];

const SLOW_DISK: Duration = Duration::from_millis(400);

/// Pairs of a sender and a receiver.
type Ways = BTreeSet<(HostId, HostId)>;

/// The zone of the node on `host`.
pub fn zone_of_node(host: HostId) -> usize {
    usize::from(host - FIRST_NODE) % ZONES.len()
}

/// A fault at its place.
#[derive(Debug, Clone, Copy)]
pub struct Placed {
    pub fault: ZoneFault,
    /// The zone that it hits. A link that is cut leads from there to the next zone.
    pub zone: usize,
    /// Number of nodes in all zones.
    pub nodes: u8,
}

impl Placed {
    /// The events that begin the fault.
    pub fn begin(self) -> Vec<Event> {
        let [own, next, third] = [0, 1, 2].map(|shift| (self.zone + shift) % ZONES.len());
        let outgoing = self.ways(&[(own, next), (own, third)]);
        let incoming = self.ways(&[(next, own), (third, own)]);
        let both = &outgoing | &incoming;
        vec![match self.fault {
            ZoneFault::Distant => {
                degrade(&both | &self.ways(&[(next, third), (third, next)]), 80, 0)
            }
            ZoneFault::Slow100 => degrade(both, 100, 0),
            ZoneFault::Slow300 => degrade(both, 300, 0),
            ZoneFault::Slow800 => degrade(both, 800, 0),
            ZoneFault::Slow3000 => degrade(both, 3000, 0),
            ZoneFault::Lossy => degrade(both, 0, 30),
            ZoneFault::CutOut => Event::Cut(outgoing),
            ZoneFault::CutIn => Event::Cut(incoming),
            ZoneFault::CutLink => Event::Cut(self.ways(&[(own, next), (next, own)])),
            ZoneFault::SlowDisk => return self.disks(SLOW_DISK),
            ZoneFault::Silent => Event::Cut(both),
            ZoneFault::Killed => {
                return self.processes(own).map(|host| Event::Kill(host, Crash::Process)).collect();
            }
        }]
    }

    /// The events that end it. A distance stays.
    pub fn heal(self) -> Vec<Event> {
        match self.fault {
            ZoneFault::Distant => Vec::new(),
            ZoneFault::SlowDisk => self.disks(Duration::ZERO),
            ZoneFault::Killed => self.processes(self.zone).map(Event::Start).collect(),
            _ => vec![Event::Cut(BTreeSet::new()), Event::Degrade(BTreeMap::new())],
        }
    }

    /// Whether the clients in `zone` must be served.
    pub fn spares(self, zone: usize) -> bool {
        zone != self.zone || matches!(self.fault, ZoneFault::Distant | ZoneFault::CutLink)
    }

    /// Says where the fault is, if the meta leader is in the zone `leading`.
    pub fn describe(self, leading: usize) -> String {
        let (own, next) = (ZONES[self.zone], ZONES[(self.zone + 1) % ZONES.len()]);
        let with = if leading == self.zone { "with" } else { "without" };
        match self.fault {
            ZoneFault::Distant => format!("no fault, meta leader in zone {}", ZONES[leading]),
            ZoneFault::CutLink => format!("between zones {own} and {next}, {with} the meta leader"),
            _ => format!("in zone {own}, {with} the meta leader"),
        }
    }

    fn disks(self, time: Duration) -> Vec<Event> {
        self.processes(self.zone)
            .flat_map(|host| [Event::Disk(host, time), Event::Syncs(host, time)])
            .collect()
    }

    fn processes(self, zone: usize) -> impl Iterator<Item = HostId> {
        let nodes = FIRST_NODE..FIRST_NODE + self.nodes;
        nodes.filter(move |host| zone_of_node(*host) == zone).chain([MEMBERS[zone]])
    }

    /// All ways from the first to the second zone of each pair.
    fn ways(self, pairs: &[(usize, usize)]) -> Ways {
        let hosts = |zone: usize| self.processes(zone).chain([CLIENTS[zone]]);
        let mut ways = Ways::new();
        for &(from, to) in pairs {
            for sender in hosts(from) {
                ways.extend(hosts(to).map(|receiver| (sender, receiver)));
            }
        }
        ways
    }
}

fn degrade(ways: Ways, round_trip_ms: u64, lost_percent: u8) -> Event {
    let quality = Quality { delay: Duration::from_millis(round_trip_ms / 2), lost_percent };
    Event::Degrade(ways.into_iter().map(|way| (way, quality)).collect())
}
