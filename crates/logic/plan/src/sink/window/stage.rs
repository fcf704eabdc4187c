//! All windows of one `SELECT`, and the diagnostics on their operands.

use super::call::{Window, WindowFunction};
use super::functions::compute;
use super::meter::Meter;
use super::sorted::Sorting;
use crate::diagnostics::{Diagnostic, Diagnostics, Topic};
use crate::error::Result;
use crate::expr::{Checks, Evaluation, Expr, Input, Program, Review, TextOrder};
use crate::sink::best::Ranking;
use crate::sink::function::Function;
use crate::sink::twins::{Twins, of_flags};
use crate::value::Value;
use indexmap::IndexMap;
use std::collections::{BTreeMap, BTreeSet};

/// Rows per batch in which the sorted values are classified.
const BATCH_ROWS: usize = 1024;

/// What [`Windows`] have computed.
pub struct Computed {
    /// For each call, its result for each row.
    pub results: Vec<Vec<Value>>,
    /// How many values of a column `min` and `max` have left out because of their type.
    pub invalid: BTreeMap<usize, u64>,
    /// Their subjects are columns.
    pub diagnostics: Diagnostics,
}

/// Calls of window functions over the same rows.
pub struct Windows {
    /// Reads each column of the rows. The diagnostics are about its expressions.
    pub program: Program,
    /// Has the sort keys of all calls.
    pub ranking: Ranking,
    calls: Vec<(Window, Vec<usize>)>,
    checks: Checks,
    /// The columns that tell partitions or values apart, and can have several spellings of one.
    identities: BTreeSet<usize>,
}

impl Windows {
    /// The operands of the `calls` are columns. For each column, `texts` says how its texts are sorted at first, if that can surprise.
    pub fn new(calls: Vec<(Window, Vec<usize>)>, texts: &[Option<TextOrder>]) -> Self {
        let (mut sorted, mut identities) = (Vec::<usize>::new(), BTreeSet::<usize>::new());
        let mut ranking = Ranking { order: Vec::new(), outputs: Vec::new(), limit: u64::MAX };
        for (window, operands) in &calls {
            let [arguments, partition, order] = window.split(operands);
            ranking.order.extend(order.iter().copied().zip(window.directions.iter().copied()));
            sorted.extend(order);
            identities.extend(partition);
            match window.function {
                WindowFunction::Aggregate(Function::CountSet) => identities.extend(arguments),
                WindowFunction::Aggregate(own) if own.sorts() => sorted.extend(arguments),
                _ => {}
            }
        }
        identities.retain(|column| texts[*column].is_some());
        let sorted =
            sorted.into_iter().filter_map(|column| Some((column, texts[column]?))).collect();
        let program = Program((0..texts.len()).map(Expr::Column).collect());
        Self { program, ranking, calls, checks: Checks { sorted, ..Checks::default() }, identities }
    }

    /// Computes all calls. `check` is told the memory beside the rows at short intervals, and can end the work.
    pub fn run(
        &mut self,
        rows: &[Vec<Value>],
        check: &dyn Fn(usize) -> Result<()>,
    ) -> Result<Computed> {
        let (mut diagnostics, mut invalid) = (self.settle_order(rows, check)?, BTreeMap::new());
        let mut meter = Meter::new(check);
        for &subject in &self.identities {
            if let Some(value) = twin(rows, subject, &mut meter)? {
                diagnostics.add(&Diagnostic { subject, topic: Topic::Spellings, value });
            }
        }
        let mut by_sorting = IndexMap::<_, Vec<usize>>::new();
        for (at, (window, operands)) in self.calls.iter().enumerate() {
            let ([_, partition, order], directions) = (window.split(operands), &window.directions);
            by_sorting.entry(Sorting { partition, order, directions }).or_default().push(at);
        }
        meter.hold(self.calls.len() * rows.len() * size_of::<Value>())?;
        let mut results = vec![vec![Value::Null; rows.len()]; self.calls.len()];
        let mut left_out = vec![0; self.calls.len()];
        for (sorting, calls) in by_sorting {
            sorting.for_partitions(rows, &self.checks, &mut meter, |partition, meter| {
                for &at in &calls {
                    left_out[at] += compute(&self.calls[at], partition, &mut results[at], meter)?;
                }
                Ok(())
            })?;
        }
        // `min` and `max` of one expression leave out the same values.
        for ((_, operands), count) in self.calls.iter().zip(left_out).filter(|own| own.1 > 0) {
            let known = invalid.entry(operands[0]).or_default();
            *known = count.max(*known);
        }
        Ok(Computed { results, invalid, diagnostics })
    }

    /// Decides how texts are ordered, as for any other `ORDER BY`, `min` and `max`.
    fn settle_order(
        &mut self,
        rows: &[Vec<Value>],
        check: &dyn Fn(usize) -> Result<()>,
    ) -> Result<Diagnostics> {
        loop {
            let mut diagnostics = Diagnostics::default();
            for batch in rows.chunks(BATCH_ROWS) {
                check(0)?;
                let mut batch = Evaluation::new(&self.program, Input::Rows(batch), 0..batch.len());
                Review::new(&self.checks, &mut batch)
                    .classify_sorted(&mut batch, &mut diagnostics)?;
            }
            if !self.checks.revise(&diagnostics, &mut self.program) {
                return Ok(diagnostics);
            }
            for (window, operands) in &mut self.calls {
                if let WindowFunction::Aggregate(function) = &mut window.function
                    && function.sorts()
                    && self.checks.sorted.get(&operands[0]) == Some(&TextOrder::Bytes)
                {
                    *function = function.by_bytes();
                }
            }
        }
    }
}

/// The least value that a column has in several spellings.
fn twin(rows: &[Vec<Value>], column: usize, meter: &mut Meter<'_>) -> Result<Option<Value>> {
    /// Two hashes, with the spare room of their table.
    const SPELLING_BYTES: usize = 32;
    let values = || rows.chunk_by(|a, b| a[column] == b[column]).map(|equal| &equal[0][column]);
    let (mut twins, mut bytes) = (Twins::default(), 0);
    for value in values() {
        meter.hold(SPELLING_BYTES)?;
        bytes += SPELLING_BYTES;
        twins.add(value);
    }
    if twins.has_spellings() && twins.has_typed {
        values().for_each(|value| twins.compare(value.clone()));
    }
    meter.release(bytes);
    Ok(twins.least.or_else(|| of_flags(values().cloned())))
}
