//! Finds the diagnostics on the values that reach a result. Columns that have only what their type promises cost it nothing.

use super::ambiguities::is_placeholder;
use super::evaluation::{Evaluation, Input, cause};
use super::op::Op;
use super::program::{Expr, ExprId, Program};
use super::vector::{Vector, truth};
use crate::batch::{Column, Meaning};
use crate::diagnostics::{Diagnostic, Diagnostics, Topic};
use crate::error::Result;
use crate::value::{TextKind, Value, uuid};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How the texts of an expression are sorted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TextOrder {
    /// By their [ordinals](Value::ordinal).
    Typed,
    /// By their bytes.
    Bytes,
}

/// What a program is checked for beside its ambiguities and invalid values.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checks {
    /// The expressions that are sorted, or of which an extreme is taken, if they can be text.
    pub sorted: BTreeMap<ExprId, TextOrder>,
    /// The sorted expressions that are also compared with a text by `<` or `>`, as a program does that reads page after page. All
    /// rows decide about their order, so that it is the same for every page, and the comparison follows it.
    pub bounded: BTreeSet<ExprId>,
    /// The fields that are read as text, ascending.
    pub texts: Vec<usize>,
    /// Whether their empty text is a value. In all other fields it is null.
    pub is_empty_text_a_value: bool,
}

impl Checks {
    /// The fields whose empty text is a value, ascending.
    pub(crate) fn keeps_empty(&self) -> &[usize] {
        if self.is_empty_text_a_value { &self.texts } else { &[] }
    }

    /// Gives up the typed order of the expressions that have shown other text too. Returns whether there are any.
    pub(crate) fn revise(&mut self, diagnostics: &Diagnostics, program: &mut Program) -> bool {
        let mut has_changed = false;
        for (_, order) in self.sorted.iter_mut().filter(|(id, _)| diagnostics.has_mixed_texts(**id))
        {
            has_changed |= std::mem::replace(order, TextOrder::Bytes) == TextOrder::Typed;
        }
        for expr in &mut program.0 {
            if let Expr::Call(op, sides) = expr
                && let Op::CompareTyped(comparison) = *op
                && self.bounded.contains(&sides[0])
                && diagnostics.has_mixed_texts(sides[0])
            {
                *op = Op::CompareChecked(comparison);
            }
        }
        has_changed
    }
}

/// What a result does with an expression.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    /// It selects rows.
    Condition,
    /// It is sorted by, or aggregated.
    Operand,
    /// It tells groups or values apart.
    Identity,
    /// It is returned, perhaps only for some of the rows.
    Output,
}

/// Belongs to one [`Evaluation`].
pub(crate) struct Review<'a> {
    checks: &'a Checks,
}

impl<'a> Review<'a> {
    /// Also tells `rows` how to read empty text.
    pub fn new(checks: &'a Checks, rows: &mut Evaluation<'a>) -> Self {
        rows.keeps_empty = checks.keeps_empty();
        Self { checks }
    }

    /// Gives each diagnostic on an expression to `note`, with its row of the input.
    pub fn check(
        &self,
        rows: &mut Evaluation<'a>,
        id: ExprId,
        role: Role,
        note: &mut dyn FnMut(usize, &Diagnostic),
    ) -> Result<()> {
        let hidden = rows.hidden();
        let mut note = |row: usize, diagnostic: &Diagnostic| {
            if hidden.binary_search(&(row as u16)).is_err() {
                note(row, diagnostic);
            }
        };
        if let (Role::Identity | Role::Output, Input::Batch(batch), Expr::Column(field)) =
            (role, rows.input, &rows.program.0[id])
            && batch.columns[*field].traits().may_have_ids
        {
            let ids = Vector::of_cells(&batch.columns[*field], rows.selection(), |cell| {
                if cell.may_be_id() { cell.spelling() } else { Value::Null }
            });
            for at in (0..rows.rows()).filter(|at| !ids.get(*at).is_null()) {
                note(
                    rows.row(at),
                    &Diagnostic {
                        subject: *field,
                        topic: Topic::IdAsNumber,
                        value: ids.get(at).into_owned(),
                    },
                );
            }
        }
        if role != Role::Condition && rows.is_certain(id) {
            return Ok(());
        }
        let (values, count) = (rows.vector(id)?, rows.rows());
        for (at, ambiguity) in rows.ambiguities.get(&id).into_iter().flatten().enumerate() {
            if let Some(ambiguity) = ambiguity {
                note(rows.row(at), ambiguity);
            }
        }
        let invalid: Vec<usize> = match &*values {
            Vector::Constant(Value::Bool(_)) => Vec::new(),
            _ if role == Role::Condition => {
                memchr::memchr_iter(truth::INVALID, &values.truths(count)).collect()
            }
            _ if values.invalid(count) == 0 => Vec::new(),
            _ => (0..count).filter(|at| *values.get(*at) == Value::Invalid).collect(),
        };
        for at in invalid {
            let (need, value) = cause(rows, id, at);
            note(rows.row(at), &Diagnostic { subject: id, topic: Topic::Invalid(need), value });
        }
        Ok(())
    }

    /// Notes what kinds of values are sorted. At least one row is selected.
    pub fn classify_sorted(
        &self,
        rows: &mut Evaluation<'a>,
        diagnostics: &mut Diagnostics,
    ) -> Result<()> {
        self.classify_where(rows, diagnostics, false)
    }

    /// The same for the [bounded](Checks::bounded) expressions, before `rows` are filtered.
    pub fn classify_bounded(
        &self,
        rows: &Evaluation<'a>,
        diagnostics: &mut Diagnostics,
    ) -> Result<()> {
        if self.checks.bounded.is_empty() {
            return Ok(());
        }
        let mut visible = rows.restarted();
        visible.filter(None)?;
        if visible.rows() == 0 {
            Ok(())
        } else {
            self.classify_where(&mut visible, diagnostics, true)
        }
    }

    fn classify_where(
        &self,
        rows: &mut Evaluation<'a>,
        diagnostics: &mut Diagnostics,
        is_bounded: bool,
    ) -> Result<()> {
        let Checks { sorted, bounded, .. } = self.checks;
        for (&id, &order) in sorted.iter().filter(|(id, _)| bounded.contains(id) == is_bounded) {
            let (is_typed, count) = (order == TextOrder::Typed, rows.rows());
            let of_all = match rows.column(id) {
                Some(Column::Integers(own)) if own.meaning() != Meaning::DateText => {
                    Some(Topic::Typed)
                }
                Some(Column::Decimals(own)) if !own.has_quotes() => Some(Topic::Typed),
                Some(
                    Column::Integers(_)
                    | Column::Quoted(_)
                    | Column::Times(_)
                    | Column::Decimals(_),
                ) if is_typed => Some(Topic::Spelled),
                _ => None,
            };
            // Beside a word, these texts cause a second pass, which looks at each value.
            if of_all.is_some_and(|topic| diagnostics.example(id, topic).is_some()) {
                continue;
            }
            let values = rows.vector(id)?;
            let rows = &*rows;
            let mut note = |at: usize, value: &Value| {
                let key = || rows.keys.of(rows.row(at));
                match value {
                    Value::Number(_) | Value::Time(_) => {
                        diagnostics.note_once(id, Topic::Typed, key)
                    }
                    Value::Text(text) => classify_text(id, (text, &key), is_typed, diagnostics),
                    Value::Bool(holds) => {
                        let text: &[u8] = if *holds { b"true" } else { b"false" };
                        diagnostics.note_ranked((id, Topic::Placeholder), 1, text, key);
                    }
                    Value::Null | Value::Invalid => {}
                }
            };
            match &*values {
                Vector::Constant(value) => note(0, value),
                Vector::Integers(own) if own.meaning != Meaning::DateText => {
                    (0..count)
                        .find(|at| own.get(*at).is_some())
                        .into_iter()
                        .for_each(|at| note(at, &values.get(at)));
                }
                Vector::Coded(codes, values) => {
                    let mut are_new = vec![true; values.len()];
                    let firsts = codes
                        .iter()
                        .map(|code| usize::from(*code))
                        .enumerate()
                        .filter(|(_, code)| std::mem::take(&mut are_new[*code]));
                    firsts.for_each(|(at, code)| note(at, &values[code]));
                }
                Vector::Stored(stored)
                    if let (Some(uuids), None) = (stored.uuids(), values.nulls(count)) =>
                {
                    if let Some((least, at)) = uuids.iter().zip(0..).min() {
                        note(at, &Value::text(uuid::text(*least)));
                    }
                }
                _ => {
                    for at in 0..count {
                        let value = values.get(at);
                        note(at, &value);
                        if let (Some(Topic::Typed), Value::Number(_)) | (Some(_), Value::Text(_)) =
                            (of_all, &*value)
                        {
                            break;
                        }
                    }
                }
            }
        }
        Ok(())
    }
}

/// `key` gives the key of the row that has the `text`.
fn classify_text(
    id: ExprId,
    (text, key): (&[u8], &dyn Fn() -> Vec<u8>),
    is_typed: bool,
    diagnostics: &mut Diagnostics,
) {
    let kind = TextKind::of(text);
    if let Some(layout) =
        kind.layout(text).filter(|_| !is_typed || matches!(kind, TextKind::Code(_)))
    {
        diagnostics.note_ranked((id, Topic::FirstLayout), layout, text, key);
        diagnostics.note_ranked((id, Topic::LastLayout), !layout, text, Vec::new);
    }
    let topic = match kind {
        TextKind::Number(_) | TextKind::Time(_) => {
            return diagnostics.note_once(id, Topic::Spelled, key);
        }
        TextKind::FormattedDate => Some(Topic::FormattedDate),
        TextKind::FormattedNumber => Some(Topic::FormattedNumber),
        TextKind::Word if is_placeholder(text) => Some(Topic::Placeholder),
        TextKind::Code(_) | TextKind::Word => None,
    };
    for topic in topic.into_iter().chain([Topic::Word]) {
        diagnostics.note_ranked((id, topic), 0, text, key);
    }
}
