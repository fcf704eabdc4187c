//! What an operator has to know before an undo writes, and after one that is not complete.

use crate::args;
use crate::output;
use isotherm_client::Timestamp;
use isotherm_copier::undo::{CountedKeys, KeptHistory, UndoTally};
use std::time::Duration;

fn count(keys: &CountedKeys) -> String {
    output::count(keys.count as usize, "key")
}

/// Why the undo may not write, with the flags that decide; `None` if it may.
pub fn refusal(tally: &UndoTally, args: &args::Undo, until: Timestamp) -> Option<String> {
    let mut reasons = Vec::new();
    if tally.conflicts() > 0 && !args.partial {
        reasons.push(conflict(tally.conflicts(), until));
    }
    if tally.renewed.count > 0 && !args.keep_renewed && !args.delete_renewed {
        reasons.push(format!(
            "this run has written nothing, because {} would have expired without the changes, such as a renewed session or lock\n\
             Add --keep-renewed or --delete-renewed.",
            count(&tally.renewed)
        ));
    }
    (!reasons.is_empty()).then(|| reasons.join("\n"))
}

/// The refusal of an undo that would leave this number of `keys`.
pub fn conflict(keys: u64, until: Timestamp) -> String {
    format!(
        "this run has written nothing, because {} changed again after timestamp {until}, so it could take back half of a transaction\n\
         Give a later --until to take those changes back too, or add --partial to undo only the other keys or to complete an interrupted undo.",
        output::count(keys as usize, "key")
    )
}

/// What the operator confirms.
pub fn question(tally: &UndoTally, prefix: &str) -> String {
    let (restored, deleted) = (count(&tally.restored), tally.deleted.count);
    let mut what = format!("restore {restored} and delete {deleted} under {prefix:?}");
    if tally.conflicts() > 0 {
        let keys = output::count(tally.conflicts() as usize, "key");
        what += &format!(", but leave {keys} that changed again");
    }
    what
}

/// How long the undo can be repeated.
pub fn kept_history(kept: &KeptHistory, to: Timestamp, until: Timestamp) -> String {
    let history = format!("the history for --to {to} --until {until}");
    let minutes = |lasts: &Duration| output::count((lasts.as_secs() / 60) as usize, "minute");
    match kept {
        KeptHistory::Setting { name, lasts } => format!(
            "The cluster keeps {history} for {}. To free it earlier: isotherm config set {name} \"\"",
            minutes(lasts)
        ),
        KeptHistory::Registration { why, lasts } => format!(
            "The cluster keeps {history} for {}, and then only within history.retention. It cannot be protected for longer: {why}",
            minutes(lasts)
        ),
        KeptHistory::Unknown => format!(
            "The cluster has not confirmed that it keeps {history}, so repeat the command as soon as you can."
        ),
    }
}
