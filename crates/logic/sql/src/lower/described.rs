//! In PostgreSQL's dialect a table has the columns that its sample describes, and names that differ in their case are different ones.

use super::scope::{field, is_built_in, is_named, step};
use super::state::{Lowering, Relation};
use crate::error::{Result, excerpt, refuse_as};
use crate::graph::SourceId;
use isotherm_pgtypes::SqlState;
use isotherm_plan::batch::Step;
use sqlparser::ast::Ident;
use std::fmt::Display;

fn exact(step: &Step) -> Step {
    step.name().map_or_else(|| step.clone(), |name| Step::Exact(name.to_vec()))
}

impl Lowering {
    fn any_has(&mut self, name: &Step) -> bool {
        self.names.relations.clone().iter().any(|relation| self.has(relation, name))
    }

    /// Whether a table of `FROM` has a column with exactly this name.
    pub fn is_described(&mut self, name: &Ident) -> bool {
        self.any_has(&exact(&step(name)))
    }

    /// Whether only rows outside of the samples can have such a field.
    pub fn is_unsampled(&mut self, name: &Ident) -> bool {
        !self.any_has(&step(name))
    }

    /// Removes the schema of a path. Its first name may have another case only if PostgreSQL would find nothing.
    pub(super) fn settle_start(&mut self, steps: &mut Vec<Step>) {
        let all = [&self.names.relations[..], &self.outer].concat();
        let is_qualified = |steps: &[Step]| all.iter().any(|one| one.qualifies(steps));
        if is_named(&steps[0], "public") && is_qualified(&steps[1..]) {
            steps.remove(0);
        }
        let own = Vec::from_iter(steps.iter().map(exact));
        if is_qualified(&own) || all.iter().any(|one| self.has(one, &own[0])) {
            steps[0] = own[0].clone();
        }
    }

    /// A path within a table, with the names as its sample spells them.
    pub(super) fn described(
        &mut self,
        relation: &Relation,
        table: SourceId,
        steps: &[Step],
        written: &dyn Display,
    ) -> Result<Vec<Step>> {
        let (sample, mut steps, written) = (self.sample(table), steps.to_vec(), excerpt(written));
        let start = usize::from(is_built_in(&steps[0]));
        let (path, mut found) = (&mut steps[start..], Vec::new());
        for step in path.iter_mut() {
            let below =
                sample.paths().filter_map(|own| own.split_last()).filter(|own| own.1 == found);
            let fits = |name: &&Vec<u8>| is_named(step, &String::from_utf8_lossy(name));
            let all = Vec::from_iter(below.map(|own| own.0).filter(fits));
            let name = match (all.iter().find(|name| step.name() == Some(&name[..])), &all[..]) {
                (Some(name), _) | (None, [name]) => (*name).clone(),
                (None, []) => break,
                (None, _) => {
                    let why = format!(
                        "{written} fits several columns that differ in their letter case: write one in double quotes"
                    );
                    return refuse_as(SqlState::AMBIGUOUS_COLUMN, why);
                }
            };
            *step = Step::Exact(name.clone());
            found.push(name);
        }
        if start == 1 || found.len() == path.len() {
            self.scan(table).described.insert(field(path));
        } else if found.is_empty() && sample.rows() > 0 && self.names.unusable.contains(&written) {
            return refuse_as(
                SqlState::UNDEFINED_COLUMN,
                format!(
                    "the column {written} does not exist in {}; an alias only works as a whole entry of ORDER BY or GROUP BY: repeat its expression, or write _value.{written} for a field",
                    relation.shown()
                ),
            );
        } else if found.is_empty() && sample.rows() > 0 && !sample.is_partial() {
            let state =
                if path.len() > 1 { SqlState::UNDEFINED_TABLE } else { SqlState::UNDEFINED_COLUMN };
            let (table, advice) = (relation.shown(), sample.advice(&written));
            return refuse_as(
                state,
                format!("the column {written} does not exist in {table}; {advice}"),
            );
        }
        Ok(steps)
    }
}
