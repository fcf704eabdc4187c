//! Keeps an incomplete record, and gives the fields of a whole one their types.

use super::lines::Lines;
use super::record::{Field, Found, Record, malformed};
use super::tuples::Tuples;
use crate::copy::{CopyFormat, CopyOptions};
use crate::datum::Datum;
use crate::decode::decode;
use crate::error::{ErrorField, PgError, SqlState};
use crate::fault::excerpt;
use crate::types::Column;
use crate::zone::Zone;

/// The longest record. A row of the greatest size fits even if each of its bytes is escaped.
pub(super) const RECORD_BYTES_MAX: usize = 3 << 20;

#[derive(Debug)]
struct Target {
    column: Column,
    forces_null: bool,
    forces_text: bool,
}

/// Turns the data of one `COPY FROM` into rows. After an error it must not be used again.
#[derive(Debug)]
pub struct CopyReader {
    table: String,
    targets: Vec<Target>,
    options: CopyOptions,
    zone: Zone,
    data: Vec<u8>,
    /// The bytes of `data` that were read.
    taken: usize,
    /// No data will follow.
    is_closed: bool,
    /// The marker after the last row was read.
    has_ended: bool,
    /// The number of the line at which the unread data begins. Binary data counts its rows.
    line: u64,
    lines: Lines,
    tuples: Tuples,
    record: Record,
}

impl CopyReader {
    /// A reader of rows with these columns. Errors name `table`.
    pub fn new(
        table: &str,
        columns: &[Column],
        options: CopyOptions,
        zone: Zone,
    ) -> Result<Self, PgError> {
        let mut forced = options.force_null.iter().chain(&options.force_not_null);
        if let Some(name) = forced.find(|name| columns.iter().all(|own| own.name != **name)) {
            return Err(SqlState::INVALID_COLUMN_REFERENCE
                .error(format!("column \"{name:.100}\" is not among the columns of this COPY")));
        }
        let target = |column: &Column| Target {
            forces_null: options.force_null.contains(&column.name),
            forces_text: options.force_not_null.contains(&column.name),
            column: column.clone(),
        };
        let targets = columns.iter().map(target).collect();
        Ok(Self {
            table: table.to_owned(),
            targets,
            options,
            zone,
            data: Vec::new(),
            taken: 0,
            is_closed: false,
            has_ended: false,
            line: 1,
            lines: Lines::default(),
            tuples: Tuples::default(),
            record: Record::default(),
        })
    }

    /// Adds a piece of the data. The memory stays bounded if all rows are taken before the next piece.
    pub fn push(&mut self, piece: &[u8]) {
        self.data.drain(..std::mem::take(&mut self.taken));
        self.data.extend_from_slice(piece);
    }

    /// Says that no data will follow, so that the last line needs no ending.
    pub fn close(&mut self) {
        self.is_closed = true;
    }

    /// Its memory.
    pub fn size_bytes(&self) -> usize {
        self.data.capacity() + self.record.bytes.capacity()
    }

    /// The next whole row, and the line at which it begins.
    pub fn next_row(&mut self) -> Result<Option<(u64, Vec<Datum>)>, PgError> {
        loop {
            let line = self.line;
            if !self.next_record().map_err(|error| self.locate(error, line))? {
                return Ok(None);
            }
            if !std::mem::take(&mut self.options.has_header) {
                return self.row(line).map(|row| Some((line, row)));
            }
            if self.options.matches_header {
                self.match_header().map_err(|error| self.locate(error, line))?;
            }
        }
    }

    /// Adds the table and the line to an error, as PostgreSQL does.
    pub fn locate(&self, error: PgError, line: u64) -> PgError {
        error.with(ErrorField::Context, format!("COPY {}, line {line}", self.table))
    }

    fn next_record(&mut self) -> Result<bool, PgError> {
        let (width, is_binary) = (self.targets.len(), self.options.layout == CopyFormat::Binary);
        loop {
            let data = &self.data[self.taken..];
            if self.has_ended {
                // PostgreSQL drops further lines without a word.
                if !data.trim_ascii().is_empty() {
                    return Err(malformed("received copy data after the marker of its end"));
                }
                self.taken = self.data.len();
                return Ok(false);
            }
            let found = if is_binary {
                self.tuples.next(data, self.is_closed, width, &mut self.record)?
            } else {
                self.lines.next(data, self.is_closed, (&self.options, width), &mut self.record)?
            };
            let size = match found {
                Found::Incomplete => data.len(),
                Found::Row(size) | Found::Skipped(size) | Found::End(size) => size,
            };
            if size > RECORD_BYTES_MAX {
                return Err(SqlState::PROGRAM_LIMIT_EXCEEDED.error(format!(
                    "a row of COPY has more than {RECORD_BYTES_MAX} bytes: is a quote not closed?"
                )));
            }
            match found {
                Found::Incomplete => return Ok(false),
                Found::Skipped(_) => self.taken += size,
                Found::End(_) => (self.taken, self.has_ended) = (self.taken + size, true),
                Found::Row(_) => {
                    self.line += if is_binary { 1 } else { self.lines.count(&data[..size]) };
                    self.taken += size;
                    return Ok(true);
                }
            }
        }
    }

    fn bytes(&self, field: &Field) -> &[u8] {
        &self.record.bytes[field.bytes.clone()]
    }

    fn check_width(&self) -> Result<(), PgError> {
        let count = self.record.fields.len();
        let advice = match &self.record.fields[..] {
            [only] if only.bytes.is_empty() => ": the line is empty",
            [_] => ": the line has only one field, so check FORMAT and DELIMITER",
            _ => "",
        };
        match self.targets.get(count) {
            Some(missing) => Err(malformed(format!(
                "missing data for column \"{}\"{advice}",
                missing.column.name
            ))),
            None if count > self.targets.len() => {
                Err(malformed("extra data after last expected column"))
            }
            None => Ok(()),
        }
    }

    fn match_header(&self) -> Result<(), PgError> {
        self.check_width()?;
        for (field, Target { column, .. }) in self.record.fields.iter().zip(&self.targets) {
            if self.bytes(field) != column.name.as_bytes() {
                return Err(malformed(format!(
                    "column name mismatch in header line: got {}, expected \"{}\"",
                    excerpt(self.bytes(field)),
                    column.name
                )));
            }
        }
        Ok(())
    }

    fn row(&self, line: u64) -> Result<Vec<Datum>, PgError> {
        self.check_width().map_err(|error| self.locate(error, line))?;
        let value = |(field, target): (&Field, &Target)| {
            let bytes = self.bytes(field);
            let is_null = match field.is_null {
                true => !target.forces_text,
                false => target.forces_null && bytes == self.options.null.as_bytes(),
            };
            if is_null {
                return Ok(Datum::NULL);
            }
            decode(target.column.kind, self.options.format(), bytes, &self.zone).map_err(|error| {
                let (table, column) = (&self.table, &target.column.name);
                error.with(
                    ErrorField::Context,
                    format!("COPY {table}, line {line}, column {column}"),
                )
            })
        };
        self.record.fields.iter().zip(&self.targets).map(value).collect()
    }
}
