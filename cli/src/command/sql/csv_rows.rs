//! A result as CSV: a header, then rows. Null is an empty cell, and empty text is `""`.

use super::layout::{Layout, Row};
use crate::args::Formulas;
use crate::failure::{Failure, UNEXPECTED};
use crate::text::{Encoding, escape_chars, is_unsafe};
use isotherm_client::SqlValue;
use std::io::{IsTerminal, Stdout, stdout};

pub struct CsvRows {
    encoding: Encoding,
    is_terminal: bool,
    formulas: Formulas,
    /// Number of the row that is being written; 0 for the header.
    row: u64,
    out: csv::Writer<Stdout>,
}

impl CsvRows {
    pub fn new(encoding: Encoding, formulas: Formulas) -> Self {
        Self {
            encoding,
            is_terminal: stdout().is_terminal(),
            formulas,
            row: 0,
            out: csv::WriterBuilder::new()
                .quote_style(csv::QuoteStyle::Never)
                .from_writer(stdout()),
        }
    }

    fn cell(&self, value: &SqlValue) -> Result<String, Failure> {
        let Some(bytes) = value.as_bytes() else { return Ok(String::new()) };
        match value {
            SqlValue::Binary(_) if self.encoding == Encoding::Text => Err(Failure::new(
                UNEXPECTED,
                "a value is not UTF-8: use --hex, --base64 or --output json",
            )),
            SqlValue::Text(_) | SqlValue::Binary(_) => self.harmless(self.encoding.exact(bytes)),
            _ => Ok(value.to_string()),
        }
    }

    /// Keeps spreadsheets and terminals from running a text.
    fn harmless(&self, text: String) -> Result<String, Failure> {
        let text = self.formulas.cell(text, || match self.row {
            0 => "the header".to_owned(),
            row => format!("row {row} of the result"),
        })?;
        Ok(quoted(if self.is_terminal {
            escape_chars(&text, is_unsafe).into_owned()
        } else {
            text
        }))
    }
}

/// Quotes a cell. Spreadsheets may also divide at semicolons and tabs, for which the library cannot be told to quote.
fn quoted(text: String) -> String {
    match text.is_empty() || text.contains([',', ';', '\t', '"', '\r', '\n']) {
        true => format!("\"{}\"", text.replace('"', "\"\"")),
        false => text,
    }
}

impl Layout for CsvRows {
    fn begin(&mut self, columns: &[String], _: &[Row]) -> Result<(), Failure> {
        // With `*`, the names come from the rows too.
        let names: Vec<_> =
            columns.iter().map(|name| self.harmless(name.clone())).collect::<Result<_, _>>()?;
        self.out.write_record(names)?;
        Ok(self.out.flush()?)
    }

    fn rows(&mut self, rows: &[Row]) -> Result<(), Failure> {
        for row in rows {
            self.row += 1;
            let cells: Vec<_> =
                row.iter().map(|value| self.cell(value)).collect::<Result<_, _>>()?;
            self.out.write_record(cells)?;
        }
        Ok(self.out.flush()?)
    }
}
