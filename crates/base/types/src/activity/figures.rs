//! Rates and percentiles for operators.

use super::{Activity, Histogram};
use serde::{Deserialize, Serialize};

/// The rate and the latency of one kind of requests.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Latency {
    /// Requests that succeeded, per second. If there were none, the percentiles are 0.
    pub rate: f32,
    /// The median.
    pub p50_ms: f32,
    /// The 99th percentile.
    pub p99_ms: f32,
}

/// What a node, or all nodes together, did during some time. Members of the meta service store it.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Figures {
    /// Reads of keys.
    pub reads: Latency,
    /// Writes and transactions, without those of imports and restores.
    pub writes: Latency,
    /// The parts that nodes have in totals and SQL statements.
    pub queries: Latency,
    /// Requests per second that failed, or whose outcome is unknown.
    pub errors: f32,
    /// Requests per second that were refused: for overload, a full disk, or a range without a leader.
    pub refusals: f32,
    /// The average number of requests that waited for transactions.
    pub waiting: f32,
    /// The mean time of a sync of the log; 0 if there was none.
    pub sync_ms: f32,
    /// CPU usage, in cores.
    pub cores: f32,
    /// Resident memory.
    pub memory_bytes: f32,
    /// Used space of the file systems with the data directories.
    pub disk_used_bytes: f32,
    /// Their free space.
    pub disk_free_bytes: f32,
    /// Size of the data directories; 0 if it is unknown. The stored format has no place for it.
    #[serde(skip)]
    pub data_dir_bytes: f32,
}

impl Activity {
    /// The figures of these counts, without those of CPU, memory and disk.
    pub fn figures(&self) -> Figures {
        let latency = |histogram: &Histogram| Latency {
            rate: self.per_second(histogram.timed().count) as f32,
            p50_ms: histogram.quantile_ms(0.5) as f32,
            p99_ms: histogram.quantile_ms(0.99) as f32,
        };
        Figures {
            reads: latency(&self.reads),
            writes: latency(&self.writes),
            queries: latency(&self.queries),
            errors: self.per_second(self.errors) as f32,
            refusals: self.per_second(self.refusals()) as f32,
            waiting: (self.per_second(self.waiting_micros) / 1e6) as f32,
            sync_ms: self.syncs.mean_ms() as f32,
            ..Figures::default()
        }
    }
}

impl Figures {
    /// Encoded size in bytes.
    pub const BYTES: usize = 17 * size_of::<f32>();

    /// The figures of consecutive intervals of equal length, as those of one. A p99 is the highest of them, so that a
    /// short stall stays visible. Everything else is a mean.
    pub fn average(parts: &[Self]) -> Self {
        let sum = |of: &dyn Fn(&Self) -> f32| parts.iter().map(of).sum::<f32>();
        let mean = |of: &dyn Fn(&Self) -> f32| sum(of) / parts.len().max(1) as f32;
        let mean_of_known =
            |of: fn(&Self) -> f32| sum(&of) / sum(&|part| f32::from(of(part) > 0.0)).max(1.0);
        let latency = |of: fn(&Self) -> Latency| Latency {
            rate: mean(&|part| of(part).rate),
            p50_ms: sum(&|part| of(part).p50_ms * of(part).rate)
                / sum(&|part| of(part).rate).max(1e-9),
            p99_ms: parts.iter().map(|part| of(part).p99_ms).fold(0.0, f32::max),
        };
        Self {
            reads: latency(|part| part.reads),
            writes: latency(|part| part.writes),
            queries: latency(|part| part.queries),
            errors: mean(&|part| part.errors),
            refusals: mean(&|part| part.refusals),
            waiting: mean(&|part| part.waiting),
            sync_ms: mean_of_known(|part| part.sync_ms),
            cores: mean(&|part| part.cores),
            memory_bytes: mean(&|part| part.memory_bytes),
            disk_used_bytes: mean(&|part| part.disk_used_bytes),
            disk_free_bytes: mean(&|part| part.disk_free_bytes),
            data_dir_bytes: mean_of_known(|part| part.data_dir_bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_intervals_lower_the_rate_but_not_the_latency() {
        let writes = |rate, p50_ms, p99_ms| Figures {
            writes: Latency { rate, p50_ms, p99_ms },
            sync_ms: p50_ms,
            data_dir_bytes: p50_ms,
            ..Figures::default()
        };
        let average = Figures::average(&[
            writes(30.0, 2.0, 5.0),
            writes(0.0, 0.0, 0.0),
            writes(30.0, 4.0, 90.0),
        ]);
        assert_eq!(average, writes(20.0, 3.0, 90.0));
    }
}
