//! Applies the conditions of a plan.

use crate::diagnostics::{Diagnostic, RowKeys};
use crate::error::Result;
use crate::expr::{Checks, Evaluation, ExprId, Review, Role};
use crate::value::Value;

/// Keeps what conditions show by row, because a page reads the rows after its end again.
pub(crate) struct Filter<'a> {
    checks: &'a Checks,
    /// The keys of the rows that the diagnostics are about.
    pub keys: RowKeys<'a>,
    pub diagnostics: Vec<(usize, Diagnostic)>,
    /// The rows for which a condition was invalid, ascending.
    pub invalid: Vec<(ExprId, Vec<u16>)>,
    /// Number of pairs of rows that joins have tried.
    pub pairs: usize,
}

impl<'a> Filter<'a> {
    pub fn new(checks: &'a Checks, keys: RowKeys<'a>) -> Self {
        Self { checks, keys, diagnostics: Vec::new(), invalid: Vec::new(), pairs: 0 }
    }

    /// Notes what the key of a join shows.
    pub fn review(&mut self, rows: &mut Evaluation<'a>, id: ExprId) -> Result<()> {
        let mut note =
            |row, diagnostic: &Diagnostic| self.diagnostics.push((row, diagnostic.clone()));
        Review::new(self.checks, rows).check(rows, id, Role::Identity, &mut note)?;
        if rows.invalid(id)? > 0 {
            let values = rows.vector(id)?;
            let invalid = (0..rows.rows()).filter(|at| *values.get(*at) == Value::Invalid);
            self.invalid.push((id, invalid.map(|at| rows.row(at) as u16).collect()));
        }
        Ok(())
    }

    /// Keeps the visible rows for which the condition holds.
    pub fn apply(&mut self, rows: &mut Evaluation<'a>, id: ExprId) -> Result<()> {
        if rows.rows() > 0 {
            let mut note =
                |row, diagnostic: &Diagnostic| self.diagnostics.push((row, diagnostic.clone()));
            Review::new(self.checks, rows).check(rows, id, Role::Condition, &mut note)?;
            self.invalid.push((id, rows.filter(Some(id))?));
        }
        Ok(())
    }
}
