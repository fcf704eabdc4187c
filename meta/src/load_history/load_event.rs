//! A change that the scheduler made, and why.

use super::history::Event;
use isotherm_codec::{sized_bytes, uint_bytes};
use isotherm_types::limits::{SHOWN_KEY_BYTES_MAX, SHOWN_TEXT_BYTES_MAX, cut_to};
use isotherm_types::{Key, RangeId};
use serde::{Deserialize, Serialize};

/// Largest encoded size of an event.
const EVENT_BYTES_MAX: usize = 2 * uint_bytes(u64::MAX)
    + sized_bytes(SHOWN_KEY_BYTES_MAX)
    + 3 * sized_bytes(SHOWN_TEXT_BYTES_MAX);

/// An action of the scheduler that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct LoadEvent {
    /// When it ended, in milliseconds since 1970.
    pub at_ms: u64,
    /// The range that was changed.
    pub range: RangeId,
    /// A key where the change is shown.
    pub key: Vec<u8>,
    pub action: String,
    pub reason: String,
    /// Why it failed; empty: it succeeded.
    pub failure: String,
}

impl LoadEvent {
    /// An event whose key and texts are cut to what is shown.
    pub fn new(at_ms: u64, range: RangeId, key: &Key, texts: [&str; 3]) -> Self {
        let key = key[..key.len().min(SHOWN_KEY_BYTES_MAX)].to_vec();
        let [action, reason, failure] = texts.map(|text| {
            let mut text = text.to_owned();
            cut_to(&mut text, SHOWN_TEXT_BYTES_MAX);
            text
        });
        Self { at_ms, range, key, action, reason, failure }
    }
}

impl Event for LoadEvent {
    const BYTES_MAX: usize = EVENT_BYTES_MAX;

    fn at_ms(&self) -> u64 {
        self.at_ms
    }
}
