//! A result as a table. Unlike `output::table` it prints rows before it knows all of them.

use super::layout::{Layout, Row};
use crate::failure::Failure;
use crate::text::{Encoding, escaped};
use isotherm_client::SqlValue;
use std::io::{BufWriter, Stdout, Write, stdout};
use unicode_width::UnicodeWidthStr;

/// A wider cell shifts the rest of its own row, so that one long value does not pad all rows.
const WIDTH_MAX: usize = 100;
const NULL: &str = "NULL";

pub struct TextTable {
    encoding: Encoding,
    /// The widths of the columns, which only grow from one page of rows to the next.
    widths: Vec<usize>,
    /// Whether each column has only numbers and nulls in the first rows. Its name and nulls are then on the right too.
    is_numeric: Vec<bool>,
    out: BufWriter<Stdout>,
}

impl TextTable {
    pub fn new(encoding: Encoding) -> Self {
        Self { encoding, widths: Vec::new(), is_numeric: Vec::new(), out: BufWriter::new(stdout()) }
    }

    /// The cells of `rows`, for which it widens the columns.
    fn fit(&mut self, rows: &[Row]) -> Vec<Vec<Cell>> {
        let fit_row = |row: &Row| {
            let cell =
                |(value, is_numeric): (_, &bool)| Cell::of(value, self.encoding, *is_numeric);
            let cells: Vec<_> = row.iter().zip(&self.is_numeric).map(cell).collect();
            for (width, cell) in self.widths.iter_mut().zip(&cells) {
                *width = cell.width.max(*width);
            }
            cells
        };
        rows.iter().map(fit_row).collect()
    }

    fn print(&mut self, rows: &[Vec<Cell>]) -> Result<(), Failure> {
        for row in rows {
            // Spaces wait for the next text, so that no line ends with them.
            let mut spaces = 1;
            for (cell, width) in row.iter().zip(&self.widths) {
                let padding = width - cell.width;
                let before = if cell.is_right { padding } else { 0 };
                write!(self.out, "{:indent$}{}", "", cell.text, indent = spaces + before)?;
                spaces = padding - before + 2;
            }
            writeln!(self.out)?;
        }
        Ok(self.out.flush()?)
    }
}

impl Layout for TextTable {
    fn begin(&mut self, columns: &[String], first: &[Row]) -> Result<(), Failure> {
        let name = |(at, name): (usize, &String)| {
            let values = first.iter().filter_map(|row| row.get(at));
            let mut values = values.filter(|value| **value != SqlValue::Null).peekable();
            let is_numeric =
                values.peek().is_some() && values.all(|value| matches!(value, SqlValue::Number(_)));
            Cell::new(Encoding::Text.show(name.as_bytes()), is_numeric)
        };
        let header: Vec<_> = columns.iter().enumerate().map(name).collect();
        (self.widths, self.is_numeric) =
            header.iter().map(|cell| (cell.width, cell.is_right)).unzip();
        self.fit(first);
        self.print(&[header])
    }

    fn rows(&mut self, rows: &[Row]) -> Result<(), Failure> {
        let cells = self.fit(rows);
        self.print(&cells)
    }
}

struct Cell {
    text: String,
    /// Columns of a terminal, up to [`WIDTH_MAX`].
    width: usize,
    is_right: bool,
}

impl Cell {
    fn new(text: String, is_right: bool) -> Self {
        Self { width: text.width().min(WIDTH_MAX), text, is_right }
    }

    fn of(value: &SqlValue, encoding: Encoding, is_in_numeric_column: bool) -> Self {
        let Some(bytes) = value.as_bytes() else {
            return Self::new(NULL.to_owned(), is_in_numeric_column);
        };
        let text = match value {
            SqlValue::Text(_) | SqlValue::Binary(_) => encoding.show(bytes),
            _ => value.to_string(),
        };
        Self::new(
            if text == NULL { escaped(bytes) } else { text },
            matches!(value, SqlValue::Number(_)),
        )
    }
}
