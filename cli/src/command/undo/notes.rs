//! What an operator has to know before an undo writes, and after one that is not complete.

use crate::args;
use crate::output;
use isotherm_client::Timestamp;
use isotherm_copier::undo::{CountedKeys, KeptHistory, Tally};
use std::time::Duration;

fn count(keys: &CountedKeys) -> String {
    output::count(keys.count as usize, "key")
}

/// The surprising effects of the planned writes.
pub fn warnings(tally: &Tally, args: &args::Undo) -> Vec<String> {
    let mut warnings = Vec::new();
    if tally.changed.count > 0 && tally.writes() > 0 && !args.no_partial {
        warnings.push(format!(
            "this undo is partial: it leaves {} that changed again later, so it can take back half of a transaction. \
             --no-partial refuses such an undo",
            count(&tally.changed)
        ));
    }
    if tally.reverted.count > 0 && tally.writes() > 0 {
        warnings.push(format!(
            "later writes have returned {} to the old state. Unless an interrupted undo did that, undoing the others \
             can take back half of a transaction",
            count(&tally.reverted)
        ));
    }
    if tally.renewed.count > 0 && !args.keep_renewed {
        warnings.push(format!(
            "this undo deletes {} that would have expired without the changes, such as a renewed session or lock. \
             --keep-renewed keeps such keys",
            count(&tally.renewed)
        ));
    }
    warnings
}

/// What the operator confirms.
pub fn question(tally: &Tally, prefix: &str) -> String {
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
