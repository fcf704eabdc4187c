//! The rates of requests by which the scheduler gathers leaders (ADR 0070).
//!
//! The node keeps the averages, so that a new meta leader knows at once that a load has lasted.

use isotherm_proto::internal::RequestRates;
use std::time::{Duration, Instant};

/// The time constant of the averages, and the pause that ends a series of writes.
const WINDOW: Duration = Duration::from_secs(5);

/// Turns the counts between heartbeats into rates.
#[derive(Debug)]
pub struct RateMeter {
    measured: Instant,
    entered_total: u64,
    rates: RequestRates,
    /// The first and the last measurement with writes, in the present series.
    written: Option<(Instant, Instant)>,
}

impl RateMeter {
    pub fn new(now: Instant) -> Self {
        Self { measured: now, entered_total: 0, rates: RequestRates::default(), written: None }
    }

    /// `entered_total` counts since the start of the node, and `writes` since the last call.
    pub fn measure(&mut self, entered_total: u64, writes: u64, now: Instant) -> RequestRates {
        let elapsed = now.saturating_duration_since(std::mem::replace(&mut self.measured, now));
        let entered = entered_total.saturating_sub(self.entered_total);
        self.entered_total = entered_total;
        let seconds = elapsed.as_secs_f64().max(1e-6);
        let weight = 1.0 - (-seconds / WINDOW.as_secs_f64()).exp();
        let average = |old: f64, count: u64| old + (count as f64 / seconds - old) * weight;
        self.written.take_if(|(_, last)| now.saturating_duration_since(*last) > WINDOW);
        if writes > 0 {
            self.written = Some((self.written.map_or(now, |(first, _)| first), now));
        }
        let written = self.written.map_or(Duration::ZERO, |(first, last)| last - first);
        self.rates = RequestRates {
            entered: average(self.rates.entered, entered),
            writes: average(self.rates.writes, writes),
            written_ms: written.as_millis() as u64,
        };
        self.rates
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_follow_the_counts_and_a_pause_ends_a_series_of_writes() {
        let start = Instant::now();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let (mut meter, mut rates) = (RateMeter::new(start), RequestRates::default());
        for second in 1..=41 {
            // Writes in every other second are a series too.
            rates = meter.measure(15 * second, 4 * (second % 2), at(second));
        }
        assert!(
            (rates.entered - 15.0).abs() < 0.1 && (rates.writes - 2.0).abs() < 0.5,
            "{rates:?}"
        );
        assert_eq!(rates.written_ms, 40_000);
        assert_eq!(meter.measure(15 * 41, 1, at(47)).written_ms, 0);
        assert!(meter.measure(15 * 41, 0, at(80)).entered < 0.1);
    }
}
