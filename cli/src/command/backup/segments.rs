//! How the commands describe segments and their gaps.

use crate::command::at::time;
use crate::output;
use isotherm_backup::{Coverage, Segments};
use isotherm_types::Timestamp;

/// A time for people, with the exact timestamp for `--at`.
pub fn instant(at: Timestamp) -> String {
    format!("{} (timestamp {at})", time(at.physical_ms()))
}

/// A line for each gap.
pub fn gaps(coverage: &Coverage) -> Vec<String> {
    let line = |(last, next)| format!("gap between {} and {}", instant(last), instant(next));
    coverage.gaps().into_iter().map(line).collect()
}

/// A line for all segments, and one for each period that can be restored.
pub fn summary(segments: &Segments, coverage: &Coverage) -> Vec<String> {
    let count = output::count(segments.numbers().len(), "segment");
    let mut lines = vec![format!("{count}, {}", output::bytes(coverage.size))];
    for (first, last) in &coverage.periods {
        lines.push(format!("restorable from {} to {}", instant(*first), instant(*last)));
    }
    lines
}
