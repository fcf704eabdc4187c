//! Reads the values of one column of a row group, one at a time.

use super::pages::{FlatPages, Levels};
use super::scalar;
use crate::typed::damage::damaged;
use crate::typed::value::TypedValue;
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::DataType;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::properties::ReaderProperties;
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};
use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex};

/// Returns the next definition level and value.
type Source = Box<dyn FnMut() -> io::Result<Option<(i16, TypedValue)>>>;

pub struct ParquetColumn {
    source: Source,
    levels: Option<Arc<Mutex<Levels>>>,
    /// The next value; `None` at the end.
    value: Option<TypedValue>,
    /// How many of the optional and repeated fields on the path to that value are present.
    pub defined: i16,
    /// Which of the lists on that path the value continues; 0 if it begins a row.
    pub repeated: i16,
    /// The row of the value, from 1.
    pub row: i64,
}

fn source<T: DataType>(
    mut reader: ColumnReaderImpl<T>,
    column: ColumnDescPtr,
    convert: fn(&ColumnDescriptor, T::T) -> TypedValue,
) -> Source {
    let (mut levels, mut values) = (Vec::new(), Vec::new());
    Box::new(move || {
        let (count, ..) =
            reader.read_records(1, Some(&mut levels), None, &mut values).map_err(damaged)?;
        let value = values.pop().map_or(TypedValue::Null, |value| convert(&column, value));
        match levels.pop().unwrap_or(0) {
            level if level > column.max_def_level() => Err(damaged("a level is too high")),
            level => Ok((count > 0).then_some((level, value))),
        }
    })
}

impl ParquetColumn {
    pub fn open(file: &Arc<File>, chunk: &ColumnChunkMetaData, rows: usize) -> io::Result<Self> {
        // The fallback for old LZ4 has no size limit.
        let properties = ReaderProperties::builder().set_backward_compatible_lz4(false).build();
        let inner = SerializedPageReader::new_with_properties(
            file.clone(),
            chunk,
            rows,
            None,
            properties.into(),
        )
        .map_err(damaged)?;
        let of = chunk.column_descr_ptr();
        let pages = FlatPages { inner, column: of.clone(), levels: Arc::default() };
        let levels = (of.max_rep_level() > 0).then(|| pages.levels.clone());
        let flat =
            ColumnDescriptor::new(of.self_type_ptr(), of.max_def_level(), 0, of.path().clone());
        let source = match get_column_reader(flat.into(), Box::new(pages)) {
            ColumnReader::BoolColumnReader(r) => source(r, of, |_, v| TypedValue::Bool(v)),
            ColumnReader::Int32ColumnReader(r) => {
                source(r, of, |of, v| scalar::integer(of, v.into(), 32))
            }
            ColumnReader::Int64ColumnReader(r) => {
                source(r, of, |of, v| scalar::integer(of, v.into(), 64))
            }
            ColumnReader::Int96ColumnReader(r) => source(r, of, |_, v| scalar::int96(&v)),
            ColumnReader::FloatColumnReader(r) => source(r, of, |_, v| TypedValue::float(v)),
            ColumnReader::DoubleColumnReader(r) => source(r, of, |_, v| TypedValue::float(v)),
            ColumnReader::ByteArrayColumnReader(r) => {
                source(r, of, |of, v| scalar::bytes(of, v.data()))
            }
            ColumnReader::FixedLenByteArrayColumnReader(r) => {
                source(r, of, |of, v| scalar::bytes(of, v.data()))
            }
        };
        let mut column =
            Self { source, levels, value: Some(TypedValue::Null), defined: 0, repeated: 0, row: 0 };
        column.take()?;
        Ok(column)
    }

    pub fn has_ended(&self) -> bool {
        self.value.is_none()
    }

    pub fn take(&mut self) -> io::Result<TypedValue> {
        let taken = self.value.take().ok_or_else(|| damaged("a column has too few values"))?;
        (self.defined, self.repeated) = (0, 0);
        if let Some((defined, value)) = (self.source)()? {
            (self.defined, self.value) = (defined, Some(value));
            if let Some(levels) = &self.levels {
                let level = levels.lock().map_err(damaged)?.next();
                self.repeated = level.ok_or_else(|| damaged("a page has too few levels"))?;
            }
        }
        self.row += i64::from(self.repeated == 0);
        Ok(taken)
    }
}
