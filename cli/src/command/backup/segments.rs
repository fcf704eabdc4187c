//! How the commands describe segments and their gaps.

use crate::command::at::time;
use crate::output;
use isotherm_backup::{Segments, Survey};
use isotherm_types::Timestamp;

/// A time for people, with the exact timestamp for `--at`.
pub fn instant(at: Timestamp) -> String {
    format!("{} (timestamp {at})", time(at.physical_ms()))
}

/// A line for each gap.
pub fn gaps(survey: &Survey) -> Vec<String> {
    let line = |(last, next)| format!("gap between {} and {}", instant(last), instant(next));
    survey.gaps().into_iter().map(line).collect()
}

/// A line for all segments, and one for each period that can be restored.
pub fn summary(segments: &Segments, survey: &Survey) -> Vec<String> {
    let count = output::count(segments.numbers().len(), "segment");
    let mut lines = vec![format!("{count}, {}", output::bytes(survey.size))];
    for (first, last) in &survey.periods {
        lines.push(format!("restorable from {} to {}", instant(*first), instant(*last)));
    }
    lines
}
