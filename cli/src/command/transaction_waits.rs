//! What waits for transactions, in `status` and `hot`.

use crate::args::Global;
use crate::failure::Failure;
use crate::output;
use isotherm_client::TransactionWaits;
use serde_json::{Value, json};

const HEADER: [&str; 9] = [
    "RANGE",
    "WAITING READS",
    "WAITING WRITES",
    "INTENTS",
    "LONGEST QUEUE",
    "OLDEST",
    "ON KEY",
    "FIRST KEY",
    "DECIDED BY",
];

pub fn waits_json(global: &Global, waits: &TransactionWaits) -> Value {
    let mut value = json!({
        "range": waits.range.get(),
        "waiting_reads": waits.waiting_reads,
        "waiting_writes": waits.waiting_writes,
        "intents": waits.intents,
        "longest_queue": waits.longest_queue,
        "oldest_ms": waits.oldest.as_millis() as u64,
        "home_range": waits.home_range.get(),
        "home_leader": waits.home_leader.map(|node| node.get()),
    });
    if let Some(object) = value.as_object_mut() {
        global.encoding().field(object, "key", &waits.key);
        global.encoding().field(object, "home", &waits.home);
    }
    value
}

/// Prints a table below another one, unless it is empty.
pub fn show_waits(global: &Global, ranges: &[TransactionWaits]) -> Result<(), Failure> {
    if ranges.is_empty() {
        return Ok(());
    }
    let row = |waits: &TransactionWaits| {
        vec![
            waits.range.to_string(),
            waits.waiting_reads.to_string(),
            waits.waiting_writes.to_string(),
            waits.intents.to_string(),
            waits.longest_queue.to_string(),
            format!("{:.2} s", waits.oldest.as_secs_f64()),
            global.encoding().show(&waits.key),
            global.encoding().show(&waits.home),
            match waits.home_leader {
                Some(node) => format!("{} on {node}", waits.home_range),
                None => format!("{} (no leader)", waits.home_range),
            },
        ]
    };
    output::line("\nunfinished transactions:")?;
    output::table(&HEADER, ranges.iter().map(row).collect())
}
