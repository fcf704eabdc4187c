//! Counts how long requests take on this node, and how many fail.

use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::range_response::Body;
use isotherm_proto::internal::{Error, RangeResponse};
use isotherm_types::activity::{Activity, HistogramMeter};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The requests of all clients since the last heartbeat.
#[derive(Debug, Default)]
pub struct RequestMeter {
    reads: HistogramMeter,
    writes: HistogramMeter,
    queries: HistogramMeter,
    errors: AtomicU64,
    refused_busy: AtomicU64,
    refused_disk_full: AtomicU64,
    refused_no_leader: AtomicU64,
}

impl RequestMeter {
    /// Counts the latency of those `responses` that answer a read or a write, which has `arrived` then.
    pub fn note_responses(&self, responses: &[RangeResponse], arrived: Instant) {
        let (mut reads, mut writes) = (0, 0);
        for response in responses {
            match response.body {
                Some(Body::Read(_) | Body::ReadMany(_)) => reads += 1,
                Some(Body::Write(_) | Body::Transact(_)) => writes += 1,
                _ => {}
            }
        }
        for (meter, count) in [(&self.reads, reads), (&self.writes, writes)] {
            if count > 0 {
                meter.record(count, arrived.elapsed());
            }
        }
    }

    /// Counts the part of this node in a query.
    pub fn note_query(&self, took: Duration) {
        self.queries.record(1, took);
    }

    /// Counts an error, unless it only corrects a route or is the fault of the request.
    pub fn note_error(&self, error: &Error) {
        let counter = match error.code() {
            Code::Busy => &self.refused_busy,
            Code::DiskFull => &self.refused_disk_full,
            Code::NotLeader if error.leader_node == 0 => &self.refused_no_leader,
            Code::Indeterminate | Code::Unavailable | Code::Internal => &self.errors,
            _ => return,
        };
        counter.fetch_add(1, Relaxed);
    }

    /// Counts a request that the client inside of this node has given up.
    pub fn note_unserved(&self) {
        self.errors.fetch_add(1, Relaxed);
    }

    /// The counts of requests since the last call.
    pub fn take(&self) -> Activity {
        Activity {
            reads: self.reads.take(),
            writes: self.writes.take(),
            queries: self.queries.take(),
            errors: self.errors.swap(0, Relaxed),
            refused_busy: self.refused_busy.swap(0, Relaxed),
            refused_disk_full: self.refused_disk_full.swap(0, Relaxed),
            refused_no_leader: self.refused_no_leader.swap(0, Relaxed),
            ..Activity::default()
        }
    }
}
