//! What the condition of a plan on a declared table tells a scan about the rows that it need not read (ADR 0083).

use crate::batch::{Column, Field};
use crate::expr::{Comparison, Expr, ExprId, Op, key_shape};
use crate::plan::Plan;
use crate::value::{Value, tuple};
use bytes::Bytes;
use isotherm_types::{Key, Timestamp};
use std::collections::BTreeSet;
use std::hash::BuildHasher;

/// Most constants of one equality. With more of them, a filter would let most chunks pass.
const CONSTANTS_MAX: usize = 256;
/// Most equalities that are tested for each chunk.
const EQUALITIES_MAX: usize = 4;

/// Conditions that every accepted row meets.
#[derive(Debug, Clone)]
pub struct Selection {
    shape: Bytes,
    namespace: usize,
    /// Columns that must equal one of some constants.
    pub equalities: Vec<Equality>,
    /// Rows must be written after this timestamp.
    pub written_after: Option<Timestamp>,
}

/// A condition such as `id = 'a'` or `id IN ('a', 'b')`.
#[derive(Debug, Clone)]
pub struct Equality {
    /// Its left side.
    pub searched: Searched,
    /// The [hashes](Searched::hashes) of its constants.
    pub hashes: Vec<u64>,
}

/// A column of a table: a field or a part of the key, converted to its type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Searched {
    /// The field that it is computed of.
    pub field: Field,
    reading: Reading,
    /// In the order in which they are applied.
    conversions: Vec<Op>,
    /// Whether it is compared with numbers, or else with texts.
    is_number: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reading {
    Value,
    Spelling,
    Key { skipped: usize },
}

/// Equal numbers have one encoding, however they were spelled.
fn hash(value: &Value, buffer: &mut Vec<u8>) -> u64 {
    buffer.clear();
    tuple::push(value, buffer);
    foldhash::quality::FixedState::default().hash_one(&buffer[..])
}

impl Searched {
    fn of(plan: &Plan, mut id: ExprId, is_number: bool) -> Option<Self> {
        let mut conversions = Vec::new();
        let (column, reading) = loop {
            match &plan.program.0[id] {
                Expr::Column(column) => break (*column, Reading::Value),
                Expr::Spelling(column) => break (*column, Reading::Spelling),
                &Expr::Key { column, skipped } => break (column, Reading::Key { skipped }),
                Expr::Call(op, sides)
                    if let [only] = sides[..]
                        && (op.gives_type() || matches!(op, Op::KeyPart { .. } | Op::CastUuid)) =>
                {
                    conversions.insert(0, *op);
                    id = only;
                }
                _ => return None,
            }
        };
        Some(Self { field: plan.fields[column].clone(), reading, conversions, is_number })
    }

    /// A hash of each value in the `column` of its field that is not null. `None` if a value is invalid or has another type,
    /// because the comparison would convert it or report it.
    pub fn hashes(&self, column: &Column) -> Option<Vec<u64>> {
        let (mut hashes, mut cell_buffer, mut buffer) = (Vec::new(), Vec::new(), Vec::new());
        for row in 0..column.count() {
            let cell = column.cell(row, &mut cell_buffer);
            let read = match self.reading {
                Reading::Value => cell.value(),
                Reading::Spelling => cell.spelling(),
                Reading::Key { skipped } => Value::text(cell.bytes()?.get(skipped..)?),
            };
            match (self.conversions.iter().fold(read, |own, op| op.apply(&[own])), self.is_number) {
                (Value::Null, _) => {}
                (own @ Value::Number(_), true) | (own @ Value::Text(_), false) => {
                    hashes.push(hash(&own, &mut buffer));
                }
                _ => return None,
            }
        }
        Some(hashes)
    }
}

impl Equality {
    fn of(plan: &Plan, id: ExprId) -> Option<Self> {
        let all = &plan.program.0;
        let (op, left, constants) = match &all[id] {
            // A list that is too short for a set is a chain of comparisons.
            Expr::Call(Op::Or, any) => {
                let mut each = any.iter().map(|own| Self::of(plan, *own));
                let first = each.next()??;
                return each.try_fold(first, |mut both, next| {
                    both.hashes.extend(next.filter(|own| own.searched == both.searched)?.hashes);
                    (both.hashes.len() <= CONSTANTS_MAX).then_some(both)
                });
            }
            Expr::In(op, left, set) => (op, *left, set.values()),
            Expr::Call(op, sides)
                if let [left, right] = sides[..]
                    && let Expr::Constant(constant) = &all[right] =>
            {
                (op, left, std::slice::from_ref(constant))
            }
            _ => return None,
        };
        let is_number = matches!(constants.first()?, Value::Number(_));
        let has_one_spelling = |constant: &Value| match constant {
            Value::Number(_) => is_number,
            // Other comparisons equate the spellings of a time, and a cell reads empty text as null.
            Value::Text(text) => !is_number && !text.is_empty() && matches!(op, Op::Compare(_)),
            _ => false,
        };
        let is_usable = op.comparison() == Some(Comparison::Equal)
            && constants.len() <= CONSTANTS_MAX
            && constants.iter().all(has_one_spelling);
        let searched = Searched::of(plan, left, is_number).filter(|_| is_usable)?;
        let hashes = constants.iter().map(|own| hash(own, &mut Vec::new())).collect();
        (searched.field != Field::WrittenAt).then_some(Self { searched, hashes })
    }
}

/// The timestamp that a condition such as `_written_at > 5` leaves out, with all earlier ones.
fn written_after(plan: &Plan, id: ExprId) -> Option<Timestamp> {
    let Expr::Call(op, sides) = &plan.program.0[id] else { return None };
    let (comparison, &[left, right]) = (op.comparison()?, &sides[..]) else { return None };
    let Expr::Constant(Value::Number(bound)) = &plan.program.0[right] else { return None };
    let bound = u64::try_from(bound.to_i64()?).ok()?;
    Searched::of(plan, left, true).filter(|own| {
        own.field == Field::WrittenAt && own.conversions.iter().all(|op| *op == Op::OnlyInteger)
    })?;
    match comparison {
        Comparison::Greater => Some(Timestamp(bound)),
        Comparison::GreaterOrEqual | Comparison::Equal => bound.checked_sub(1).map(Timestamp),
        _ => None,
    }
}

impl Selection {
    /// `None` unless the plan reads a declared table.
    pub fn of(plan: &Plan) -> Option<Self> {
        // All rows have a say in the order of a bounded expression, accepted or not.
        let condition = plan.condition.filter(|_| plan.checks.bounded.is_empty())?;
        let (all, mut open) = (&plan.program.0, BTreeSet::from([condition]));
        let (mut table, mut others) = (None, Vec::new());
        // Each expression is visited once, because several can share it.
        while let Some(id) = open.pop_last() {
            match &all[id] {
                Expr::Call(Op::And, parts) => open.extend(parts),
                Expr::Call(Op::KeyMatches, sides)
                    if let [Expr::Key { skipped, .. }, Expr::Constant(Value::Text(shape))] =
                        [&all[sides[0]], &all[sides[1]]] =>
                {
                    table = Some((shape.clone(), *skipped));
                }
                // Columns have bounds of their own.
                _ if plan.needs_stored_rows() => others.push(id),
                _ => {}
            }
        }
        let (shape, namespace) = table?;
        let equalities = others.iter().filter_map(|id| Equality::of(plan, *id));
        Some(Self {
            shape,
            namespace,
            equalities: equalities.take(EQUALITIES_MAX).collect(),
            written_after: others.iter().filter_map(|id| written_after(plan, *id)).max(),
        })
    }

    /// Whether it can rule out rows of its own table.
    pub fn is_search(&self) -> bool {
        !self.equalities.is_empty() || self.written_after.is_some()
    }

    /// The [shape](key_shape) of the keys of its table.
    pub fn shape(&self) -> &Bytes {
        &self.shape
    }

    /// Whether a key belongs to its table.
    pub fn has_key(&self, key: &[u8]) -> bool {
        key.get(self.namespace..).is_some_and(|key| key_shape::matches(key, &self.shape))
    }

    /// See [`key_shape::next_candidate`].
    pub fn next_candidate(&self, key: &[u8]) -> Option<Key> {
        if self.has_key(key) {
            None
        } else {
            key_shape::next_candidate(key, self.namespace, &self.shape)
        }
    }
}
