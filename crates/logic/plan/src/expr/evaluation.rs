//! The evaluator: computes expressions for some rows, each at most once.

use super::loops;
use super::op::Op;
use super::program::{Expr, ExprId, Program};
use super::vector::{Integers, Vector, truth};
use crate::batch::{Batch, Cell, Column, IntegerColumn, Meaning};
use crate::error::{PlanError, Result};
use crate::value::Value;
use std::ops::RangeInclusive;
use std::rc::Rc;

/// Most bytes of texts and long numbers that the operations on one batch may pass over, and so may produce.
const WORK_MAX: usize = 128 << 20;

/// What expressions are computed of.
#[derive(Clone, Copy)]
pub enum Input<'a> {
    /// Stored rows.
    Batch(&'a Batch),
    /// Computed rows, such as the results of groups.
    Rows(&'a [Vec<Value>]),
}

/// The values of a program for the selected rows of an input.
pub struct Evaluation<'a> {
    program: &'a Program,
    input: Input<'a>,
    /// `None`: all rows.
    selection: Option<Vec<u16>>,
    known: Vec<Option<Rc<Vector>>>,
    work: usize,
}

impl<'a> Evaluation<'a> {
    /// Selects the visible rows for which `condition` holds. Also returns those for which it is invalid.
    pub fn filtered(
        program: &'a Program,
        input: Input<'a>,
        condition: Option<ExprId>,
    ) -> Result<(Self, Vec<u16>)> {
        let mut this =
            Self { program, input, selection: None, known: vec![None; program.0.len()], work: 0 };
        let hidden = if let Input::Batch(batch) = input { &batch.hidden[..] } else { &[] };
        let holds = condition.map_or_else(
            || Ok(Rc::new(Vector::Constant(Value::Bool(true)))),
            |id| this.vector(id),
        )?;
        let mut invalid = Vec::new();
        match *holds {
            Vector::Constant(Value::Bool(true)) if hidden.is_empty() => {}
            Vector::Constant(Value::Bool(true)) => this.retain(without(hidden, this.rows() as u16)),
            Vector::Constant(Value::Bool(false)) => this.retain(Vec::new()),
            _ => {
                let mut truths = holds.truths(this.rows()).into_owned();
                hidden.iter().for_each(|row| truths[usize::from(*row)] = truth::FALSE);
                if memchr::memchr(truth::INVALID, &truths).is_some() {
                    invalid = positions(&truths, truth::INVALID);
                }
                this.retain(positions(&truths, truth::TRUE));
            }
        }
        Ok((this, invalid))
    }

    /// Keeps the selected rows at these ascending positions.
    pub fn retain(&mut self, mut positions: Vec<u16>) {
        if positions.len() < self.rows() {
            if let Some(before) = &self.selection {
                positions.iter_mut().for_each(|at| *at = before[usize::from(*at)]);
            }
            self.selection = Some(positions);
            self.known.fill(None);
        }
    }

    /// Number of selected rows.
    pub fn rows(&self) -> usize {
        match (&self.selection, self.input) {
            (Some(selection), _) => selection.len(),
            (None, Input::Batch(batch)) => batch.rows,
            (None, Input::Rows(rows)) => rows.len(),
        }
    }

    /// The selected rows; `None` for all.
    pub fn selection(&self) -> Option<&[u16]> {
        self.selection.as_deref()
    }

    /// The row of the input at a position of the selection.
    #[inline]
    pub fn row(&self, at: usize) -> usize {
        self.selection.as_ref().map_or(at, |selection| selection[at].into())
    }

    /// The values of several expressions.
    pub fn vectors(&mut self, ids: &[ExprId]) -> Result<Vec<Rc<Vector>>> {
        ids.iter().map(|id| self.vector(*id)).collect()
    }

    /// The values of an expression.
    pub fn vector(&mut self, id: ExprId) -> Result<Rc<Vector>> {
        if let Some(known) = &self.known[id] {
            return Ok(known.clone());
        }
        let vector = match &self.program.0[id] {
            Expr::Call(op, arguments) => self.call(*op, arguments)?,
            leaf => Rc::new(self.read(leaf)?),
        };
        Ok(self.known[id].insert(vector).clone())
    }

    /// For how many selected rows an expression is invalid.
    pub(crate) fn invalid(&mut self, id: ExprId) -> Result<u64> {
        // These never are. As later parts of an order, their values are rarely needed.
        if matches!(self.program.0[id], Expr::Key { .. }) || self.integer_column(id).is_some() {
            return Ok(0);
        }
        Ok(self.vector(id)?.invalid(self.rows()))
    }

    /// The column, if the expression is just that and has integers.
    pub(crate) fn integer_column(&self, id: ExprId) -> Option<&'a IntegerColumn> {
        let (Expr::Column(column), Input::Batch(batch)) = (&self.program.0[id], self.input) else {
            return None;
        };
        let Column::Integers(column) = &*batch.columns[*column] else { return None };
        Some(column)
    }

    /// Keeps the selected rows whose integer in `column` is within `range`, which is not empty and lies within its bounds.
    pub(crate) fn retain_within(&mut self, column: &IntegerColumn, range: RangeInclusive<i64>) {
        let mut found = positions(&column.classify(range, truth::TRUE, truth::FALSE), truth::TRUE);
        if let Some(selection) = &self.selection {
            found = found
                .iter()
                .filter_map(|row| Some(selection.binary_search(row).ok()? as u16))
                .collect();
        }
        self.retain(found);
    }

    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.work += bytes;
        if self.work > WORK_MAX {
            return Err(PlanError::Limit(
                "the expressions take too much work on such long values: use fewer or simpler ones",
            ));
        }
        Ok(())
    }

    fn read(&mut self, leaf: &Expr) -> Result<Vector> {
        if let (
            Expr::Column(column) | Expr::Spelling(column) | Expr::Key { column, .. },
            Input::Batch(batch),
        ) = (leaf, self.input)
        {
            self.charge(batch.columns[*column].size_bytes())?;
        }
        let rows = self.selection();
        Ok(match (leaf, self.input) {
            (Expr::Constant(value), _) => Vector::Constant(value.clone()),
            (Expr::Column(column), Input::Rows(all)) => Vector::Values(
                (0..self.rows()).map(|at| all[self.row(at)][*column].clone()).collect(),
            ),
            (Expr::Column(column), Input::Batch(batch)) => match &*batch.columns[*column] {
                Column::Integers(column) => Vector::Integers(Integers::of(column, rows)),
                column => Vector::of_cells(column, rows, |cell| cell.value()),
            },
            (Expr::Spelling(column), Input::Batch(batch)) => {
                Vector::of_cells(&batch.columns[*column], rows, |cell| cell.spelling())
            }
            (Expr::Key { column, skipped }, Input::Batch(batch)) => {
                let key = |cell: Cell<'_>| {
                    cell.bytes()
                        .and_then(|key| key.get(*skipped..))
                        .map_or(Value::Null, Value::text)
                };
                Vector::of_cells(&batch.columns[*column], rows, key)
            }
            (Expr::External(function), Input::Batch(batch)) => function.0.evaluate(batch, rows),
            _ => return Err(PlanError::malformed("computed rows have no stored cells")),
        })
    }

    /// A comparison of a whole column with a constant, which needs no vector of the column.
    fn compare_in_place(&self, op: Op, arguments: &[ExprId]) -> Option<Vector> {
        let (Op::Compare(comparison), None) = (op, &self.selection) else { return None };
        let Expr::Constant(constant) = &self.program.0[arguments[1]] else { return None };
        loops::compare_column(self.integer_column(arguments[0])?, comparison, constant)
    }

    fn call(&mut self, op: Op, arguments: &[ExprId]) -> Result<Rc<Vector>> {
        if let Some(compared) = self.compare_in_place(op, arguments) {
            return Ok(Rc::new(compared));
        }
        let mut vectors = Vec::with_capacity(arguments.len());
        for argument in arguments {
            let vector = self.vector(*argument)?;
            match (op, &*vector) {
                (Op::And, Vector::Constant(Value::Bool(false)))
                | (Op::Or, Vector::Constant(Value::Bool(true)))
                | (
                    Op::ToNumber | Op::CastNumber,
                    Vector::Integers(Integers { meaning: Meaning::Scaled(_), .. }),
                ) => return Ok(vector),
                (Op::Coalesce, Vector::Integers(Integers { nulls: None, .. }))
                    if vectors.is_empty() =>
                {
                    return Ok(vector);
                }
                _ => vectors.push(vector),
            }
        }
        let vectors: Vec<&Vector> = vectors.iter().map(Rc::as_ref).collect();
        loops::apply(op, &vectors, self.rows())
            .map_or_else(|| self.apply_scalar(op, &vectors), Ok)
            .map(Rc::new)
    }

    fn apply_scalar(&mut self, op: Op, vectors: &[&Vector]) -> Result<Vector> {
        let (rows, mut arguments, mut varying) =
            (self.rows(), vec![Value::Null; vectors.len()], Vec::new());
        for (at, vector) in vectors.iter().enumerate() {
            match vector {
                Vector::Constant(value) => arguments[at] = value.clone(),
                _ => varying.push((at, *vector)),
            }
        }
        let mut apply = |values: &mut dyn Iterator<Item = (usize, Value)>| {
            values.for_each(|(at, value)| arguments[at] = value);
            self.charge(op.cost(&arguments)).map(|()| op.apply(&arguments))
        };
        if let [(at, Vector::Coded(codes, values))] = varying[..] {
            let results =
                values.iter().map(|value| apply(&mut std::iter::once((at, value.clone()))));
            return Ok(Vector::Coded(codes.clone(), results.collect::<Result<_>>()?));
        }
        let mut of_row = |row| {
            apply(&mut varying.iter().map(|(at, vector)| (*at, vector.get(row).into_owned())))
        };
        if let [(_, Vector::Integers(integers))] = varying[..]
            && let Some((codes, firsts)) = integers.coded()
        {
            return Ok(Vector::Coded(
                codes,
                firsts.into_iter().map(of_row).collect::<Result<_>>()?,
            ));
        }
        if varying.is_empty() {
            of_row(0).map(Vector::Constant)
        } else {
            (0..rows).map(of_row).collect::<Result<_>>().map(Vector::Values)
        }
    }
}

/// The first `rows` positions, without the ascending `hidden` ones.
fn without(hidden: &[u16], rows: u16) -> Vec<u16> {
    let (mut kept, mut start) = (Vec::with_capacity(rows.into()), 0);
    for end in hidden.iter().copied().chain([rows]) {
        kept.extend(start..end);
        start = end + 1;
    }
    kept
}

/// For each byte, the positions of its set bits, and their number.
static OFFSETS: [([u16; 8], usize); 256] = {
    let (mut table, mut at) = ([([0; 8], 0); 256], 0);
    while at < 256 * 8 {
        let (byte, bit) = (at / 8, at % 8);
        if byte >> bit & 1 == 1 {
            table[byte].0[table[byte].1] = bit as u16;
            table[byte].1 += 1;
        }
        at += 1;
    }
    table
};

/// The positions of `wanted`, which is one bit. It takes eight at once, without a branch that the data could mislead.
fn positions(truths: &[u8], wanted: u8) -> Vec<u16> {
    let (mut found, mut count) = (vec![0_u16; truths.len()], 0);
    let all = u64::from_le_bytes([wanted; 8]);
    let (runs, rest) = truths.as_chunks();
    for (run, first) in runs.iter().zip((0_u16..).step_by(8)) {
        let ones = (u64::from_le_bytes(*run) & all) >> wanted.trailing_zeros();
        // The product has one bit of each byte in its highest byte.
        let (offsets, hits) = &OFFSETS[(ones.wrapping_mul(0x0102_0408_1020_4080) >> 56) as usize];
        let next: &mut [u16; 8] =
            found[count..].first_chunk_mut().expect("no more were found than passed");
        for at in 0..8 {
            next[at] = first | offsets[at];
        }
        count = count.wrapping_add(*hits);
    }
    for (at, bits) in (8 * runs.len()..).zip(rest) {
        found[count] = at as u16;
        count += usize::from(*bits == wanted);
    }
    found.truncate(count);
    found
}
