//! The plan of a backup: pieces that are copied one by one, so that an interrupted backup can continue.

use crate::manifest::{BaseBackup, MANIFEST};
use isotherm_types::{Key, KeyRange, Timestamp};
use serde::{Deserialize, Serialize};

/// Names of the other files that do not belong to a piece.
pub(crate) const PLAN: &str = "plan.json";
pub(crate) const LOCK: &str = "lock";

/// A backup that was begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPlan {
    /// Eight hexadecimal digits that differ for every plan. The names of the records of pieces begin with them, so that a
    /// command that still copies by a discarded plan cannot replace the records of the new one.
    id: String,
    /// Timestamp of the copy, in digits.
    at: String,
    /// The backup that it is based on.
    base: Option<BaseBackup>,
    /// Bounds of the span, and the keys that cut it into pieces, as hexadecimal.
    bounds: Vec<String>,
}

impl BackupPlan {
    /// A copy of `span` at `at`, which `cuts`, ascending keys strictly inside of it, divide into pieces. `id` is random.
    pub fn new(
        id: u32,
        at: Timestamp,
        span: &KeyRange,
        cuts: &[Key],
        base: Option<BaseBackup>,
    ) -> Self {
        let bounds = [span.start()].into_iter().chain(cuts).chain([span.end()]);
        Self {
            id: format!("{id:08x}"),
            at: at.to_string(),
            base,
            bounds: bounds.map(hex::encode).collect(),
        }
    }

    /// The random number by which the plan is recognized; `None` if the plan is unreadable.
    pub fn id(&self) -> Option<u32> {
        u32::from_str_radix(&self.id, 16).ok()
    }

    /// Timestamp of the copy; `None` if the plan is unreadable.
    pub fn at(&self) -> Option<Timestamp> {
        self.at.parse().ok().map(Timestamp)
    }

    /// The backup that it is based on.
    pub fn base(&self) -> Option<&BaseBackup> {
        self.base.as_ref()
    }

    /// The spans of the pieces; `None` if the plan is unreadable.
    pub fn spans(&self) -> Option<Vec<KeyRange>> {
        let bounds: Option<Vec<Vec<u8>>> =
            self.bounds.iter().map(|bound| hex::decode(bound).ok()).collect();
        let bounds = bounds?;
        // As the end of a piece, an empty bound would mean all further keys.
        if bounds.get(1..bounds.len().checked_sub(1)?)?.iter().any(Vec::is_empty) {
            return None;
        }
        let span = |pair: &[Vec<u8>]| KeyRange::new(pair[0].clone(), pair[1].clone()).ok();
        bounds.windows(2).map(span).collect()
    }

    /// Name of the file that says what a piece consists of. It exists once the piece is complete.
    pub fn piece_name(&self, piece: usize) -> String {
        format!("{}-{piece:05}.json", self.id)
    }

    /// Name of an object of a piece. `writer` is another random number for every attempt to copy the piece: an earlier
    /// attempt may still write its own objects, on another machine.
    pub fn object_name(writer: u32, piece: usize, number: usize) -> String {
        format!("{writer:08x}-{piece:05}-{number:05}.rows")
    }

    /// Whether a copy in progress creates files with this name.
    pub fn is_name(name: &str) -> bool {
        let is_id = |id: &str| id.len() == 8 && id.bytes().all(|b| b.is_ascii_hexdigit());
        let partial = name.strip_suffix(".partial").and_then(|name| name.rsplit_once('.'));
        let name = partial.filter(|(_, id)| is_id(id)).map_or(name, |(name, _)| name);
        let are_numbers = |text: &str, count: usize| {
            let mut parts = text.split('-');
            let is_number =
                |text: &str| text.len() >= 5 && text.bytes().all(|b| b.is_ascii_digit());
            parts.next().is_some_and(is_id)
                && parts.clone().count() == count
                && parts.all(is_number)
        };
        matches!(name, MANIFEST | PLAN | LOCK)
            || name.strip_suffix(".json").is_some_and(|text| are_numbers(text, 1))
            || name.strip_suffix(".rows").is_some_and(|text| are_numbers(text, 2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_others_are_not_taken_for_those_of_a_copy() {
        let plan = BackupPlan::new(7, Timestamp(1), &KeyRange::all(), &[], None);
        assert_eq!(plan.id(), Some(7));
        let own = [plan.piece_name(12), BackupPlan::object_name(u32::MAX, 12, 0)];
        let partial = own.each_ref().map(|name| format!("{name}.0a1b2c3d.partial"));
        for own in own.iter().chain(&partial).map(|name| &name[..]).chain(["plan.json", "lock"]) {
            assert!(BackupPlan::is_name(own), "{own}");
        }
        for other in [
            "2026-12-24.json",
            "20261224-12.json",
            "export.json",
            "00000007-1.rows",
            "20261224.rows",
            "notes.partial",
            "",
        ] {
            assert!(!BackupPlan::is_name(other), "{other}");
        }
    }
}
