//! The latencies and errors of a load.

use super::load::Lookup;
use crate::failure::Failure;
use hdrhistogram::Histogram;
use isotherm_client::ClientError;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Number of recorders of a load: a histogram takes 250 KB, too much for each of 10,000 clients.
const PARTS: usize = 16;
/// The longest run in microseconds. At a fixed rate, a backlog can grow for all of it.
const LATENCY_MAX: u64 = 1_000_000_000_000;

/// When an operation was scheduled, began and ended: as durations until the end.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// Since its scheduled start.
    pub response: Duration,
    /// Since its start.
    pub service: Duration,
}

/// Latencies and errors.
pub struct Recorder {
    /// From the scheduled starts to the ends, in microseconds.
    pub responses: Histogram<u64>,
    /// From the starts to the ends.
    pub services: Histogram<u64>,
    /// By how much the load generator began operations too late, although a client was free.
    pub delays: Histogram<u64>,
    /// The number of errors of each kind.
    pub errors: BTreeMap<String, u64>,
    /// Errors by exit code: the most frequent one is used if no operation succeeds.
    pub codes: BTreeMap<u8, u64>,
    /// Reads that found no row. They count as operations.
    pub misses: u64,
    /// Operations of an open loop that were due but never started.
    pub never_begun: u64,
}

impl Recorder {
    pub fn new() -> Self {
        // With three significant digits.
        let latencies = Histogram::new_with_bounds(1, LATENCY_MAX, 3);
        let latencies = latencies.expect("the bounds are in order");
        Self {
            responses: latencies.clone(),
            services: latencies.clone(),
            delays: latencies,
            errors: BTreeMap::new(),
            codes: BTreeMap::new(),
            misses: 0,
            never_begun: 0,
        }
    }

    /// Records an operation that has ended.
    pub fn record(&mut self, timing: Timing, outcome: Result<Lookup, ClientError>) {
        match outcome {
            Ok(lookup) => {
                self.responses.saturating_record(timing.response.as_micros() as u64);
                self.services.saturating_record(timing.service.as_micros() as u64);
                self.misses += u64::from(lookup == Lookup::Miss);
            }
            Err(error) => {
                *self.errors.entry(format!("{:?}", error.kind)).or_default() += 1;
                *self.codes.entry(Failure::from(error).code).or_default() += 1;
            }
        }
    }

    pub fn add(&mut self, other: &Self) {
        for (own, other) in [
            (&mut self.responses, &other.responses),
            (&mut self.services, &other.services),
            (&mut self.delays, &other.delays),
        ] {
            own.add(other).expect("the same bounds");
        }
        self.misses += other.misses;
        self.never_begun += other.never_begun;
        for (code, count) in &other.codes {
            *self.codes.entry(*code).or_default() += count;
        }
        for (kind, count) in &other.errors {
            *self.errors.entry(kind.clone()).or_default() += count;
        }
    }
}

/// Recorders that the clients of a load share.
pub struct Recorders([Mutex<Recorder>; PARTS]);

impl Recorders {
    pub fn new() -> Self {
        Self(std::array::from_fn(|_| Mutex::new(Recorder::new())))
    }

    /// Calls `change` with the recorder of a client.
    pub fn with(&self, client: usize, change: impl FnOnce(&mut Recorder)) {
        change(&mut self.0[client % PARTS].lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Removes what was recorded so far, and returns it.
    pub fn take(&self) -> Recorder {
        let mut taken = Recorder::new();
        for part in 0..PARTS {
            let mut other = Recorder::new();
            self.with(part, |own| std::mem::swap(own, &mut other));
            taken.add(&other);
        }
        taken
    }

    /// Everything that was recorded and not taken.
    pub fn total(&self) -> Recorder {
        let mut total = Recorder::new();
        for part in &self.0 {
            total.add(&part.lock().unwrap_or_else(PoisonError::into_inner));
        }
        total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_of_an_hour_is_reported_in_full() {
        let timing = Timing { response: Duration::from_secs(3600), service: Duration::ZERO };
        let recorders = Recorders::new();
        recorders.with(0, |recorder| recorder.record(timing, Ok(Lookup::Miss)));
        assert_eq!(recorders.total().responses.max() / 60_000_000, 60);
    }
}
