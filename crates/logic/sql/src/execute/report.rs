//! The warnings of a plan that has run.

use super::run::{Passed, Run};
use crate::planner::Pass;
use crate::remarks::Reviewed;
use crate::sample::{Sample, Samples};
use crate::warning::Warning;
use isotherm_types::KeyRange;
use isotherm_types::limits::SQL_WARNINGS_MAX;
use std::sync::Arc;

fn sample_of(pass: &Pass, samples: &Samples) -> Arc<Sample> {
    pass.scan.authorized.as_ref().and_then(|span| samples.get(span)).cloned().unwrap_or_default()
}

impl Run {
    fn passes(&self) -> impl Iterator<Item = (&Pass, &Passed)> {
        self.planned.passes.iter().zip(&self.passed)
    }

    fn unseen(&self, pass: &Pass, passed: &Passed) -> Vec<&String> {
        let unseen = pass.expected.difference(&passed.seen).filter(|_| passed.rows > 0);
        unseen.filter_map(|at| self.planned.field_names[*at].as_ref()).collect()
    }

    fn reviewed(&self) -> impl Iterator<Item = Reviewed<'_>> {
        Reviewed::parts(&self.planned, &self.of_rows, &self.of_groups)
    }

    /// The samples that [`Self::warnings`] looks at.
    pub fn sampled(&self) -> impl Iterator<Item = &KeyRange> {
        let needs_all = self.reviewed().any(|part| part.needs_sample());
        let passes = self
            .passes()
            .filter(move |(pass, passed)| needs_all || !self.unseen(pass, passed).is_empty());
        passes.filter_map(|(pass, _)| pass.scan.authorized.as_ref())
    }

    /// The warnings about missing tables and columns, which explain most others.
    pub fn absences(&self, samples: &Samples) -> Vec<Warning> {
        let mut warnings = Vec::new();
        for (pass, passed) in self.passes() {
            let (keys, has_read_all) = (&pass.scan.keys, passed.left.is_none());
            warnings.extend(Warning::empty(keys).filter(|_| passed.rows == 0 && has_read_all));
            for name in self.unseen(pass, passed).into_iter().take(SQL_WARNINGS_MAX / 2) {
                let advice = match self.planned.aliases.contains(name) {
                    true => "the alias does not work here: repeat its expression, or use HAVING for a condition on an aggregate".to_owned(),
                    false => sample_of(pass, samples).advice(name),
                };
                warnings.push(Warning::missing(
                    name,
                    passed.rows,
                    has_read_all && !keys.is_narrowed,
                    &advice,
                ));
            }
        }
        warnings.extend(self.of_rows.unlisted.as_deref().map(Warning::unlisted));
        warnings
    }

    /// The other warnings. Some can be there twice.
    pub fn warnings(&self, samples: &Samples) -> Vec<Warning> {
        let mut warnings = Vec::from_iter(self.older.as_ref().map(|_| Warning::older_node()));
        let mut samples = Vec::from_iter(self.passes().map(|(pass, _)| sample_of(pass, samples)));
        for (pass, passed) in self.passes() {
            // The index of an older node reports all fields as seen.
            let hidden = pass
                .hidden
                .iter()
                .filter(|(at, _)| self.older.is_none() && passed.seen.contains(at));
            warnings.extend(hidden.take(SQL_WARNINGS_MAX / 8).map(|(_, warning)| warning.clone()));
            warnings.extend(self.reviewed().flat_map(|part| part.warnings(&samples)));
            // A remark does not say which table of a union it is about, so each gets its turn.
            samples.rotate_left(1);
        }
        warnings
    }
}
