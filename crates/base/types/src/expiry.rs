//! When a row expires.

use crate::Timestamp;
use serde::{Deserialize, Serialize};

/// The deadline that a write gives a row. The row is visible only at timestamps below its deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiry {
    /// This many milliseconds after the commit timestamp: from 1 to [`crate::limits::TTL_MS_MAX`].
    AfterMs(u64),
    /// At the start of the millisecond of this timestamp. If that has passed, the write deletes the row.
    At(Timestamp),
}

impl Expiry {
    /// The deadline for a write that commits at `ts`. It is always a whole millisecond.
    pub fn deadline(self, ts: Timestamp) -> Timestamp {
        let ms = match self {
            Self::AfterMs(ms) => ts.physical_ms().saturating_add(ms),
            Self::At(at) => at.physical_ms(),
        };
        Timestamp::from_physical_ms(ms.min(Timestamp::MAX.physical_ms()))
    }
}
