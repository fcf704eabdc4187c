//! A table with all its versions, and events that are mostly regular.

use bytes::Bytes;
use fastrand::Rng;
use isotherm_plan::value::Time;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::collections::BTreeMap;

/// 2026-01-01, in milliseconds.
pub const START_MS: u64 = 1_767_225_600_000;
pub const CUSTOMERS: [&str; 4] = ["ada", "adam", "bob", "cy"];

/// The versions of each key, oldest first. `None` is a delete or an expiry.
#[derive(Default)]
pub struct History(BTreeMap<Key, Vec<(Timestamp, Option<Bytes>)>>);

impl History {
    pub fn write(&mut self, key: String, at: Timestamp, value: Option<String>) {
        self.0.entry(key.into()).or_default().push((at, value.map(Bytes::from)));
    }

    /// Every key of `span` that has ever had a row, with its value at `at`.
    pub fn keys(
        &self,
        span: &KeyRange,
        at: Timestamp,
    ) -> impl Iterator<Item = (&Key, Option<Bytes>)> {
        let inside = self.0.iter().filter(|(key, _)| span.contains(key));
        inside.map(move |(key, versions)| {
            (key, versions.iter().rfind(|(ts, _)| *ts <= at).and_then(|(_, value)| value.clone()))
        })
    }

    pub fn rows(&self, span: &KeyRange, at: Timestamp) -> impl Iterator<Item = (&Key, Bytes)> {
        self.keys(span, at).filter_map(|(key, value)| Some((key, value?)))
    }
}

pub fn time_text(seconds: u64) -> String {
    let time = Time::of_micros(seconds as i64 * 1_000_000).expect("a time of this century");
    time.to_string()
}

/// A random event. One in `odd_one_in` is irregular, and none if that is 0.
pub fn event(rng: &mut Rng, now_seconds: u64, odd_one_in: u32) -> String {
    let (customer, seconds) =
        (CUSTOMERS[rng.usize(..CUSTOMERS.len())], now_seconds - rng.u64(..90));
    let mut fields = vec![
        ("customer", format!("\"{customer}\"")),
        ("feature", format!("\"api-{}\"", rng.u8(..12))),
        ("units", format!("{}.{}", rng.i8(-9..=9), rng.u8(..3) * 25)),
        ("epoch", seconds.to_string()),
        ("sent", format!("\"{}\"", time_text(seconds))),
    ];
    match rng.u8(..30) {
        0..6 => fields[2].1 = "null".to_owned(),
        6 => fields.push(("rare", "1".to_owned())),
        7 => return "17".to_owned(),
        _ => {}
    }
    if odd_one_in > 0 && rng.u32(..odd_one_in) == 0 {
        let odd = ["\"N/A\"", "\"\"", "true", "\"007\"", "1e999", "{", "\"2026-01-01\"", "7"];
        fields[rng.usize(..5)].1 = odd[rng.usize(..odd.len())].to_owned();
    }
    let fields = Vec::from_iter(fields.iter().map(|(name, value)| format!("\"{name}\":{value}")));
    format!("{{{}}}", fields.join(","))
}
