//! What a write does to each row.

use super::plan::{OnConflict, Set, Verb, Work, WritePlan};
use super::row_program::Arguments;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_plan::value::Value;
use isotherm_schema::{Encoded, Row};
use isotherm_types::{Key, ValueKind};

type Result<T> = std::result::Result<T, PgError>;

/// A row that a write may change.
pub struct Candidate {
    /// Its key, with the namespace.
    pub key: Key,
    proposal: Proposal,
}

enum Proposal {
    /// A row to insert, which has passed its checks.
    New(Row, Encoded),
    /// The source has found the row, and has computed these values of `SET`.
    Selected(Vec<Value>),
    /// `WHERE` names its key, and has not been tested.
    Named,
}

/// The stored row of a candidate.
#[derive(Clone, Copy)]
pub struct Found<'a> {
    /// Its bytes.
    pub value: &'a [u8],
    /// How they are read.
    pub kind: ValueKind,
    /// Whether it was written after the snapshot of the source.
    pub is_newer: bool,
}

/// What becomes of a candidate.
pub enum Effect {
    /// Nothing, and it does not count.
    None,
    /// Its key is taken, and the statement fails.
    Duplicate,
    /// It has changed since the source read it, and only the source could tell what to do now.
    Outdated,
    /// It is replaced by a row, which can have another key, or else deleted. The values are those of `RETURNING`.
    Written(Option<Encoded>, Option<Vec<Value>>),
}

impl Candidate {
    /// Its memory.
    pub fn size_bytes(&self) -> usize {
        let (values, encoded) = match &self.proposal {
            Proposal::New(row, encoded) => (&row[..], encoded.value.len()),
            Proposal::Selected(values) => (&values[..], 0),
            Proposal::Named => (&[][..], 0),
        };
        let heap: usize = values.iter().map(Value::heap_bytes).sum();
        size_of::<Self>() + self.key.len() + size_of_val(values) + heap + encoded
    }
}

impl WritePlan {
    /// The candidates that the statement names itself. `None` if its source has to run.
    pub fn candidates(&self, arguments: &Arguments) -> Result<Option<Vec<Candidate>>> {
        match &self.work {
            Work::Insert { values, .. } if values.is_empty() => Ok(None),
            Work::Insert { targets, values, .. } => {
                let mut all = Vec::new();
                for piece in values {
                    let mut given = piece.program.run(arguments, &[])?.into_iter().flatten();
                    let mut cells =
                        piece.is_given.iter().map(|is| if *is { given.next() } else { None });
                    for _ in 0..piece.rows {
                        all.push(self.new_row(targets.iter().zip(&mut cells), arguments)?);
                    }
                }
                Ok(Some(all))
            }
            Work::Change { own, .. } => {
                let Some(key) = own.as_ref().and_then(|own| own.key.as_ref()) else {
                    return Ok(None);
                };
                let columns = &self.table.declaration().columns;
                let mut row = vec![Value::Null; columns.len()];
                let parts = key.run(arguments, &[])?.unwrap_or_default();
                for (at, value) in self.table.primary_key().iter().zip(parts) {
                    // No row has a value that its column cannot take.
                    row[*at] = columns[*at].assign(&value, &arguments.zone).unwrap_or(Value::Null);
                }
                Ok(match self.table.key_of(&row) {
                    Err(_) => Some(Vec::new()),
                    Ok(_) if !self.table.has_one_spelling(&row) => None,
                    Ok(key) => Some(vec![Candidate { key, proposal: Proposal::Named }]),
                })
            }
        }
    }

    /// The candidate for a row of the source or of `COPY`.
    pub fn candidate(&self, mut row: Vec<Value>, arguments: &Arguments) -> Result<Candidate> {
        match (&self.work, row.first()) {
            (Work::Insert { targets, .. }, _) if targets.len() == row.len() => {
                self.new_row(targets.iter().zip(row.into_iter().map(Some)), arguments)
            }
            (Work::Change { set, .. }, Some(Value::Text(key))) if row.len() > set.given.len() => {
                let key = [&self.namespace[..], &key[..]].concat().into();
                row.remove(0);
                Ok(Candidate { key, proposal: Proposal::Selected(row) })
            }
            _ => Err(SqlState::INTERNAL_ERROR.error("a row has the wrong number of values")),
        }
    }

    /// A row with these values. The other columns get their defaults.
    fn new_row<'p>(
        &self,
        values: impl Iterator<Item = (&'p usize, Option<Value>)>,
        Arguments { now, zone, random, .. }: &Arguments,
    ) -> Result<Candidate> {
        let columns = &self.table.declaration().columns;
        let mut given = vec![None; columns.len()];
        values.for_each(|(at, value)| given[*at] = value);
        let mut row = Vec::with_capacity(columns.len());
        for (column, value) in columns.iter().zip(given) {
            row.push(match value {
                Some(value) => column.assign(&value, zone)?,
                None => column.default_value(*now, zone, *random)?,
            });
        }
        let encoded = self.table.encode(&row, None)?;
        Ok(Candidate { key: encoded.key.clone(), proposal: Proposal::New(row, encoded) })
    }

    /// What becomes of a candidate, given the row that its key has.
    pub fn effect(
        &self,
        Candidate { key, proposal }: &Candidate,
        found: Option<Found<'_>>,
        arguments: &Arguments,
    ) -> Result<Effect> {
        let Some(found) = found else {
            let Proposal::New(row, encoded) = proposal else { return Ok(Effect::None) };
            return self.written(Some(encoded.clone()), row, arguments);
        };
        let stored = || self.table.decode_lossy(key, found.value, found.kind);
        let (set, row, values) = match (&self.work, proposal) {
            (Work::Insert { on_conflict: OnConflict::Skip, .. }, _) => return Ok(Effect::None),
            (
                Work::Insert { on_conflict: OnConflict::Update(set, program), .. },
                Proposal::New(excluded, _),
            ) => {
                let row = stored();
                let values = program.run(arguments, &[&row, excluded])?;
                (set, row, values)
            }
            (Work::Insert { .. }, _) => return Ok(Effect::Duplicate),
            (Work::Change { set, .. }, Proposal::Selected(values)) if !found.is_newer => {
                (set, stored(), Some(values.clone()))
            }
            (Work::Change { set, own: Some(own) }, _) => {
                let row = stored();
                let values = own.program.run(arguments, &[&row])?;
                (set, row, values)
            }
            (Work::Change { own: None, .. }, _) => return Ok(Effect::Outdated),
        };
        match values {
            None => Ok(Effect::None),
            Some(_) if self.verb == Verb::Delete => self.written(None, &row, arguments),
            Some(values) => self.updated((key, found, row), set, &values, arguments),
        }
    }

    fn updated(
        &self,
        (key, found, mut row): (&Key, Found<'_>, Row),
        set: &Set,
        values: &[Value],
        arguments: &Arguments,
    ) -> Result<Effect> {
        let Arguments { now, zone, random, .. } = arguments;
        let (columns, old_key) = (&self.table.declaration().columns, self.table.key_of(&row).ok());
        for (at, value) in set.given.iter().zip(values) {
            row[*at] = columns[*at].assign(value, zone)?;
        }
        for at in &set.defaults {
            row[*at] = columns[*at].default_value(*now, zone, *random)?;
        }
        let mut encoded = self.table.encode(&row, Some((found.value, found.kind)))?;
        // An older declaration allows several spellings of a key, and a row keeps its own.
        if old_key.as_ref() == Some(&encoded.key) {
            encoded.key = key.clone();
        }
        self.written(Some(encoded), &row, arguments)
    }

    fn written(
        &self,
        new: Option<Encoded>,
        row: &[Value],
        arguments: &Arguments,
    ) -> Result<Effect> {
        let returned = self.returning.as_ref().map(|own| own.run(arguments, &[row])).transpose()?;
        Ok(Effect::Written(new, returned.flatten()))
    }
}
