//! What one operation may do to a row of a declared table. No I/O.
//!
//! The leader does not read the row, because earlier entries may still change it. So an operation passes only if every result
//! that it can have fits the table.

use super::error::RangeError;
use bytes::Bytes;
use isotherm_pgtypes::SqlState;
use isotherm_proto::internal as pb;
use isotherm_rangestate::ops::Op;
use isotherm_schema::{Column, Table, Tables, Violation};
use isotherm_types::{Mark, ValueKind, fault};
use isotherm_values::{Stored, ValueOp, hash};

/// Stand for all sums of floats: a type that takes both has no limit that a sum could pass.
const EXTREME_FLOATS: [&str; 2] = [
    "-0.00000000000000001",
    "100000000000000000000000000000000000000000000000000000000000000000000000000000000.5",
];

/// What an operation leaves under its key, as far as that is known without the row.
enum Effect<'a> {
    /// The value that was there, or none.
    NoNewValue,
    /// This value.
    Value(&'a [u8], ValueKind),
    /// A number between these two, as the value or in a field of a hash.
    Number { field: Option<&'a Bytes>, extremes: [String; 2] },
    /// A hash with these fields among others. With `are_all_set` it has these values in all of them.
    Fields { fields: &'a [(Bytes, Bytes)], are_all_set: bool },
    /// A hash without these fields.
    WithoutFields(&'a [Bytes]),
    /// A value that it builds from the old one.
    Unknown,
}

fn integer(field: Option<&Bytes>, min: Option<i64>, max: Option<i64>) -> Effect<'_> {
    let extremes = [min.unwrap_or(i64::MIN), max.unwrap_or(i64::MAX)].map(|n| n.to_string());
    Effect::Number { field, extremes }
}

fn float(field: Option<&Bytes>) -> Effect<'_> {
    Effect::Number { field, extremes: EXTREME_FLOATS.map(str::to_owned) }
}

/// No wildcards: a new operation that is forgotten here would pass unchecked.
fn effect_of(op: &Op) -> Effect<'_> {
    let value_op = match op {
        Op::Put(put) => return Effect::Value(&put.value, ValueKind::String),
        Op::Cas(cas) => return Effect::Value(&cas.value, ValueKind::String),
        Op::Incr(_) => return integer(None, None, None),
        Op::Add(add) => return integer(None, add.min, add.max),
        Op::Value(value) => &*value.op,
        Op::Delete(_)
        | Op::CasRemove(_)
        | Op::RemoveVersion(_)
        | Op::SetExpiry(_)
        | Op::Get(_)
        | Op::Check(_)
        | Op::Txn(_) => return Effect::NoNewValue,
    };
    match value_op {
        ValueOp::Set { value, .. } => Effect::Value(value, ValueKind::String),
        ValueOp::Replace(Stored { value, kind, .. }) => Effect::Value(value, *kind),
        ValueOp::Incr(_) => integer(None, None, None),
        ValueOp::Add { min, max, .. } => integer(None, *min, *max),
        ValueOp::IncrFloat(_) => float(None),
        ValueOp::HashIncr { field, .. } => integer(Some(field), None, None),
        ValueOp::HashIncrFloat { field, .. } => float(Some(field)),
        ValueOp::HashSet { fields, only_new } => Effect::Fields { fields, are_all_set: !only_new },
        ValueOp::HashDelete(fields) => Effect::WithoutFields(fields),
        ValueOp::Append(_) | ValueOp::SetRange { .. } | ValueOp::Tally(_) => Effect::Unknown,
        ValueOp::GetDelete
        | ValueOp::GetExpire(_)
        | ValueOp::Delete
        | ValueOp::Expire { .. }
        | ValueOp::Persist
        | ValueOp::Get
        | ValueOp::Kind
        | ValueOp::Length
        | ValueOp::GetRange { .. }
        | ValueOp::TimeLeft
        | ValueOp::ExpiryTime
        | ValueOp::HashGet(_)
        | ValueOp::HashAll
        | ValueOp::HashLength
        | ValueOp::HashFieldLength(_) => Effect::NoNewValue,
    }
}

/// Refuses an operation that could leave a misfit, or make a counter wrong.
pub fn check_op(tables: &Tables, op: &Op, mark: Mark) -> Result<(), RangeError> {
    if op.is_read_only() {
        return Ok(());
    }
    let is_lowered = matches!(mark, Mark::Lowered(_));
    if (!is_lowered || op.expiry().is_some())
        && tables.is_counted(op.key())
        && !fault!(PlainCountedWrites)
    {
        return Err(counted(tables, op));
    }
    if mark == Mark::Restored {
        return Ok(());
    }
    for table in tables.of_key(op.key()) {
        if let Err(refusal) = check_row(table, op.key(), effect_of(op))
            && !fault!(SkipRowCheck)
        {
            return Err(refusal);
        }
    }
    Ok(())
}

fn check_row(table: &Table, key: &[u8], effect: Effect<'_>) -> Result<(), RangeError> {
    let check_fields = |fields: &[(&Bytes, &[u8])]| {
        table.check(key, &hash::encode(fields.iter().copied()), ValueKind::Hash)
    };
    match effect {
        Effect::NoNewValue => Ok(()),
        Effect::Value(value, kind) => table.check(key, value, kind).map_err(violated),
        Effect::Number { field, extremes } => {
            let check = |number: &str| match field {
                Some(field) => check_fields(&[(field, number.as_bytes())]),
                None => table.check(key, number.as_bytes(), ValueKind::String),
            };
            let is_changed = |column: &&Column| field.is_none_or(|field| is_in(column, field));
            if conditions(table).any(|columns| columns.iter().any(is_changed)) {
                return Err(uncheckable(table, "the sum has to pass a CHECK"));
            }
            // A row that takes no number at all gets the error that says why.
            check("1").map_err(violated)?;
            match extremes.iter().all(|number| check(number).is_ok()) {
                true => Ok(()),
                false => Err(uncheckable(table, "the sum may not fit the type of its column")),
            }
        }
        Effect::Fields { fields, are_all_set } => {
            let is_set = |column: &&Column| fields.iter().any(|(field, _)| is_in(column, field));
            for columns in conditions(table).filter(|columns| columns.iter().any(is_set)) {
                let is_whole = |column: &&Column| is_set(column) && column.name != Column::VALUE;
                if !columns.iter().all(is_whole) || (columns.len() > 1 && !are_all_set) {
                    return Err(uncheckable(table, "it sets only some of the columns of a CHECK"));
                }
            }
            // The row may be new, so these fields have to make a row by themselves.
            let fields = Vec::from_iter(fields.iter().map(|(name, value)| (name, &value[..])));
            // The first value of a repeated field may be the one that stays.
            let reversed = Vec::from_iter(fields.iter().rev().copied().filter(|_| !are_all_set));
            check_fields(&fields).map_err(violated)?;
            if reversed.len() > 1 { check_fields(&reversed).map_err(violated) } else { Ok(()) }
        }
        Effect::WithoutFields(fields) => {
            let is_removed = |column: &&Column| fields.iter().any(|field| is_in(column, field));
            let is_needed = table.fields().filter(is_removed).any(|column| column.not_null)
                || conditions(table).any(|columns| columns.iter().any(is_removed));
            match is_needed {
                true => Err(uncheckable(table, "it removes a column with NOT NULL or a CHECK")),
                false => Ok(()),
            }
        }
        Effect::Unknown => Err(uncheckable(table, "its result depends on the stored value")),
    }
}

/// For each CHECK, its columns that are no parts of the key.
fn conditions(table: &Table) -> impl Iterator<Item = Vec<&Column>> {
    table.declaration().checks.iter().map(move |check| {
        table.fields().filter(|column| check.predicate.columns.contains(&column.name)).collect()
    })
}

/// Whether the value of `column` depends on this field of a hash.
fn is_in(column: &Column, field: &[u8]) -> bool {
    let rest = column.stored_name().as_bytes().strip_prefix(field);
    column.name == Column::VALUE || matches!(rest, Some([] | [b'.', ..]))
}

fn violated(violation: Violation) -> RangeError {
    let Violation { state, table, column, constraint, message, .. } = violation;
    let (column, constraint) = (column.unwrap_or_default(), constraint.unwrap_or_default());
    let rule = pb::Violation { sqlstate: state.0.to_owned(), table, column, constraint };
    RangeError::Violation(message, Box::new(rule))
}

fn refusal(state: SqlState, table: &str, message: String) -> RangeError {
    let (sqlstate, table) = (state.0.to_owned(), table.to_owned());
    let rule = pb::Violation { sqlstate, table, ..Default::default() };
    RangeError::Violation(message, Box::new(rule))
}

fn uncheckable(table: &Table, why: &str) -> RangeError {
    let name = table.name();
    let message = format!(
        "this operation cannot be checked against the table {name}, because {why}: write the whole row, or use UPDATE {name}"
    );
    refusal(SqlState::FEATURE_NOT_SUPPORTED, name, message)
}

fn counted(tables: &Tables, op: &Op) -> RangeError {
    let table = tables.of_key(op.key()).next().map(Table::name);
    let message = match table {
        None => "the key belongs to a counter, which follows the rows of its table: change those with INSERT, UPDATE or DELETE".to_owned(),
        Some(name) if op.expiry().is_some() => format!(
            "a counter depends on the rows of the table {name}, so they cannot expire: remove them with DELETE FROM {name}"
        ),
        Some(name) => format!(
            "a counter depends on the rows of the table {name}, so they are written by table: use INSERT INTO {name}, UPDATE {name}, DELETE FROM {name}, or the call Insert"
        ),
    };
    refusal(SqlState::WRONG_OBJECT_TYPE, table.unwrap_or_default(), message)
}
