//! Damage in the files of `agg`, which costs no row.

use crate::error::tells_of_unreadable_table;
use std::sync::OnceLock;

/// The damage that was found in `agg` since the start.
#[derive(Default)]
pub(in crate::data) struct PatchDamage(OnceLock<String>);

impl PatchDamage {
    /// The error that showed it.
    pub fn first(&self) -> Option<&str> {
        self.0.get().map(String::as_str)
    }

    /// Takes an error of RocksDB that concerns only `agg`, and returns whether it is damage.
    pub fn note(&self, error: &str) -> bool {
        let is_damage = tells_of_unreadable_table(error);
        if is_damage {
            self.0.get_or_init(|| error.to_owned());
        }
        is_damage
    }
}
