//! The kept totals of a leader (ADR 0063). `store/totals.rs` decides when they are built, copied and checked.
//!
//! | file | what |
//! |---|---|
//! | `answer.rs` | advances a total to the timestamp of a query |
//! | `build.rs` | folds all rows of a span: for a new total, or to check one |
//! | `copies.rs` | gives totals to the followers, so that a new leader has them |

mod answer;
mod build;
mod copies;

use super::Replica;
use crate::metrics as names;
use isotherm_query::{Part, Repeatable};
use isotherm_totals::{FoundTotal, MissReason};
use std::time::{Duration, Instant};

fn count_failure(outcome: Result<(), MissReason>) {
    if let Err(why) = outcome {
        metrics::counter!(names::KEPT_TOTAL_FAILURES, "reason" => why.describe().0).increment(1);
    }
}

impl Replica {
    /// The total that can answer a query over `part`.
    pub(crate) fn find_total(
        &self,
        part: &Part,
        query: &Repeatable,
    ) -> Result<FoundTotal, MissReason> {
        if !self.totals.knows(&part.span) {
            return Err(MissReason::NotRepeated);
        }
        self.totals.find(&part.span, query.template()?, query.at)
    }

    /// Notes the number of `rows` that a query has read of `part`, so that its repetitions get a total.
    pub(crate) fn note_scanned(&self, part: &Part, query: &Repeatable, rows: u64) {
        if rows >= self.ctx.totals.limits.rows_min
            && let Ok(template) = query.template()
            && self.totals.note_scan(&part.span, template, query.at, Instant::now())
        {
            self.ctx.totals.build_requested.notify_one();
        }
    }

    /// Drops the totals that no query has used for `idle_max`. Returns the number of the others that are no copies.
    pub(crate) fn trim_totals(&self, idle_max: Duration) -> usize {
        self.totals.trim(&self.descriptor().span, idle_max, Instant::now());
        self.led_totals()
    }

    /// The number of its totals if it leads, and else zero.
    pub(crate) fn led_totals(&self) -> usize {
        Some(self.totals.count()).filter(|own| *own > 0 && self.leadership().is_some()).unwrap_or(0)
    }
}
