//! Customers, their quotas, and random events.

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use rand_distr::{Distribution, Zipf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The month of all events. It is fixed, so that a later run continues the same counters.
pub const MONTH: &str = "2026-03";
const MONTH_START: Duration = Duration::from_secs(1_772_323_200);
const MONTH_MS: u128 = 31 * 24 * 3600 * 1000;
const FEATURES: [&str; 5] = ["search", "export", "upload", "render", "translate"];
const UNITS_MAX: i64 = 100;
/// Every customer whose number is a multiple of this is on trial, and a few events use up its quota. No run reaches the
/// quota of the others, so the share of refusals depends neither on the speed of the store nor on the length of the run.
const TRIAL_EVERY: u32 = 100;
const TRIAL_QUOTA: i64 = 100;
const PAID_QUOTA: i64 = 1_000_000_000_000_000;
/// Events from which the load of the customers is estimated.
const SAMPLE: usize = 20_000;

pub(crate) fn quota(customer: u32) -> i64 {
    if customer.is_multiple_of(TRIAL_EVERY) { TRIAL_QUOTA } else { PAID_QUOTA }
}

/// What a load consists of.
#[derive(Debug, Clone, Copy)]
pub struct Mix {
    /// At least 2. They are numbered from 0, and those with low numbers have the most events.
    pub customers: u32,
    /// Share of the deliveries that repeat an answered event.
    pub duplicate_percent: u8,
    /// Share of the new events that belong to customers on trial.
    pub refused_percent: u8,
}

impl Mix {
    /// The mix of the published figures.
    pub const DEFAULT: Self = Self { customers: 5000, duplicate_percent: 2, refused_percent: 2 };

    /// The ascending customers that divide the events into at most `parts` similar shares.
    pub fn boundaries(self, parts: usize) -> Vec<u32> {
        // The seed is fixed, so that a second run adds no boundaries.
        let mut events = Events::new(self, 0);
        let mut sample: Vec<u32> = (0..SAMPLE).map(|_| events.customer()).collect();
        sample.sort_unstable();
        let mut found: Vec<u32> = (1..parts).map(|part| sample[part * SAMPLE / parts]).collect();
        found.dedup();
        found
    }
}

/// One use of a feature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The number of its customer.
    pub customer: u32,
    /// A random UUID.
    pub id: String,
    /// ISO 8601, within [`MONTH`].
    pub time: String,
    /// A word that needs no escaping.
    pub feature: &'static str,
    /// What it adds to the counter, at least 1.
    pub units: i64,
}

impl Event {
    /// The most units that its customer may use.
    pub fn quota(&self) -> i64 {
        quota(self.customer)
    }
}

/// An endless source of events.
pub struct Events {
    pub(crate) mix: Mix,
    sizes: Zipf<f64>,
    choices: SmallRng,
}

impl Events {
    /// The seed chooses customers, features and units. Ids are always new, or a second run would send only duplicates.
    pub fn new(mix: Mix, seed: u64) -> Self {
        let paying = mix.customers - mix.customers.div_ceil(TRIAL_EVERY);
        let sizes = Zipf::new(f64::from(paying), 0.99).expect("at least two customers");
        Self { mix, sizes, choices: SmallRng::seed_from_u64(seed) }
    }

    /// A new event.
    pub fn generate(&mut self) -> Event {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let in_month = Duration::from_millis((now.as_millis() % MONTH_MS) as u64);
        Event {
            customer: self.customer(),
            id: uuid(),
            time: humantime::format_rfc3339_millis(UNIX_EPOCH + MONTH_START + in_month).to_string(),
            feature: FEATURES[self.choices.random_range(0..FEATURES.len())],
            units: self.choices.random_range(1..=UNITS_MAX),
        }
    }

    pub(crate) fn happens(&mut self, percent: u8) -> bool {
        self.choices.random_range(0..100) < percent
    }

    fn customer(&mut self) -> u32 {
        if self.happens(self.mix.refused_percent) {
            let on_trial = self.mix.customers.div_ceil(TRIAL_EVERY);
            return self.choices.random_range(0..on_trial) * TRIAL_EVERY;
        }
        let rank = self.sizes.sample(&mut self.choices) as u32;
        // Skips the numbers of the customers on trial.
        rank + (rank - 1) / (TRIAL_EVERY - 1)
    }
}

/// Version 4 of RFC 9562.
fn uuid() -> String {
    let (a, b, c, d, e): (u32, u16, u16, u16, u64) = rand::random();
    format!("{a:08x}-{b:04x}-4{:03x}-{:04x}-{:012x}", c >> 4, (d >> 2) | 0x8000, e >> 16)
}
