//! `range checksum`: compares the replicas of ranges.

use crate::args::Global;
use crate::failure::{Failure, UNHEALTHY};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, ReplicaChecksum};
use isotherm_types::{Key, RangeId};
use serde_json::{Value, json};

pub async fn one(global: &Global, client: &Client, range: RangeId) -> Result<(), Failure> {
    let sums = client.admin().checksum(range).await?;
    let row = |sum: &ReplicaChecksum| {
        vec![sum.node.to_string(), sum.applied_index.to_string(), sum.rows.to_string(), text(sum)]
    };
    match global.format() {
        OutputFormat::Json => output::json(&to_json(range, &sums))?,
        OutputFormat::Table => {
            output::table(&["NODE", "APPLIED", "ROWS", "CHECKSUM"], sums.iter().map(row).collect())?
        }
    }
    match are_equal(&sums) {
        true => Ok(()),
        false => Err(Failure::new(UNHEALTHY, "the replicas differ, or one is missing")),
    }
}

/// Compares all ranges, and prints a line for each. Goes on after a range that cannot be compared.
pub async fn all(global: &Global, client: &Client) -> Result<(), Failure> {
    let (mut next, mut ranges, mut failed) = (Some(Key::new()), 0, 0);
    // By key, because ranges are split and merged meanwhile.
    while let Some(key) = &next {
        let before = client.admin().range_of_key(key).await?.descriptor;
        let (range, sums) = (before.id, client.admin().checksum(before.id).await);
        if client.admin().range_of_key(key).await?.descriptor.span != before.span {
            continue;
        }
        let is_equal = sums.as_deref().is_ok_and(are_equal);
        match (global.format(), sums) {
            (OutputFormat::Json, Ok(sums)) => output::json(&to_json(range, &sums)),
            (OutputFormat::Json, Err(error)) => {
                output::json(&json!({"range": range.get(), "equal": false, "error": error.message}))
            }
            (OutputFormat::Table, Ok(sums)) => {
                output::line(&format!("{range}: {}", summary(&sums)))
            }
            (OutputFormat::Table, Err(error)) => {
                output::line(&format!("{range}: not compared: {error}"))
            }
        }?;
        (ranges, failed) = (ranges + 1, failed + usize::from(!is_equal));
        next = Some(before.span.end().clone()).filter(|end| !end.is_empty());
    }
    if failed == 0 {
        return Ok(());
    }
    Err(Failure::new(
        UNHEALTHY,
        format!("in {failed} of {ranges} ranges the replicas differ, or one is missing"),
    ))
}

fn are_equal(sums: &[ReplicaChecksum]) -> bool {
    sums.iter().all(|sum| {
        sum.checksum.is_ok() && (&sum.checksum, sum.rows) == (&sums[0].checksum, sums[0].rows)
    })
}

fn text(sum: &ReplicaChecksum) -> String {
    sum.checksum.as_ref().map_or_else(String::clone, |sum| format!("{sum:016x}"))
}

fn summary(sums: &[ReplicaChecksum]) -> String {
    match sums.first().filter(|_| are_equal(sums)) {
        Some(first) => format!("equal, {}", output::count(first.rows as usize, "row")),
        None => {
            let each: Vec<_> =
                sums.iter().map(|sum| format!("{} {}", sum.node, text(sum))).collect();
            format!("not equal: {}", each.join("; "))
        }
    }
}

fn to_json(range: RangeId, sums: &[ReplicaChecksum]) -> Value {
    let replica = |sum: &ReplicaChecksum| {
        json!({
            "node": sum.node.get(),
            "replica": sum.replica.get(),
            "checksum": sum.checksum.is_ok().then(|| text(sum)),
            "error": sum.checksum.as_ref().err(),
            "rows": sum.rows,
        })
    };
    json!({
        "range": range.get(),
        "equal": are_equal(sums),
        "applied_index": sums.first().map(|sum| sum.applied_index),
        "replicas": sums.iter().map(replica).collect::<Vec<_>>(),
    })
}
