//! A result as CSV: a header, then rows. Null is an empty cell.

use super::layout::{Layout, Row};
use crate::failure::{Failure, UNEXPECTED};
use crate::output;
use crate::text::{Encoding, escape_chars, is_formula, is_unsafe};
use isotherm_client::{QuerySummary, SqlValue};
use std::io::{IsTerminal, Stdout, stdout};

pub struct CsvRows {
    encoding: Encoding,
    is_terminal: bool,
    /// Number of cells that were marked as text.
    formulas: usize,
    out: csv::Writer<Stdout>,
}

impl CsvRows {
    pub fn new(encoding: Encoding) -> Self {
        Self {
            encoding,
            is_terminal: stdout().is_terminal(),
            formulas: 0,
            out: csv::WriterBuilder::new()
                .quote_style(csv::QuoteStyle::Never)
                .from_writer(stdout()),
        }
    }

    fn cell(&mut self, value: &SqlValue) -> Result<String, Failure> {
        let Some(bytes) = value.as_bytes() else { return Ok(String::new()) };
        match value {
            SqlValue::Binary(_) if self.encoding == Encoding::Text => Err(Failure::new(
                UNEXPECTED,
                "a value is not UTF-8: use --hex, --base64 or --output json",
            )),
            SqlValue::Text(_) | SqlValue::Binary(_) => {
                Ok(self.harmless(self.encoding.exact(bytes)))
            }
            _ => Ok(value.to_string()),
        }
    }

    /// Keeps spreadsheets and terminals from running a text.
    fn harmless(&mut self, mut text: String) -> String {
        if is_formula(&text) {
            text.insert(0, '\'');
            self.formulas += 1;
        }
        quoted(if self.is_terminal { escape_chars(&text, is_unsafe).into_owned() } else { text })
    }
}

/// Spreadsheets may also divide at semicolons and tabs, for which the library cannot be told to quote.
fn quoted(text: String) -> String {
    match text.contains([',', ';', '\t', '"', '\r', '\n']) {
        true => format!("\"{}\"", text.replace('"', "\"\"")),
        false => text,
    }
}

impl Layout for CsvRows {
    fn begin(&mut self, columns: &[String], _: &[Row]) -> Result<(), Failure> {
        // With `*`, the names come from the rows too.
        let names: Vec<_> = columns.iter().map(|name| self.harmless(name.clone())).collect();
        self.out.write_record(names)?;
        Ok(self.out.flush()?)
    }

    fn rows(&mut self, rows: &[Row]) -> Result<(), Failure> {
        for row in rows {
            let cells: Vec<_> =
                row.iter().map(|value| self.cell(value)).collect::<Result<_, _>>()?;
            self.out.write_record(cells)?;
        }
        Ok(self.out.flush()?)
    }

    fn end(&mut self, _: &QuerySummary) -> Result<(), Failure> {
        if self.formulas > 0 {
            let advice = match self.encoding {
                Encoding::Base64 => {
                    "such a cell is no longer Base64, so use --hex or --output json"
                }
                _ => "--output json changes no text",
            };
            output::stderr_line(&format!(
                "warning: ' was put before {} that a spreadsheet would evaluate: {advice}",
                output::count(self.formulas, "cell")
            ));
        }
        Ok(())
    }
}
