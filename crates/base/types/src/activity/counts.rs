//! All counts of a node.

use super::{Histogram, Overload, Timed};

/// What a node did during some time, or the sum of several such reports.
///
/// A latency lasts from the arrival of a request at the node that leads its range until its response. Only requests
/// that succeed have one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Activity {
    /// The time that the counts cover.
    pub micros: u64,
    /// Reads of keys.
    pub reads: Histogram,
    /// Writes and transactions, without those of imports and restores.
    pub writes: Histogram,
    /// The parts that the node has in totals and SQL statements.
    pub queries: Histogram,
    /// Requests that failed, or whose outcome is unknown.
    pub errors: u64,
    /// Requests that were refused for overload, or because they could not wait any longer.
    pub refused_busy: u64,
    /// Writes that were refused for a nearly full disk.
    pub refused_disk_full: u64,
    /// Requests that were refused because their range had no leader.
    pub refused_no_leader: u64,
    /// The waits of writes for their timestamps.
    pub timestamps: Timed,
    /// The time of writes from their timestamp until they were applied.
    pub commits: Timed,
    /// Syncs of the log.
    pub syncs: Timed,
    /// The time that all requests together have waited for transactions, estimated from samples.
    pub waiting_micros: u64,
    /// The time of all unfinished queries that are older than [`Self::LONG_QUERY_MS`], also estimated from samples.
    pub long_query_micros: u64,
    /// Periods of the CPU quota in which the process ran.
    pub quota_periods: u64,
    /// Periods in which the process was stopped because it had used its quota.
    pub throttled_periods: u64,
    /// The requests that had to wait for their admission, and the work beside them.
    pub overload: Overload,
}

impl Activity {
    /// From this age on a query counts as slow before it has ended.
    pub const LONG_QUERY_MS: u64 = 1000;

    /// Adds the counts of `other`, and its time.
    pub fn add(&mut self, other: &Self) {
        self.reads.add(&other.reads);
        self.writes.add(&other.writes);
        self.queries.add(&other.queries);
        self.timestamps.add(other.timestamps);
        self.commits.add(other.commits);
        self.syncs.add(other.syncs);
        self.overload.add(&other.overload);
        for (sum, more) in [
            (&mut self.micros, other.micros),
            (&mut self.errors, other.errors),
            (&mut self.refused_busy, other.refused_busy),
            (&mut self.refused_disk_full, other.refused_disk_full),
            (&mut self.refused_no_leader, other.refused_no_leader),
            (&mut self.waiting_micros, other.waiting_micros),
            (&mut self.long_query_micros, other.long_query_micros),
            (&mut self.quota_periods, other.quota_periods),
            (&mut self.throttled_periods, other.throttled_periods),
        ] {
            *sum = sum.saturating_add(more);
        }
    }

    /// `count` for each second that the counts cover.
    pub fn per_second(&self, count: u64) -> f64 {
        count as f64 * 1e6 / self.micros.max(1) as f64
    }

    /// All refused requests.
    pub fn refusals(&self) -> u64 {
        self.refused_busy
            .saturating_add(self.refused_disk_full)
            .saturating_add(self.refused_no_leader)
    }

    /// All requests that have succeeded, with their time.
    pub fn requests(&self) -> Timed {
        let mut all = self.reads.timed();
        all.add(self.writes.timed());
        all.add(self.queries.timed());
        all
    }
}
