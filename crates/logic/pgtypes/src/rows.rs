//! Writes rows as whole messages, straight into the caller's buffer.

use crate::copy::CopyOptions;
use crate::datum::Datum;
use crate::encode::DatumRef;
use crate::error::{PgError, SqlState};
use crate::fault::Result;
use crate::format::{NULL_LENGTH, WireFormat, with_length};
use crate::types::Column;
use crate::zone::Zone;
use isotherm_plan::value::Value;

/// The signature, no flags, and no extension.
pub(crate) const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// Encodes the rows of one result.
#[derive(Debug, Clone)]
pub struct RowEncoder {
    columns: Vec<(Column, WireFormat)>,
    copy: Option<CopyOptions>,
    zone: Zone,
}

impl RowEncoder {
    /// Writes `DataRow` messages. Each column has a format.
    pub fn rows(columns: Vec<Column>, formats: Vec<WireFormat>, zone: Zone) -> Self {
        Self { columns: columns.into_iter().zip(formats).collect(), copy: None, zone }
    }

    /// Writes `CopyData` messages.
    pub fn copy(columns: Vec<Column>, options: CopyOptions, zone: Zone) -> Self {
        let formats = vec![options.format(); columns.len()];
        Self { copy: Some(options), ..Self::rows(columns, formats, zone) }
    }

    /// Appends the message of a row with its tag and length. After an error, `out` is as before.
    pub fn values(&self, row: &[Value], out: &mut Vec<u8>) -> Result<(), PgError> {
        let start = out.len();
        self.message(row.iter().map(DatumRef::Scalar), out).inspect_err(|_| out.truncate(start))
    }

    /// Like [`Self::values`], for a row that can have arrays.
    pub fn datums(&self, row: &[Datum], out: &mut Vec<u8>) -> Result<(), PgError> {
        let start = out.len();
        self.message(row.iter().map(DatumRef::from), out).inspect_err(|_| out.truncate(start))
    }

    /// The bytes that precede the rows of a copy, without a tag or length. They can be empty.
    pub fn copy_header(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match &self.copy {
            Some(options) if options.format() == WireFormat::Binary => out.extend(BINARY_HEADER),
            Some(options) if options.has_header => {
                for (at, (column, _)) in self.columns.iter().enumerate() {
                    out.extend((at > 0).then_some(options.delimiter));
                    let start = out.len();
                    out.extend(column.name.bytes());
                    options.protect(&mut out, start, self.columns.len() == 1);
                }
                out.push(b'\n');
            }
            _ => {}
        }
        out
    }

    /// The bytes that follow the rows of a copy, without a tag or length. They can be empty.
    pub fn copy_trailer(&self) -> Vec<u8> {
        match &self.copy {
            Some(options) if options.format() == WireFormat::Binary => {
                (-1_i16).to_be_bytes().into()
            }
            _ => Vec::new(),
        }
    }

    fn message<'a>(
        &self,
        row: impl ExactSizeIterator<Item = DatumRef<'a>>,
        out: &mut Vec<u8>,
    ) -> Result<(), PgError> {
        if row.len() != self.columns.len() {
            let (found, described) = (row.len(), self.columns.len());
            return Err(SqlState::INTERNAL_ERROR
                .error(format!("a row has {found} values for {described} columns")));
        }
        let too_large =
            |_| SqlState::PROGRAM_LIMIT_EXCEEDED.error("a row is too large: select fewer columns");
        let lines = self.copy.as_ref().filter(|options| options.format() == WireFormat::Text);
        let start = out.len() + 1;
        out.extend_from_slice(if self.copy.is_some() { b"d\0\0\0\0" } else { b"D\0\0\0\0" });
        if lines.is_none() {
            out.extend_from_slice(&i16::try_from(row.len()).map_err(too_large)?.to_be_bytes());
        }
        for (at, (cell, (column, format))) in row.zip(&self.columns).enumerate() {
            let write = |out: &mut Vec<u8>| cell.write(column.kind, *format, &self.zone, out);
            let refusal = |fault| cell.refusal(fault, column.kind, Some(&column.name));
            out.extend(lines.filter(|_| at > 0).map(|options| options.delimiter));
            match (lines, cell) {
                (None, DatumRef::Scalar(Value::Null)) => out.extend_from_slice(&NULL_LENGTH),
                (None, _) => with_length(out, write).map_err(refusal)?,
                (Some(options), DatumRef::Scalar(Value::Null)) => out.extend(options.null.bytes()),
                (Some(options), _) => {
                    let field = out.len();
                    write(out).map_err(refusal)?;
                    match options.quotes_all {
                        true => options.quote(out, field),
                        false => options.protect(out, field, self.columns.len() == 1),
                    }
                }
            }
        }
        out.extend(lines.map(|_| b'\n'));
        let length = i32::try_from(out.len() - start).map_err(too_large)?;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }
}
