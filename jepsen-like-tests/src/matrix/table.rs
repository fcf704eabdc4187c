//! The results as Markdown tables.

use std::fmt::Write;

use super::cell::{Cell, CellVerdict};
use super::pairs::{Pair, long_pairs, pairs};

const HEAD: &str = "\
# Results of the matrix

One run of each workload under each fault. `make jepsen` writes this page and runs what is missing. The commit is
the last one that changed the code of the cluster; the longest gap is the longest time in which no write was
acknowledged. TLS says whether the cluster used certificates (`SECURE=1`).
";
const LONG_HEAD: &str = "
## Long runs

`make jepsen LONG=1` does what is missing here.
";
const COLUMNS: &str = "
| workload | fault | duration | operations | faults | longest gap | verdict | seed | commit | TLS |
|---|---|---|---|---|---|---|---|---|---|
";
/// Longest reason in the table; the JSON lines have all of it.
const REASON_CHARS: usize = 160;

/// The table of all pairs and that of the long runs; `find` returns the result of a run.
pub(super) fn tables<'a>(find: impl Fn(&Pair) -> Option<&'a Cell>) -> String {
    let mut pairs = pairs();
    pairs.sort_by_key(|pair| (pair.workload as usize, pair.faults[0] as usize));
    let rows = |pairs: &[Pair]| -> String {
        pairs.iter().fold(String::new(), |mut text, pair| {
            let row = match (pair.why_not(), find(pair)) {
                (Some(why), _) => format!("| | | | | no run: {why} | | | |"),
                (None, Some(cell)) => row(cell),
                (None, None) => "| | | | | not run yet | | | |".to_owned(),
            };
            // Writing to a string does not fail.
            let _ = writeln!(text, "| {} | {} {row}", pair.workload.name(), pair.faults());
            text
        })
    };
    let (all, long) = (rows(&pairs), rows(&long_pairs()));
    [HEAD, COLUMNS, &all, LONG_HEAD, COLUMNS, &long].concat()
}

fn row(cell: &Cell) -> String {
    let Cell { seconds, operations, faults, seed, commit, .. } = cell;
    let gap = cell.longest_gap_ms as f64 / 1000.0;
    let tls = if cell.secure { "yes" } else { "no" };
    let verdict = match cell.verdict {
        CellVerdict::Passed => "passed".to_owned(),
        CellVerdict::Failed => format!("failed: {}", reason(cell)),
        CellVerdict::Skipped => format!("skipped: {}", reason(cell)),
    };
    format!(
        "| {seconds} s | {operations} | {faults} | {gap:.1} s | {verdict} | {seed} | {commit} | {tls} |"
    )
}

/// The first line of the reason, without characters that would end a cell or a code span.
fn reason(cell: &Cell) -> String {
    let reason = cell.reason.as_deref().unwrap_or_default();
    let line = reason.lines().next().unwrap_or_default();
    line.chars().take(REASON_CHARS).map(|c| if "|`<".contains(c) { '/' } else { c }).collect()
}
