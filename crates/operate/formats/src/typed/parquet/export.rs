//! The columns of `isotherm export`, in both directions.

use super::column_type::{ParquetType, ParquetValue, parse_time};
use super::writer::ParquetWriter;
use crate::json_hash::{self, HASH_FIELDS};
use crate::message::utf8;
use crate::options::{CellEncoding, Options};
use crate::sink::{Sink, Typed};
use crate::typed::value::TypedValue;
use isotherm_types::{Timestamp, ValueKind};
use std::io::{self, Write};

const COLUMNS: [&str; 5] = ["key", "value", HASH_FIELDS, "expires_at", "ts"];
/// The columns by which an export is recognized. A program that filters an export may drop `ts`, or add columns.
const NEEDED: &[&str] = COLUMNS.split_at(4).0;
const MS_NS: i128 = 1_000_000;

/// Writes stored rows as a Parquet file from which `import` restores them.
pub struct ParquetExport(ParquetWriter);

impl ParquetExport {
    /// Fails if no temporary file can be created.
    pub fn new() -> io::Result<Self> {
        let mut writer = ParquetWriter::new(&COLUMNS.map(str::to_owned))?;
        writer.columns[3].if_empty = ParquetType::Time { is_utc: true, has_nanos: false };
        writer.columns[4].if_empty = ParquetType::Integer;
        Ok(Self(writer))
    }

    /// Adds a row. The `value` of a hash is the JSON of [`HASH_FIELDS`].
    pub fn row(
        &mut self,
        key: &[u8],
        value: &[u8],
        kind: ValueKind,
        ts: Timestamp,
        expires_at: Option<Timestamp>,
    ) -> io::Result<()> {
        let value_if =
            |wanted| if kind == wanted { ParquetValue::Bytes(value) } else { ParquetValue::Null };
        let deadline =
            expires_at.map(|at| TypedValue::time(i128::from(at.physical_ms()) * MS_NS, true));
        let deadline = deadline.as_ref().map(TypedValue::text);
        self.0.row([
            ParquetValue::Bytes(key),
            value_if(ValueKind::String),
            value_if(ValueKind::Hash),
            deadline.as_deref().map_or(ParquetValue::Null, ParquetValue::Text),
            ParquetValue::Number(&ts.get().to_string()),
        ])
    }

    /// Writes the file.
    pub fn finish(self, out: &mut (dyn Write + Send)) -> io::Result<()> {
        self.0.finish(out).map(drop)
    }
}

/// Whether the file is an export, and no option says to read it otherwise.
pub fn is_export(names: &[String], options: &Options) -> bool {
    let is_plain = |given: &Option<String>, name: &str| given.as_ref().is_none_or(|it| it == name);
    names.iter().take(NEEDED.len()).eq(NEEDED)
        && !options.record
        && options.key_template.is_none()
        && is_plain(&options.key, "key")
        && is_plain(&options.value, "value")
}

/// Sends a row of an export, unless it has expired.
pub fn send(cells: &[TypedValue], sink: &mut Sink<'_>) {
    let deadline = deadline(&cells[3]);
    sink.deadline = deadline.clone().unwrap_or_default();
    sink.send_typed(sink.row, deadline.and_then(|_| key_and_value(cells)));
}

fn deadline(cell: &TypedValue) -> Result<Option<Timestamp>, String> {
    if *cell == TypedValue::Null {
        return Ok(None);
    }
    let (ns, _) = parse_time(&cell.text()).ok_or("expires_at is no time")?;
    let ms = (ns / MS_NS).clamp(1, Timestamp::MAX.physical_ms().into());
    Ok(Some(Timestamp::from_physical_ms(ms as u64)))
}

fn key_and_value(cells: &[TypedValue]) -> Typed {
    for (cell, name) in cells.iter().zip(NEEDED) {
        if let TypedValue::Bad(why) = cell {
            return Err(format!("the column {name:?} {why}"));
        }
    }
    let key = cells[0].bytes().to_vec();
    match (&cells[1], &cells[2]) {
        _ if cells[0] == TypedValue::Null => Err("the key is null".to_owned()),
        (TypedValue::Null, TypedValue::Null) => Err("the value is null".to_owned()),
        (value, TypedValue::Null) => Ok((key, value.bytes().to_vec(), ValueKind::String)),
        (_, hash) => {
            Ok((key, json_hash::parse(utf8(hash.bytes())?, CellEncoding::Text)?, ValueKind::Hash))
        }
    }
}
