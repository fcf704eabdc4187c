//! Finds the fields of a query that no row has, and its comparisons across types.
//!
//! Rows have no schema, so neither is an error, and a fold does not look for them. Most results prove that there are
//! none: a sum with a number has found its field. Only what a result leaves open is checked, against a sample of rows.

use crate::error::excerpt;
use crate::filter::{Comparison, Operand};
use crate::number::Number;
use crate::numbers::Needs;
use crate::row::Row;
use crate::scalar::Scalar;
use crate::similar_names::{SimilarNames, spell_field, spell_path};
use crate::{AggregateResult, Query};
use isotherm_types::ValueKind;
use std::collections::BTreeSet;

const WARNINGS_MAX: usize = 10;

/// The slot of a JSON path, or of a field of hashes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Field {
    Json(usize),
    Hash(usize),
}

impl Field {
    fn of(operand: &Operand, query: &Query) -> Option<Self> {
        match operand {
            Operand::Json(slot) => Some(Self::Json(*slot)),
            Operand::Field(slot) => Some(Self::Hash(*slot)),
            Operand::Value => Self::either(query.values.source_slot, query.values.source_field),
            Operand::Key | Operand::Literal(_) => None,
        }
    }

    fn either(json: Option<usize>, hash: Option<usize>) -> Option<Self> {
        json.map(Self::Json).or(hash.map(Self::Hash))
    }

    fn is_in(self, row: &Row<'_, '_>) -> bool {
        match self {
            Self::Json(slot) => row.json(slot).is_some(),
            Self::Hash(slot) => row.field_value(slot).is_some(),
        }
    }

    fn spelled(self, query: &Query) -> String {
        let name = match self {
            Self::Json(slot) => spell_path(query.values.paths.path(slot).steps()),
            Self::Hash(slot) => {
                spell_field(query.values.fields.name(Some(slot)).unwrap_or_default())
            }
        };
        excerpt(&name).into_owned()
    }
}

/// What the rows have shown about the types in a comparison.
struct TypeCheck<'q> {
    sides: [&'q Operand; 2],
    /// Whether some row had comparable sides.
    has_matched: bool,
    /// The types in a row whose sides were not comparable.
    mismatch: Option<[&'static str; 2]>,
    /// Whether those were a number and the text of a number. That is a mistake even if other rows match, as in a column
    /// of postal codes of which some begin with 0.
    is_near_miss: bool,
}

fn is_null(operand: &Operand) -> bool {
    matches!(operand, Operand::Literal(Scalar::Null))
}

/// `None` if the row has no value there.
fn type_of(operand: &Operand, row: &Row<'_, '_>) -> Option<&'static str> {
    match (operand.scalar(row), operand) {
        (Some(Scalar::Number(..) | Scalar::Value(Some(_), _)), _) => Some("a number"),
        (Some(Scalar::Text(_) | Scalar::Value(None, _)), _) => Some("text"),
        (Some(Scalar::Bool(_)), _) => Some("a boolean"),
        (Some(Scalar::Null), _) => is_null(operand).then_some("null"),
        (None, Operand::Json(slot)) => row.json(*slot).map(|_| "an object or array"),
        (None, _) => None,
    }
}

impl<'q> TypeCheck<'q> {
    /// `None` for `= null`, which is meant to be false for other types.
    fn new(Comparison { sides, operator, .. }: Comparison<'q>) -> Option<Self> {
        let asks_for_null = operator == "=" && sides.into_iter().any(is_null);
        (!asks_for_null).then_some(Self {
            sides,
            has_matched: false,
            mismatch: None,
            is_near_miss: false,
        })
    }

    fn add(&mut self, row: &Row<'_, '_>) {
        let [Some(left), Some(right)] = self.sides.map(|side| type_of(side, row)) else { return };
        match self.sides.map(|side| side.scalar(row)) {
            [Some(a), Some(b)] if a.compare(b).is_some() => self.has_matched = true,
            _ if self.is_near_miss => {}
            [Some(Scalar::Number(..)), Some(Scalar::Text(text))]
            | [Some(Scalar::Text(text)), Some(Scalar::Number(..))] => {
                self.is_near_miss = Number::decimal(text).is_some();
                self.mismatch = Some([left, right]);
            }
            _ => self.mismatch = Some([left, right]),
        }
    }

    fn warning(&self, query: &Query) -> Option<String> {
        let types = self.mismatch.filter(|_| !self.has_matched || self.is_near_miss)?;
        let at = usize::from(matches!(self.sides[0], Operand::Literal(_)));
        let name = match self.sides[at] {
            Operand::Key => "key".to_owned(),
            Operand::Value => "value".to_owned(),
            side => Field::of(side, query)
                .map_or_else(|| "a literal".to_owned(), |field| field.spelled(query)),
        };
        let advice = match self.sides[1 - at] {
            Operand::Literal(Scalar::Null) => format!("write not {name} = null"),
            _ => "write text in quotes, and numbers, true and false without".to_owned(),
        };
        let (own, other) = (types[at], types[1 - at]);
        Some(format!(
            "where {name} is {own}, its comparison with {other} is always false; {advice}"
        ))
    }
}

/// Checks the fields and comparisons of a query against rows of its span.
pub struct FieldCheck<'q> {
    query: &'q Query,
    /// The fields that no row has had so far.
    missing: BTreeSet<Field>,
    types: Vec<TypeCheck<'q>>,
    names: SimilarNames,
    rows: u64,
}

impl<'q> FieldCheck<'q> {
    /// Checks what the `result` of the query does not prove; without one, everything.
    pub fn new(query: &'q Query, result: Option<&AggregateResult>) -> Self {
        let (mut used, mut proven, mut types) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        let mut uses = |field: Option<Field>, is_proven: bool| {
            used.extend(field);
            proven.extend(field.filter(|_| is_proven));
        };
        let (rows, skipped) = result.map_or((0, 0), |result| (result.rows, result.skipped));
        let needs = Needs::of(query);
        if needs.numbers || needs.distinct {
            uses(Field::of(&Operand::Value, query), needs.numbers && skipped < rows);
        }
        let mut groups = result.iter().flat_map(|result| &result.groups);
        uses(
            Field::either(query.group_slot, query.group_field),
            groups.any(|group| group.name.is_some()),
        );
        for comparison in query.filter.iter().flat_map(|filter| filter.comparisons()) {
            let has_held = comparison.is_required && rows > 0;
            for side in comparison.sides {
                uses(Field::of(side, query), has_held);
            }
            types.extend(TypeCheck::new(comparison).filter(|_| !has_held));
        }
        Self { query, missing: &used - &proven, types, names: SimilarNames::default(), rows: 0 }
    }

    /// Whether a field was not found yet, or the types of a comparison have not matched yet.
    pub fn needs_rows(&self) -> bool {
        !self.missing.is_empty() || self.types.iter().any(|check| !check.has_matched)
    }

    /// Adds a row, whether the condition accepts it or not.
    pub fn add(&mut self, key: &[u8], value: &[u8], kind: ValueKind) {
        let row = Row::new(&self.query.values, key, value, kind);
        self.rows += 1;
        self.missing.retain(|field| !field.is_in(&row));
        self.types.iter_mut().for_each(|check| check.add(&row));
        if !self.missing.is_empty() {
            self.names.add_row(value, kind);
        }
    }

    /// Sentences for the user, which can contain any text of a row. `is_complete`: all rows of the span were added.
    pub fn warnings(&self, is_complete: bool) -> Vec<String> {
        let none = match (self.rows, is_complete) {
            (0, _) => return Vec::new(),
            (_, true) => "no row".to_owned(),
            (rows, false) => format!("none of the first {rows} rows"),
        };
        let missing = self.missing.iter().map(|field| {
            let name = field.spelled(self.query);
            format!("{none} has {name}; {}", self.names.advice(&name))
        });
        let types: BTreeSet<_> =
            self.types.iter().filter_map(|check| check.warning(self.query)).collect();
        missing.chain(types).take(WARNINGS_MAX).collect()
    }
}
