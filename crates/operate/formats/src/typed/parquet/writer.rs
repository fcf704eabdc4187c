//! Writes rows as Parquet, also if they have no schema.

use super::column_type::{ParquetType, ParquetValue, Seen, parse_number, parse_time, unscaled};
use crate::message::quoted;
use crate::typed::damage::of_temporary;
use crate::typed::value::DAY_NS;
use bytes::{Buf, Bytes};
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::data_type::{
    BoolType, ByteArrayType, DataType, DoubleType, FixedLenByteArrayType, Int32Type, Int64Type,
};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::types::Type;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, Write};

/// Size limits of a row group, which is in memory.
const GROUP_BYTES_MAX: usize = 32 << 20;
const GROUP_ROWS_MAX: usize = 500_000;
const BATCH_BYTES_MAX: usize = 64 << 10;
/// The length that stands for a null.
const NULL: u32 = u32::MAX;

/// A writer of one file. The last row can change the type of a column, so all rows wait in an unnamed temporary file.
pub struct ParquetWriter {
    names: Vec<String>,
    pub(super) columns: Vec<Seen>,
    /// For each column of the current row group, the lengths and texts of its values.
    group: Vec<Vec<u8>>,
    group_rows: usize,
    waiting: File,
    waiting_groups: usize,
}

impl ParquetWriter {
    /// Fails if no temporary file can be created.
    pub fn new(names: &[String]) -> io::Result<Self> {
        Ok(Self {
            names: names.to_vec(),
            columns: names.iter().map(|_| Seen::default()).collect(),
            group: vec![Vec::new(); names.len()],
            group_rows: 0,
            waiting: tempfile::tempfile().map_err(of_temporary)?,
            waiting_groups: 0,
        })
    }

    /// Fixes the types of the columns for which `sql_types` has a name such as `bigint` or `numeric(18,6)`.
    pub fn with_types(mut self, sql_types: &[String]) -> Self {
        for (column, name) in self.columns.iter_mut().zip(sql_types) {
            column.fixed = ParquetType::of_sql(name);
        }
        self
    }

    /// Adds a row with one cell for each column. Fails if a fixed type does not hold its cell exactly.
    pub fn row<'a>(&mut self, cells: impl IntoIterator<Item = ParquetValue<'a>>) -> io::Result<()> {
        let mut bytes = 0;
        let columns = self.names.iter().zip(&mut self.columns).zip(&mut self.group);
        for (cell, ((name, seen), texts)) in cells.into_iter().zip(columns) {
            if let Some(kind) = seen.fixed.filter(|kind| !kind.holds(cell)) {
                return Err(misfit(name, kind, cell));
            }
            seen.add(cell);
            texts.extend(cell.bytes().map_or(NULL, |text| text.len() as u32).to_le_bytes());
            texts.extend_from_slice(cell.bytes().unwrap_or_default());
            bytes += texts.len();
        }
        self.group_rows += 1;
        if bytes >= GROUP_BYTES_MAX || self.group_rows >= GROUP_ROWS_MAX {
            self.set_aside().map_err(of_temporary)?;
        }
        Ok(())
    }

    fn set_aside(&mut self) -> io::Result<()> {
        for texts in self.group.iter_mut().map(std::mem::take) {
            let packed = zstd::bulk::compress(&texts, 1)?;
            self.waiting.write_all(&(packed.len() as u64).to_le_bytes())?;
            self.waiting.write_all(&packed)?;
        }
        self.waiting_groups += 1;
        self.group_rows = 0;
        Ok(())
    }

    /// Writes the file, and returns warnings. After an error it has no footer, so that no reader accepts it.
    pub fn finish(mut self, out: &mut (dyn Write + Send)) -> io::Result<Vec<String>> {
        if self.names.is_empty() {
            return Err(io::Error::other(
                "Parquet needs a column, and the result has none: name the columns",
            ));
        }
        if self.group_rows > 0 {
            self.set_aside().map_err(of_temporary)?;
        }
        let (mut types, mut warnings) = (Vec::new(), self.rename_repeated());
        for (name, (kind, why)) in self.names.iter().zip(self.columns.iter().map(Seen::choose)) {
            types.push(kind);
            warnings.extend(why.map(|why| format!("the column {} {why}", quoted(name))));
        }
        self.write(&types, out).map_err(|error| match error {
            ParquetError::External(cause) => {
                cause.downcast().map_or_else(io::Error::other, |it| *it)
            }
            error => io::Error::other(error),
        })?;
        out.flush()?;
        Ok(warnings)
    }

    /// Renames repeated columns, because some readers refuse two of one name. Returns warnings.
    fn rename_repeated(&mut self) -> Vec<String> {
        let mut taken: BTreeSet<_> = self.names.iter().cloned().collect();
        let (mut earlier, mut warnings) = (BTreeSet::new(), Vec::new());
        for (at, name) in self.names.iter_mut().enumerate() {
            if !earlier.insert(name.clone()) {
                while !taken.insert(name.clone()) {
                    *name = format!("{name}_{}", at + 1);
                }
                warnings.push(format!(
                    "a repeated name is written as {}: AS chooses another",
                    quoted(&*name)
                ));
            }
        }
        warnings
    }

    fn write(&mut self, types: &[ParquetType], out: &mut (dyn Write + Send)) -> Result<()> {
        let fields =
            self.names.iter().zip(types).map(|(name, kind)| Ok(field(name, *kind)?.into()));
        let schema = Type::group_type_builder("schema")
            .with_fields(fields.collect::<Result<_>>()?)
            .build()?;
        // Indexes of pages would stay in memory until the end.
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .set_statistics_enabled(EnabledStatistics::Chunk)
            .set_offset_index_disabled(true);
        let mut file = SerializedFileWriter::new(out, schema.into(), properties.build().into())?;
        self.waiting.rewind()?;
        for _ in 0..self.waiting_groups {
            let mut group = file.next_row_group()?;
            for kind in types {
                let mut length = [0; 8];
                self.waiting.read_exact(&mut length)?;
                let texts = zstd::decode_all((&self.waiting).take(u64::from_le_bytes(length)))?;
                let mut column =
                    group.next_column()?.expect("the schema has a column for each type");
                write_column(&mut column, *kind, texts.into())?;
                column.close()?;
            }
            group.close()?;
        }
        file.close().map(drop)
    }
}

fn misfit(name: &str, kind: ParquetType, cell: ParquetValue<'_>) -> io::Error {
    let remedy = match kind {
        ParquetType::Integer => "INT64: cast the column, as in …::DECIMAL(38, 0)".to_owned(),
        ParquetType::Decimal { precision, scale } => format!(
            "DECIMAL({precision}, {scale}): choose the places of the column, as in …::DECIMAL(38, 6), or cast it to TEXT"
        ),
        _ => "its type: cast the column to TEXT".to_owned(),
    };
    let (value, name) = (quoted(cell.bytes().unwrap_or_default()), quoted(name));
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the value {value} in the column {name} does not fit {remedy}"),
    )
}

fn field(name: &str, kind: ParquetType) -> Result<Type> {
    let of =
        |physical, logical| Type::primitive_type_builder(name, physical).with_logical_type(logical);
    let field = match kind {
        ParquetType::Bool => of(Physical::BOOLEAN, None),
        ParquetType::Integer => of(Physical::INT64, None),
        ParquetType::Decimal { precision, scale } => {
            of(Physical::FIXED_LEN_BYTE_ARRAY, Some(LogicalType::decimal(scale, precision)))
                .with_length(16)
                .with_precision(precision)
                .with_scale(scale)
        }
        ParquetType::Double => of(Physical::DOUBLE, None),
        ParquetType::Date => of(Physical::INT32, Some(LogicalType::Date)),
        ParquetType::Time { is_utc, has_nanos } => {
            let unit = if has_nanos { TimeUnit::NANOS } else { TimeUnit::MICROS };
            of(Physical::INT64, Some(LogicalType::timestamp(is_utc, unit)))
        }
        ParquetType::Text => of(Physical::BYTE_ARRAY, Some(LogicalType::String)),
        ParquetType::Binary => of(Physical::BYTE_ARRAY, None),
    };
    field.with_repetition(Repetition::OPTIONAL).build()
}

fn write_column(
    out: &mut SerializedColumnWriter<'_>,
    kind: ParquetType,
    texts: Bytes,
) -> Result<()> {
    let number = |text: &[u8], scale| unscaled(parse_number(str::from_utf8(text).ok()?)?, scale);
    let time = |text: &[u8], unit: i128| Some(parse_time(str::from_utf8(text).ok()?)?.0 / unit);
    match kind {
        ParquetType::Bool => write::<BoolType>(out, texts, &|text| Some(text == b"true")),
        ParquetType::Integer => {
            write::<Int64Type>(out, texts, &|text| number(text, 0)?.try_into().ok())
        }
        ParquetType::Decimal { scale, .. } => write::<FixedLenByteArrayType>(out, texts, &|text| {
            Some(number(text, scale)?.to_be_bytes().to_vec().into())
        }),
        ParquetType::Double => {
            write::<DoubleType>(out, texts, &|text| str::from_utf8(text).ok()?.parse().ok())
        }
        ParquetType::Date => {
            write::<Int32Type>(out, texts, &|text| time(text, DAY_NS)?.try_into().ok())
        }
        ParquetType::Time { has_nanos, .. } => write::<Int64Type>(out, texts, &|text| {
            time(text, if has_nanos { 1 } else { 1000 })?.try_into().ok()
        }),
        // A copy, because the statistics in the footer would keep the whole group in memory through a slice of it.
        ParquetType::Text | ParquetType::Binary => {
            write::<ByteArrayType>(out, texts, &|text| Some(text.to_vec().into()))
        }
    }
}

type Parse<'a, T> = &'a dyn Fn(&[u8]) -> Option<T>;

fn write<T: DataType>(
    out: &mut SerializedColumnWriter<'_>,
    mut texts: Bytes,
    parse: Parse<'_, T::T>,
) -> Result<()> {
    while !texts.is_empty() {
        let (mut values, mut levels) = (Vec::new(), Vec::new());
        let rest = texts.len().saturating_sub(BATCH_BYTES_MAX);
        while texts.len() > rest {
            let length = texts.get_u32_le();
            levels.push(i16::from(length != NULL));
            if length != NULL {
                values.push(
                    parse(&texts.split_to(length as usize)).expect("the type holds all values"),
                );
            }
        }
        out.typed::<T>().write_batch(&values, Some(&levels), None)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use parquet::file::reader::SerializedFileReader;

    #[test]
    fn later_row_group_changes_the_type_of_an_earlier_one() -> Result<()> {
        let mut writer = ParquetWriter::new(&["a".to_owned(), "a".to_owned()])?;
        writer.row([ParquetValue::Number("1"), ParquetValue::Number("2")])?;
        writer.set_aside()?;
        writer.row([ParquetValue::Number("1.5"), ParquetValue::Text("x")])?;
        let mut file = tempfile::tempfile()?;
        assert_eq!(writer.finish(&mut file)?.len(), 2);
        let rows = SerializedFileReader::new(file)?.into_iter();
        let rows = rows.map(|row| Ok(row?.to_string())).collect::<Result<Vec<_>>>()?;
        assert_eq!(rows, [r#"{a: 1.0, a_2: "2"}"#, r#"{a: 1.5, a_2: "x"}"#]);
        Ok(())
    }

    #[test]
    fn fixed_type_holds_a_value_exactly_or_refuses_it() -> Result<()> {
        for (kind, cell, expected) in [
            ("numeric(5,2)", ParquetValue::Number("-999.5"), Ok("-999.50")),
            ("numeric", ParquetValue::Number("2"), Ok("2.000000000000000000")),
            ("text", ParquetValue::Text("2026-03-01"), Ok(r#""2026-03-01""#)),
            ("numeric(5,2)", ParquetValue::Number("1000"), Err("DECIMAL(5, 2)")),
            ("numeric", ParquetValue::Number("1e-19"), Err("DECIMAL(38, 18)")),
            ("bigint", ParquetValue::Number("9223372036854775808"), Err("INT64")),
            ("date", ParquetValue::Text("2026-03-01T10:00:00Z"), Err("TEXT")),
        ] {
            let mut writer = ParquetWriter::new(&["a".to_owned()])?.with_types(&[kind.to_owned()]);
            match (writer.row([cell]), expected) {
                (Ok(()), Ok(value)) => {
                    let mut file = tempfile::tempfile()?;
                    assert!(writer.finish(&mut file)?.is_empty());
                    let row = SerializedFileReader::new(file)?.into_iter().next().expect(kind)?;
                    assert_eq!(row.to_string(), format!("{{a: {value}}}"));
                }
                (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{error}"),
                (found, _) => panic!("{cell:?} as {kind}: {found:?}"),
            }
        }
        Ok(())
    }
}
