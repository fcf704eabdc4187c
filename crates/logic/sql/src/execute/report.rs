//! Decides whether the rows of a plan that has run are right.

use super::run::{PassStats, Run};
use crate::diagnostics::Reviewed;
use crate::error::Result;
use crate::planner::Pass;
use crate::sample::{Sample, Samples};
use crate::span::Keys;
use crate::unknown;
use crate::warning::Warning;
use isotherm_plan::Selection;
use isotherm_types::KeyRange;
use std::sync::Arc;

fn sample_of<'s>(span: &Option<KeyRange>, samples: &'s Samples) -> Option<&'s Arc<Sample>> {
    samples.get(span.as_ref()?)
}

impl Run {
    fn passes(&self) -> impl Iterator<Item = (&Pass, &PassStats)> {
        self.planned.passes.iter().zip(&self.passed)
    }

    /// The passes, but only after the last read, when it is known which fields the rows lack.
    fn ended_passes(&self) -> impl Iterator<Item = (&Pass, &PassStats)> {
        self.passes().filter(|_| self.next_read().is_none())
    }

    /// The positions and the names of the fields that no row has.
    fn unseen(&self, pass: &Pass, passed: &PassStats) -> Vec<(usize, &String)> {
        // A search skips rows as far as its nodes have filters, and its result must not depend on that.
        let is_search = || Selection::of(&self.planned.plan).is_some_and(|own| own.is_search());
        let unseen =
            pass.expected.difference(&passed.seen).filter(|_| passed.rows > 0 && !is_search());
        unseen.filter_map(|at| Some((*at, self.planned.field_names[*at].as_ref()?))).collect()
    }

    fn reviewed(&self) -> impl Iterator<Item = Reviewed<'_>> {
        Reviewed::parts(&self.planned, &self.of_rows, &self.of_groups)
    }

    /// The spans whose samples the checks of this run need.
    pub fn sampled(&self) -> impl Iterator<Item = &KeyRange> {
        let needs_all = self.reviewed().any(|part| part.needs_sample());
        let of_values = self.passes().filter(move |_| needs_all).map(|own| &own.0.scan.authorized);
        let of_names = self
            .ended_passes()
            .filter(|(pass, passed)| !self.unseen(pass, passed).is_empty())
            .flat_map(|(pass, _)| [&pass.scan.authorized, &pass.scan.keys.table_span]);
        of_values.chain(of_names).flatten()
    }

    /// The tables in whose spans no row was found.
    pub fn empty_tables(&self) -> impl Iterator<Item = &Keys> {
        let empty = self.ended_passes().filter(|(_, own)| own.rows == 0 && own.left.is_none());
        empty.map(|(pass, _)| &pass.scan.keys)
    }

    /// Fails for a column that does not exist, or for a name that has another meaning in some rows.
    pub fn check_names(&self, samples: &Samples) -> Result<()> {
        for (pass, passed) in self.ended_passes() {
            let keys = &pass.scan.keys;
            let [own, of_table] =
                [&pass.scan.authorized, &keys.table_span].map(|span| sample_of(span, samples));
            for (at, name) in self.unseen(pass, passed) {
                let field = &self.planned.plan.fields[at];
                if own.into_iter().chain(of_table).any(|one| unknown::is_in_sample(field, one)) {
                    continue;
                }
                let advice = match self.planned.aliases.contains(name) {
                    true => Some("the alias does not work here: repeat its expression, or use HAVING for a condition on an aggregate".to_owned()),
                    false => own.map(|sample| sample.advice(name)),
                };
                let is_part = passed.left.is_some() || keys.is_narrowed;
                return Err(unknown::column((name, field), is_part.then_some(passed.rows), advice));
            }
        }
        for (pass, passed) in self.passes() {
            if let Some((_, error)) = pass.hidden.iter().find(|own| passed.seen.contains(&own.0)) {
                return Err(error.clone());
            }
        }
        self.of_rows.unlisted.as_deref().map_or(Ok(()), |name| Err(unknown::unlisted(name)))
    }

    /// Fails for a value that would make the result wrong. The returned warnings can have duplicates.
    pub fn check_values(&self, samples: &Samples) -> Result<Vec<Warning>> {
        let of_pass = |(pass, _): (&Pass, _)| sample_of(&pass.scan.authorized, samples).cloned();
        let mut samples = Vec::from_iter(self.passes().map(of_pass).map(Option::unwrap_or_default));
        let mut warnings = Vec::new();
        for _ in 0..samples.len() {
            for part in self.reviewed() {
                warnings.extend(part.check(&samples)?);
            }
            // A diagnostic does not say which table of a union it is about, so each sample is tried first once.
            samples.rotate_left(1);
        }
        Ok(warnings)
    }
}
