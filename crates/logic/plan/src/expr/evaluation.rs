//! The evaluator: computes expressions for some rows, each at most once.

use super::ambiguities::{ambiguity, culprit};
use super::joined::Partners;
use super::op::Op;
use super::positions::{positions, without};
use super::program::{Expr, ExprId, Program};
use super::set::Set;
use super::vector::{Integers, Vector, truth, truth_of};
use super::{arithmetic, comparisons, key_loops, key_shape, loops, time_op_loops};
use crate::batch::{Batch, Cell, Column, IntegerColumn, Meaning};
use crate::diagnostics::{Diagnostic, Need, RowKeys, Topic};
use crate::error::{PlanError, Result};
use crate::progress::Tally;
use crate::value::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::rc::Rc;

/// Most bytes of texts and long numbers that the operations on one batch may pass over, and so may produce.
const WORK_MAX: usize = 128 << 20;
/// The work of an operation on one value without a typed loop, beside its bytes.
const SCALAR_WORK: usize = 32;
/// The factor by which an operation that decodes characters takes longer for each byte.
const DECODING_FACTOR: usize = 8;

/// What expressions are computed of.
#[derive(Clone, Copy)]
pub enum Input<'a> {
    /// Stored rows.
    Batch(&'a Batch),
    /// Computed rows, such as the results of groups.
    Rows(&'a [Vec<Value>]),
}

impl Input<'_> {
    pub(crate) fn rows(self) -> usize {
        match self {
            Self::Batch(batch) => batch.rows,
            Self::Rows(rows) => rows.len(),
        }
    }
}

/// The values of a program for the selected rows of an input.
#[derive(Clone)]
pub struct Evaluation<'a> {
    pub(crate) program: &'a Program,
    pub(crate) input: Input<'a>,
    /// One for each join that the rows have passed.
    pub(crate) partners: Vec<Rc<Partners<'a>>>,
    /// The columns whose empty text is a value, ascending.
    pub(crate) keeps_empty: &'a [usize],
    /// By which diagnostics name their rows.
    pub(crate) keys: RowKeys<'a>,
    /// `None`: all rows.
    selection: Option<Vec<u16>>,
    known: Vec<Option<Rc<Vector>>>,
    /// For the expressions that have any, the ambiguity of each selected row.
    pub(super) ambiguities: BTreeMap<ExprId, Vec<Option<Rc<Diagnostic>>>>,
    work: usize,
    /// The memory of its values, and of those of the evaluations that it was copied from.
    bytes: usize,
    tally: Option<&'a Tally<'a>>,
}

impl<'a> Evaluation<'a> {
    /// Selects a [part](Batch::parts) of the rows. Hidden ones stay until [`Self::filter`].
    pub fn new(program: &'a Program, input: Input<'a>, part: Range<usize>) -> Self {
        let known = vec![None; program.0.len()];
        let mut this = Self {
            program,
            input,
            partners: Vec::new(),
            keeps_empty: &[],
            keys: RowKeys::default(),
            selection: None,
            known,
            ambiguities: BTreeMap::new(),
            work: 0,
            bytes: 0,
            tally: None,
        };
        this.selection = (part.len() < this.rows()).then(|| part.map(|row| row as u16).collect());
        this
    }

    pub(crate) fn counted_by(self, tally: &'a Tally<'a>) -> Self {
        Self { tally: Some(tally), ..self }
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// Counts `work`, during which its caller holds `further` bytes of memory.
    #[inline]
    pub(crate) fn spend(&self, work: usize, further: usize) -> Result<()> {
        self.tally.map_or(Ok(()), |tally| tally.spend(work, self.bytes + further))
    }

    /// Counts in advance that a sink may copy the value of each row. Many rows can share one long text until then.
    pub(crate) fn count_copies(&mut self, id: ExprId) -> Result<()> {
        let bytes = self.known[id].as_ref().map_or(0, |own| own.copied_bytes(self.rows()));
        self.bytes += bytes;
        self.spend(bytes, 0)
    }

    /// One of the same rows, which has computed nothing yet.
    pub(super) fn restarted(&self) -> Self {
        Self {
            keeps_empty: self.keeps_empty,
            keys: self.keys,
            partners: self.partners.clone(),
            selection: self.selection.clone(),
            bytes: self.bytes,
            tally: self.tally,
            ..Self::new(self.program, self.input, 0..0)
        }
    }

    /// The rows of the input that do not count.
    pub(super) fn hidden(&self) -> &'a [u16] {
        if let Input::Batch(batch) = self.input { &batch.hidden } else { &[] }
    }

    /// Keeps the visible rows for which `condition` holds. Returns the rows of the input for which it is invalid.
    pub fn filter(&mut self, condition: Option<ExprId>) -> Result<Vec<u16>> {
        let hidden: &[u16] = &match &self.selection {
            None => Cow::Borrowed(self.hidden()),
            Some(part) => self
                .hidden()
                .iter()
                .filter_map(|row| Some(part.binary_search(row).ok()? as u16))
                .collect(),
        };
        let holds = condition.map_or_else(
            || Ok(Rc::new(Vector::Constant(Value::Bool(true)))),
            |id| self.vector(id),
        )?;
        let mut invalid = Vec::new();
        match *holds {
            Vector::Constant(Value::Bool(true)) if hidden.is_empty() => {}
            Vector::Constant(Value::Bool(true)) => self.retain(without(hidden, self.rows() as u16)),
            Vector::Constant(Value::Bool(false)) => self.retain(Vec::new()),
            _ => {
                let mut truths = holds.truths(self.rows()).into_owned();
                hidden.iter().for_each(|row| truths[usize::from(*row)] = truth::FALSE);
                if memchr::memchr(truth::INVALID, &truths).is_some() {
                    invalid.extend(
                        positions(&truths, truth::INVALID)
                            .into_iter()
                            .map(|at| self.row(at.into()) as u16),
                    );
                }
                self.retain(positions(&truths, truth::TRUE));
            }
        }
        Ok(invalid)
    }

    /// Keeps the selected rows at these ascending positions.
    pub fn retain(&mut self, mut positions: Vec<u16>) {
        if positions.len() < self.rows() {
            if let Some(before) = &self.selection {
                positions.iter_mut().for_each(|at| *at = before[usize::from(*at)]);
            }
            self.selection = Some(positions);
            self.known.fill(None);
            self.ambiguities.clear();
        }
    }

    /// Number of selected rows.
    pub fn rows(&self) -> usize {
        self.selection.as_ref().map_or(self.input.rows(), Vec::len)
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
            Expr::Call(op, arguments) => self.call(id, *op, arguments)?,
            Expr::In(op, argument, set) => {
                let values = self.vector(*argument)?;
                let found = comparisons::look_up(*op, &values, set, self.rows());
                Rc::new(
                    found.map_or_else(|| self.apply_scalar(id, *op, &[&values], Some(set)), Ok)?,
                )
            }
            leaf => Rc::new(self.read(leaf)?),
        };
        self.flag_hidden_failures(id, &vector);
        if !self.ambiguities.is_empty() {
            self.inherit_ambiguities(id);
        }
        self.bytes += vector.size_bytes();
        if !matches!(*vector, Vector::Constant(_)) {
            self.spend(self.rows(), 0)?;
        }
        Ok(self.known[id].insert(vector).clone())
    }

    /// The value of an expression for a row, if it was needed.
    pub(super) fn known(&self, id: ExprId, at: usize) -> Cow<'_, Value> {
        self.known[id].as_ref().map_or(Cow::Owned(Value::Null), |vector| vector.get(at))
    }

    /// The first argument of an expression that has a say in its value for a row, and of which `find` finds something.
    pub(super) fn find_in_arguments<T>(
        &self,
        id: ExprId,
        at: usize,
        find: impl Fn(ExprId) -> Option<T>,
    ) -> Option<T> {
        let truth = |id: &ExprId| truth_of(&self.known(*id, at));
        let deciding = match &self.program.0[id] {
            Expr::Call(op @ (Op::And | Op::Or), all)
                if all
                    .iter()
                    .any(|id| truth(id) == truth::of(*op == Op::Or) && find(*id).is_none()) =>
            {
                &[]
            }
            Expr::Call(Op::Coalesce, all) => {
                all.split_inclusive(|id| !self.known(*id, at).is_null()).next()?
            }
            // That is `TRY_CAST`, which asks for null in place of an invalid value.
            Expr::Call(Op::Case, all)
                if let [test, null, tried] = all[..]
                    && let Expr::Call(Op::IsNull, tested) = &self.program.0[test]
                    && (tested[0] == tried || self.program.0[tested[0]].arguments() == [tried])
                    && self.program.0[null] == Expr::Constant(Value::Null) =>
            {
                if truth(&test) == truth::TRUE { &[] } else { &all[2..] }
            }
            Expr::Call(Op::Case, all) => {
                let (branches, otherwise) = all.as_chunks();
                let ends = |[condition, _]: &&[ExprId; 2]| {
                    find(*condition).is_some()
                        || truth(condition) & (truth::TRUE | truth::INVALID) != 0
                };
                branches.iter().find(ends).map_or(otherwise, |branch| &branch[..])
            }
            other => other.arguments(),
        };
        deciding.iter().copied().find_map(find)
    }

    /// Records an ambiguity for the rows in which `IS NULL` or `coalesce` has taken an invalid value for a missing one.
    fn flag_hidden_failures(&mut self, id: ExprId, results: &Vector) {
        let Expr::Call(Op::IsNull | Op::Coalesce, arguments) = &self.program.0[id] else { return };
        let has_invalid =
            |id: &ExprId| self.known[*id].as_ref().is_some_and(|own| own.invalid(self.rows()) > 0);
        if !arguments.iter().any(has_invalid) {
            return;
        }
        let of_row = |at: usize| {
            let if_invalid = |id| (*self.known(id, at) == Value::Invalid).then_some(id);
            let failed = self.find_in_arguments(id, at, if_invalid)?;
            // An invalid result is counted by itself.
            (*results.get(at) != Value::Invalid).then(|| {
                let (need, value) = cause(self, failed, at);
                Rc::new(Diagnostic { subject: id, topic: Topic::Invalid(need), value })
            })
        };
        self.ambiguities.insert(id, (0..self.rows()).map(of_row).collect());
    }

    fn inherit_ambiguities(&mut self, id: ExprId) {
        if self.program.0[id]
            .arguments()
            .iter()
            .any(|argument| self.ambiguities.contains_key(argument))
        {
            let of_row = |at: usize| {
                let ambiguity = |id| self.ambiguities.get(&id)?[at].clone();
                self.find_in_arguments(id, at, ambiguity).or_else(|| ambiguity(id))
            };
            self.ambiguities.insert(id, (0..self.rows()).map(of_row).collect());
        }
    }

    /// Whether an expression is never invalid or ambiguous. As a later part of an order, its values are rarely needed.
    pub(super) fn is_certain(&self, id: ExprId) -> bool {
        matches!(self.program.0[id], Expr::Key { .. }) || self.sorted_column(id).is_some()
    }

    /// For how many selected rows an expression is invalid.
    pub(crate) fn invalid(&mut self, id: ExprId) -> Result<u64> {
        Ok(if self.is_certain(id) { 0 } else { self.vector(id)?.invalid(self.rows()) })
    }

    fn has_empty_values(&self, batch: &Batch, column: usize) -> bool {
        self.keeps_empty.binary_search(&column).is_ok()
            && batch.columns[column].traits().has_empty_text
    }

    /// The column, if the expression is just the values of its cells.
    pub(super) fn column(&self, id: ExprId) -> Option<&'a Column> {
        let Input::Batch(batch) = self.input else { return None };
        let column = match &self.program.0[id] {
            Expr::Column(column) => column,
            Expr::Spelling(column) if batch.columns[*column].has_only_texts() => column,
            _ => return None,
        };
        (!self.has_empty_values(batch, *column)).then(|| &*batch.columns[*column])
    }

    /// A column whose integers determine the values of an expression, and what they stand for.
    pub(crate) fn sorted_column(&self, id: ExprId) -> Option<(&'a IntegerColumn, Meaning)> {
        if let Expr::Call(op, arguments) = &self.program.0[id]
            && let [argument] = arguments[..]
        {
            let stored = self.column(argument)?;
            let column = stored.integers()?;
            let own = column.meaning();
            let meaning = match (op, own.time()) {
                (Op::Ordinal, _)
                | (Op::CastTimestamp, Some(_))
                | (Op::ToNumber | Op::OnlyNumber, None) => own.ordinal(),
                (Op::OnlyLocalTime, Some(_)) if !stored.has_offsets() => own.ordinal(),
                (Op::OnlyInteger, None) if own == Meaning::Scaled(0) => own,
                (Op::OnlyDate, Some((step, is_date @ true))) => Meaning::Time { step, is_date },
                _ => return None,
            };
            return Some((column, meaning));
        }
        if let Column::Integers(column) = self.column(id)? {
            Some((column, column.meaning()))
        } else {
            None
        }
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
            let column = &*batch.columns[*column];
            let bytes = if let Column::Keys(keys) = column {
                keys.text_bytes()
            } else {
                column.size_bytes()
            };
            let bytes = bytes * self.rows() / batch.rows.max(1);
            self.spend(bytes, 0)?;
            self.charge(bytes)?;
        }
        let rows = self.selection();
        Ok(match (leaf, self.input) {
            (Expr::Constant(value), _) => Vector::Constant(value.clone()),
            (Expr::Column(column), Input::Rows(all)) => {
                let values = (0..self.rows()).map(|at| &all[self.row(at)][*column]);
                Integers::of_values(values.clone())
                    .map_or_else(|| Vector::Values(values.cloned().collect()), Vector::Integers)
            }
            (Expr::Column(column) | Expr::Spelling(column), Input::Batch(batch))
                if self.has_empty_values(batch, *column) =>
            {
                Vector::of_cells(&batch.columns[*column], rows, |cell| match leaf {
                    _ if cell.is_empty_text() => Value::text(""),
                    Expr::Column(_) => cell.value(),
                    _ => cell.spelling(),
                })
            }
            (Expr::Column(column), Input::Batch(batch)) => {
                Vector::of_column(&batch.columns[*column], rows)
            }
            (Expr::Spelling(column), Input::Batch(batch))
                if batch.columns[*column].has_only_texts() =>
            {
                Vector::of_column(&batch.columns[*column], rows)
            }
            (Expr::Spelling(column), Input::Batch(batch)) => {
                Vector::of_cells(&batch.columns[*column], rows, |cell| cell.spelling())
            }
            (Expr::IsMissing(column), Input::Batch(batch)) => {
                let is_missing = |cell: Cell<'_>| Value::Bool(cell == Cell::Missing);
                Vector::of_cells(&batch.columns[*column], rows, is_missing)
            }
            (Expr::Key { column, skipped }, Input::Batch(batch)) => {
                let key = |cell: Cell<'_>| {
                    cell.bytes()
                        .and_then(|key| key.get(*skipped..))
                        .map_or(Value::Null, Value::text)
                };
                Vector::of_cells(&batch.columns[*column], rows, key)
            }
            (Expr::Joined { join, column }, _) => {
                let partners = self.partners.get(*join).filter(|own| *column < own.columns.len());
                let partners = partners.ok_or_else(|| PlanError::malformed("an unknown column"))?;
                partners.columns[*column].gather(&partners.of(rows))
            }
            (Expr::External(function), Input::Batch(batch)) => function.0.evaluate(batch, rows),
            _ => return Err(PlanError::malformed("computed rows have no stored cells")),
        })
    }

    /// A comparison of a whole column with a constant, which needs no vector of the column.
    fn compare_in_place(&self, op: Op, arguments: &[ExprId]) -> Option<Vector> {
        let comparison = op.comparison().filter(|_| self.selection.is_none())?;
        let Expr::Constant(constant) = &self.program.0[arguments[1]] else { return None };
        if let (Expr::Call(Op::ToNumber | Op::OnlyNumber | Op::OnlyInteger, _), Value::Number(_))
        | (Expr::Call(Op::OnlyDate | Op::OnlyLocalTime, _), Value::Time(_)) =
            (&self.program.0[arguments[0]], constant)
        {
            let (column, _) = self.sorted_column(arguments[0])?;
            return comparisons::compare_column(column, comparison, constant);
        }
        let column = self
            .column(arguments[0])
            .filter(|column| comparisons::converts(op, column, constant))?;
        comparisons::compare_column(column.integers()?, comparison, constant)
    }

    /// Such as `floor(x / 3600)`, whose quotient alone would have 18 places.
    fn round_quotient(&mut self, op: Op, arguments: &[ExprId]) -> Result<Option<Vector>> {
        let all = &self.program.0;
        if let Op::Round(rounding) = op
            && let (Expr::Call(Op::Divide, sides), Expr::Constant(places)) =
                (&all[arguments[0]], &all[arguments[1]])
            && let Expr::Constant(Value::Number(divisor)) = &all[sides[1]]
        {
            let dividend = self.vector(sides[0])?;
            if !self.ambiguities.contains_key(&sides[0]) {
                return Ok(arithmetic::rounded_quotient(&dividend, divisor, places, rounding)
                    .map(Vector::Integers));
            }
        }
        Ok(None)
    }

    /// Arithmetic with quoted numbers of a joined table, such as prices, which are parsed once for all batches.
    fn calculate_spelled(&mut self, op: Op, arguments: &[ExprId]) -> Result<Option<Vector>> {
        let (Op::Add | Op::Subtract | Op::Multiply, &[a, b]) = (op, arguments) else {
            return Ok(None);
        };
        let [left, right] = [a, b].map(|id| {
            let Expr::Joined { join, column } = self.program.0[id] else { return None };
            let partners = self.partners.get(join)?;
            let all = partners.columns.get(column)?.spelled_numbers()?;
            Some(Rc::new(Vector::Integers(all.gather(&partners.of(self.selection())))))
        });
        if left.is_none() && right.is_none() {
            return Ok(None);
        }
        let left = left.map_or_else(|| self.vector(a), Ok)?;
        let right = right.map_or_else(|| self.vector(b), Ok)?;
        Ok(arithmetic::apply(op, &[&left, &right], self.rows()))
    }

    /// An operation on the stored keys of a declared table.
    fn read_keys(&self, op: Op, arguments: &[ExprId]) -> Option<Vector> {
        let (Op::KeyMatches | Op::KeyPart { .. }, Input::Batch(batch)) = (op, self.input) else {
            return None;
        };
        let Expr::Key { column, skipped } = self.program.0[arguments[0]] else { return None };
        let shape = match arguments.get(1).map(|id| &self.program.0[*id]) {
            Some(Expr::Constant(Value::Text(shape))) if shape.len() <= key_shape::BYTES_MAX => {
                Some(&shape[..])
            }
            Some(_) => return None,
            None => None,
        };
        key_loops::apply(op, (&batch.columns[column], skipped), shape, self.selection())
    }

    fn call(&mut self, id: ExprId, op: Op, arguments: &[ExprId]) -> Result<Rc<Vector>> {
        if let Some(result) = self.read_keys(op, arguments) {
            if let Vector::Coded(_, parts) = &result {
                self.bytes += parts.iter().map(Value::heap_bytes).sum::<usize>();
            }
            return Ok(Rc::new(result));
        }
        if let (Op::OnlyJson, Input::Batch(batch)) = (op, self.input)
            && let Expr::Column(column) = self.program.0[arguments[0]]
        {
            // Only its cell tells an object from a string that spells one. An error quotes the value.
            self.vector(arguments[0])?;
            let rows = self.selection();
            return Ok(Rc::new(Vector::of_cells(&batch.columns[column], rows, |cell| cell.json())));
        }
        if let Some(result) = self.calculate_spelled(op, arguments)? {
            return Ok(Rc::new(result));
        }
        if let Some(result) =
            self.round_quotient(op, arguments)?.or_else(|| self.compare_in_place(op, arguments))
        {
            return Ok(Rc::new(result));
        }
        let mut vectors = Vec::with_capacity(arguments.len());
        for argument in arguments {
            let vector = self.vector(*argument)?;
            let decides = match (op, &*vector) {
                (Op::And | Op::Or, Vector::Constant(Value::Bool(holds))) => {
                    *holds == (op == Op::Or) && !self.ambiguities.contains_key(argument)
                }
                _ => vectors.is_empty() && loops::passes_on(op, &vector),
            };
            if decides {
                return Ok(vector);
            }
            vectors.push(vector);
        }
        let vectors: Vec<&Vector> = vectors.iter().map(Rc::as_ref).collect();
        let varies = vectors.iter().any(|vector| !matches!(vector, Vector::Constant(_)));
        let result = match op {
            _ if !varies => None,
            Op::Time(op) => time_op_loops::apply(op, &vectors, self.rows(), self.program.zones()),
            _ => loops::apply(op, &vectors, self.rows()),
        };
        result.map_or_else(|| self.apply_scalar(id, op, &vectors, None), Ok).map(Rc::new)
    }

    /// With a `set`, the second argument is taken from that.
    fn apply_scalar(
        &mut self,
        id: ExprId,
        op: Op,
        vectors: &[&Vector],
        set: Option<&Set>,
    ) -> Result<Vector> {
        let (rows, mut varying) = (self.rows(), Vec::new());
        let mut arguments = vec![Value::Null; vectors.len() + usize::from(set.is_some())];
        for (at, vector) in vectors.iter().enumerate() {
            match vector.loaded() {
                Vector::Constant(value) => arguments[at] = value.clone(),
                other => varying.push((at, other)),
            }
        }
        // Where values repeat, each different one is computed once.
        let (codes, different) = match varying[..] {
            [(_, Vector::Coded(codes, values))] => (Some(codes.clone()), Cow::from(values)),
            [(_, vector @ Vector::Integers(integers))]
                if let Some((codes, firsts)) = integers.coded() =>
            {
                (Some(codes), firsts.into_iter().map(|row| vector.get(row).into_owned()).collect())
            }
            _ => (None, Cow::default()),
        };
        let count = if codes.is_some() {
            different.len()
        } else if varying.is_empty() {
            1
        } else {
            rows
        };
        let (mut results, mut ambiguities) = (Vec::with_capacity(count), Vec::new());
        let zones = if let Op::Time(_) = op { self.program.zones() } else { None };
        let factor =
            if matches!(op, Op::Lower | Op::Upper | Op::Trim { .. }) { DECODING_FACTOR } else { 1 };
        for at in 0..count {
            for (position, vector) in &varying {
                arguments[*position] =
                    different.get(at).map_or_else(|| vector.get(at).into_owned(), Value::clone);
            }
            if let Some(set) = set {
                arguments[1] = set.nearest(&arguments[0]).clone();
            }
            let cost = op.cost(&arguments);
            self.spend(SCALAR_WORK + factor * cost, 0)?;
            self.charge(cost)?;
            let result = results.push_mut(match op {
                Op::Time(op) if !arguments.iter().any(Value::is_null) => {
                    op.apply(&arguments, zones).unwrap_or(Value::Invalid)
                }
                _ => op.apply(&arguments),
            });
            self.bytes += result.heap_bytes();
            if let Some((topic, value)) = ambiguity(op, &arguments) {
                ambiguities.resize(count, None);
                ambiguities[at] =
                    Some(Rc::new(Diagnostic { subject: id, topic, value: value.clone() }));
            }
        }
        if !ambiguities.is_empty() {
            let of_row = |row: usize| {
                ambiguities[codes.as_ref().map_or(row % count, |codes| codes[row].into())].clone()
            };
            self.ambiguities.insert(id, (0..rows).map(of_row).collect());
        }
        Ok(match codes {
            Some(codes) => Vector::Coded(codes, results),
            None if varying.is_empty() => Vector::Constant(results.swap_remove(0)),
            None => Vector::Values(results),
        })
    }
}

/// The value because of which an expression is invalid for a row, or else is no condition.
pub(super) fn cause(rows: &Evaluation<'_>, mut id: ExprId, at: usize) -> (Need, Value) {
    let if_invalid = |id| (*rows.known(id, at) == Value::Invalid).then_some(id);
    if if_invalid(id).is_none() {
        return (Need::Bool, rows.known(id, at).into_owned());
    }
    while let Some(argument) = rows.find_in_arguments(id, at, if_invalid) {
        id = argument;
    }
    match (&rows.program.0[id], rows.input) {
        (Expr::Call(op, arguments), _) => {
            let arguments =
                Vec::from_iter(arguments.iter().map(|id| rows.known(*id, at).into_owned()));
            let (need, value) = culprit(*op, &arguments);
            (need, value.clone())
        }
        (Expr::Column(field), Input::Batch(batch)) => {
            (Need::Range, batch.columns[*field].cell(rows.row(at), &mut Vec::new()).spelling())
        }
        _ => (Need::Range, Value::Null),
    }
}
