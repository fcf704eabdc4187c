//! The evaluator: computes expressions for some rows, each at most once.

use super::loops;
use super::op::Op;
use super::program::{Expr, ExprId, Program};
use super::vector::{Integers, Vector, truth};
use crate::batch::{Batch, Cell, Column, Meaning};
use crate::error::{PlanError, Result};
use crate::value::Value;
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
        let (Op::Compare(comparison), Input::Batch(batch), None) =
            (op, self.input, &self.selection)
        else {
            return None;
        };
        let [Expr::Column(column), Expr::Constant(constant)] =
            [0, 1].map(|at| &self.program.0[arguments[at]])
        else {
            return None;
        };
        let Column::Integers(column) = &*batch.columns[*column] else { return None };
        loops::compare_column(column, comparison, constant)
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

/// The positions of `wanted`. Runs of eight equal results are taken at once, and the others without a branch.
fn positions(truths: &[u8], wanted: u8) -> Vec<u16> {
    let (mut found, mut count) = (vec![0_u16; truths.len()], 0);
    let all = u64::from_le_bytes([wanted; 8]);
    for (run, first) in truths.chunks(8).zip((0_u16..).step_by(8)) {
        match run.first_chunk().map(|run| u64::from_le_bytes(*run) & all) {
            Some(0) => {}
            Some(bits) if bits == all => {
                found[count..count + 8]
                    .copy_from_slice(&[0, 1, 2, 3, 4, 5, 6, 7].map(|at| first | at));
                count += 8;
            }
            _ => {
                for (at, bits) in run.iter().enumerate() {
                    found[count] = first | at as u16;
                    count += usize::from(*bits == wanted);
                }
            }
        }
    }
    found.truncate(count);
    found
}
