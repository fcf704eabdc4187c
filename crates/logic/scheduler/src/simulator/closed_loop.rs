//! Clients that each wait for their last request, on nodes of one machine: the bottleneck decides the throughput,
//! and the clients per range decide the writes per entry.

use super::demand::ClosedLoop;
use super::simulation::{REPORT_MS, Simulation};
use super::world::{TICK_MS, key, numbers};
use crate::{CpuPool, KeySample, RangeCost, Rates, RequestRates};
use std::collections::BTreeMap;

/// CPU seconds of a leader.
const READ: f64 = 2.5e-6;
const WRITE: f64 = 10e-6;
const ENTRY: f64 = 200e-6;
/// The share of that which a follower spends on writes and entries.
const FOLLOWER: f64 = 0.55;
/// CPU seconds of a client per request.
const CLIENT: f64 = 3e-6;
/// Seconds that a request takes at least.
const LATENCY: f64 = 1e-3;
const ENTRIES_IN_FLIGHT: f64 = 2.0;
const WIDTH_MAX: f64 = 256.0;
/// The share of a bottleneck that is really used.
const USABLE: f64 = 0.95;

impl ClosedLoop {
    /// The cost of a range with `share` of the requests, at one request per second in total.
    fn cost(&self, share: f64, factor: f64) -> RangeCost {
        let writes = share * self.writes;
        let width = (f64::from(self.clients) * writes / ENTRIES_IN_FLIGHT).clamp(1.0, WIDTH_MAX);
        RangeCost {
            entries: writes / width,
            entry_cores: writes / width * ENTRY * factor,
            write_cores: writes * WRITE * factor,
            read_cores: (share - writes) * READ * factor,
            futile_writes: 0.0,
        }
    }
}

impl Simulation {
    /// Serves one tick of `load`, and updates the averages in the view.
    pub(super) fn serve(&mut self, load: ClosedLoop) {
        let all: f64 = self.actual.iter().map(|actual| actual.demand.0).sum();
        let shares: Vec<_> =
            self.actual.iter().map(|actual| actual.demand.0 / all.max(f64::EPSILON)).collect();
        let factor = if shares.len() > 1 { load.split_penalty } else { 1.0 };
        let mut of_nodes: BTreeMap<_, _> = self.view.nodes.keys().map(|&id| (id, 0.0)).collect();
        for (range, &share) in self.view.ranges.iter().zip(&shares) {
            let cost = load.cost(share, factor);
            for replica in &range.descriptor.replicas {
                let leads = range.leader == Some(replica.node);
                *of_nodes.entry(replica.node).or_default() +=
                    if leads { cost.cores() } else { cost.replicated_cores() * FOLLOWER };
            }
        }
        let of_machine = of_nodes.values().sum::<f64>() + CLIENT;
        let limits = of_nodes.values().map(|cost| self.setup.capacity / cost);
        let limit = limits.fold(load.machine_cores / of_machine, f64::min) * USABLE;
        self.throughput = limit.min(f64::from(load.clients) / LATENCY).min(self.rate_max);
        let rate = self.throughput * (0.95 + 0.1 * self.random.f64());
        let over = |ms: f64| move |old: f64, new: f64| old + (new - old) * TICK_MS as f64 / ms;
        let (fast, slow) = (over(1000.0), over(10_000.0));
        for (id, node) in &mut self.view.nodes {
            node.load_cores = fast(node.load_cores, of_nodes[id] * rate);
            let busy_cores =
                fast(node.machine.map_or(0.0, |pool| pool.busy_cores), of_machine * rate);
            node.machine = Some(CpuPool { id: 0, cores: load.machine_cores, busy_cores });
            let quota =
                CpuPool { id: id.0, cores: node.capacity_cores, busy_cores: node.load_cores };
            node.quota = (quota.cores < load.machine_cores).then_some(quota);
            let Some(callers) = &self.callers else { continue };
            let ranges = self.view.ranges.iter().zip(&shares);
            let led: f64 =
                ranges.filter(|(r, _)| r.leader == Some(*id)).map(|(_, share)| share).sum();
            let entered = if callers.contains(id) { rate / callers.len() as f64 } else { 0.0 };
            let (writes, before) = (rate * led * load.writes, node.requests.unwrap_or_default());
            node.requests = Some(RequestRates {
                entered: over(5000.0)(before.entered, entered),
                writes: over(5000.0)(before.writes, writes),
                written_ms: if writes > 0.0 { before.written_ms + TICK_MS } else { 0 },
            });
        }
        let now = self.now_ms();
        for (range, share) in self.view.ranges.iter_mut().zip(shares) {
            let cost = load.cost(share, factor).map(|figure| figure * rate);
            let writes = rate * share * load.writes;
            let rates = Rates {
                reads: rate * share - writes,
                writes,
                cores: cost.cores(),
                ..Rates::default()
            };
            range.cost = range.cost.zip(cost, fast);
            range.load.fast = range.load.fast.zip(rates, fast);
            range.load.slow = range.load.slow.zip(rates, slow);
            if now.is_multiple_of(REPORT_MS) {
                let keys = self.demand.sample(
                    &numbers(&range.descriptor.span),
                    now,
                    256,
                    &mut self.random,
                );
                let taken =
                    |number| KeySample { key: key(number), weight: 1.0, ..KeySample::default() };
                range.load.sample = keys.into_iter().map(taken).collect();
            }
        }
    }
}
