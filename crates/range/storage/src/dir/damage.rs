//! The file `DAMAGE`, which says that a part of the data directory is damaged.

use isotherm_types::limits::cut_text;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// Format version that this software writes.
const FORMAT: u32 = 1;

/// Description of the damage, and when it was noticed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    format: u32,
    /// Human-readable description.
    pub what: String,
    /// Unix time in milliseconds.
    pub noticed_ms: u64,
}

impl Damage {
    pub(super) fn new(what: &str) -> Self {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let noticed_ms = u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX);
        let mut what = what.to_owned();
        cut_text(&mut what);
        Self { format: FORMAT, what, noticed_ms }
    }

    /// Whether only a write or sync has failed. That is no damage, but earlier versions recorded it as such.
    pub fn is_failed_write(&self) -> bool {
        crate::error::is_failed_write(&self.what)
    }

    /// Whether `what` names changed or missing bytes of the database in `dir`. An input/output error may pass, and so is neither.
    pub fn is_corruption_in(what: &str, dir: &Path) -> bool {
        let is_corrupt = what.contains("Corruption") || what.contains("No such file or directory");
        is_corrupt
            && !what.contains(crate::error::EIO_TEXT)
            && what.contains(&format!("{}/", dir.display()))
    }

    /// Decodes the file. An unreadable one counts as damage too.
    pub(super) fn read(text: &[u8]) -> Self {
        serde_json::from_slice(text).unwrap_or_else(|_| Self {
            format: 0,
            what: "the file DAMAGE, which describes the damage, cannot be read".to_owned(),
            noticed_ms: 0,
        })
    }

    pub(super) fn write(&self) -> Vec<u8> {
        let mut text = serde_json::to_vec_pretty(self).expect("numbers and text are JSON");
        text.push(b'\n');
        text
    }
}
