//! A result as a Parquet file, of which nothing is printed before the result is complete.

use super::layout::{Layout, Row};
use crate::failure::Failure;
use crate::output;
use isotherm_client::{QuerySummary, SqlValue};
use isotherm_formats::{ParquetValue, ParquetWriter};

pub struct ParquetFile {
    /// What the statement fixes of the types of its columns.
    types: Vec<String>,
    writer: Option<ParquetWriter>,
}

impl ParquetFile {
    pub fn new(types: &[String]) -> Self {
        Self { types: types.to_vec(), writer: None }
    }
}

fn cell(value: &SqlValue) -> ParquetValue<'_> {
    match value {
        SqlValue::Bool(truth) => ParquetValue::Bool(*truth),
        SqlValue::Number(digits) => ParquetValue::Number(digits),
        SqlValue::Text(text) | SqlValue::Date(text) | SqlValue::Timestamp(text) => {
            ParquetValue::Text(text)
        }
        _ => value.as_bytes().map_or(ParquetValue::Null, ParquetValue::Bytes),
    }
}

impl Layout for ParquetFile {
    fn begin(&mut self, columns: &[String], _: &[Row]) -> Result<(), Failure> {
        self.writer = Some(ParquetWriter::new(columns)?.with_types(&self.types));
        Ok(())
    }

    fn rows(&mut self, rows: &[Row]) -> Result<(), Failure> {
        let writer = self.writer.as_mut().expect("the result has begun");
        for row in rows {
            writer.row(row.iter().map(cell))?;
        }
        Ok(())
    }

    fn end(&mut self, _: &QuerySummary) -> Result<(), Failure> {
        let writer = self.writer.take().expect("the result has begun");
        for warning in writer.finish(&mut std::io::stdout())? {
            output::stderr_line(&format!("warning: {warning}"));
        }
        Ok(())
    }
}
