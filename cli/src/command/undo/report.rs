//! Prints what an undo has done, or would do.

use crate::args::Global;
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use crate::text::Encoding;
use isotherm_client::Timestamp;
use isotherm_copier::undo::{CountedKeys, UndoTally, Undone};
use serde_json::{Map, Value, json};

/// Number of keys that a dry run shows of each kind of write.
const EXAMPLES: usize = 5;

pub struct UndoReport<'a> {
    pub done: &'a Undone,
    pub to: Timestamp,
    pub until: Timestamp,
    pub is_dry_run: bool,
    pub keeps_renewed: bool,
}

impl UndoReport<'_> {
    pub fn print(&self, global: &Global) -> Result<(), Failure> {
        match global.plain() {
            OutputFormat::Json => output::json(&self.json(global.encoding())),
            OutputFormat::Table => output::line(&self.lines(global.encoding()).join("\n")),
        }
    }

    fn json(&self, encoding: Encoding) -> Value {
        let UndoTally { restored, deleted, changed, renewed, reverted, equal, expired } =
            &self.done.tally;
        let list = |keys: &CountedKeys, most: usize| -> Value {
            let objects = keys.first.iter().take(most).map(|key| {
                let mut object = Map::new();
                encoding.field(&mut object, "key", key);
                Value::from(object)
            });
            objects.collect()
        };
        let digits = |ts: Timestamp| output::digits(ts.get());
        json!({
            "dry_run": self.is_dry_run,
            "complete": self.done.failure.is_none(),
            "to": digits(self.to),
            "until": digits(self.until),
            "restored": restored.count,
            "deleted": deleted.count,
            "changed": changed.count,
            "renewed": renewed.count,
            "reverted": reverted.count,
            "equal": equal,
            "expired": expired,
            "restored_keys": list(restored, EXAMPLES),
            "deleted_keys": list(deleted, EXAMPLES),
            "changed_keys": list(changed, usize::MAX),
            "renewed_keys": list(renewed, EXAMPLES),
            "reverted_keys": list(reverted, EXAMPLES),
            "undo_to": self.done.began.map(digits),
            "undo_until": self.done.last_write.map(digits),
        })
    }

    fn lines(&self, encoding: Encoding) -> Vec<String> {
        let UndoTally { restored, deleted, changed, renewed, reverted, equal, expired } =
            &self.done.tally;
        let count = |n: u64| output::count(n as usize, "key");
        let list = |what: &str, keys: &CountedKeys, most: usize| {
            let mut lines = vec![format!("{} {what}", count(keys.count))];
            let shown = &keys.first[..most.min(keys.first.len())];
            lines.extend(shown.iter().map(|key| format!("  {}", encoding.show(key))));
            let more = keys.count - shown.len() as u64;
            if most > 0 && more > 0 {
                lines.push(format!("  and {more} more"));
            }
            lines
        };
        let mut lines = match self.is_dry_run {
            true => [list("to restore", restored, EXAMPLES), list("to delete", deleted, EXAMPLES)],
            false => [list("restored", restored, 0), list("deleted", deleted, 0)],
        }
        .concat();
        lines.push(format!("{} already as before", count(*equal)));
        if reverted.count > 0 && self.is_dry_run {
            lines.extend(list("of these only because of later writes", reverted, EXAMPLES));
        }
        if *expired > 0 {
            lines
                .push(format!("{} not brought back: the old deadline has passed", count(*expired)));
        }
        if renewed.count > 0 {
            let fate = if self.keeps_renewed { "kept" } else { "among the deleted" };
            lines.extend(list(&format!("renewed since, and {fate}"), renewed, EXAMPLES));
        }
        if changed.count > 0 {
            lines.extend(list("changed again later, and kept", changed, usize::MAX));
        }
        if self.is_dry_run {
            let (to, until) = (self.to, self.until);
            lines.push(format!("Nothing was written. These times are --to {to} --until {until}"));
        }
        if let (Some(began), Some(last)) = (self.done.began, self.done.last_write) {
            lines.push(format!("An undo with --to {began} --until {last} takes this back, together with any other write under the prefix in that time"));
        }
        lines
    }
}
