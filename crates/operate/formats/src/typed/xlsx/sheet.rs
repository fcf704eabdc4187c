//! Reads the rows of a sheet that are not empty, one at a time.

use super::archive::Ambiguities;
use super::number_formats::has_bare_unit;
use super::sums::adds_own_column;
use crate::typed::damage::{damaged, guarded};
use crate::typed::value::{DAY_NS, ROW_BYTES_MAX, TypedValue, clock};
use calamine::{DataRef, ExcelDateTime, Xlsx, XlsxCellReader, XlsxFormulaMetadata};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader};

/// Most columns, as in Excel.
const COLUMNS_MAX: u32 = 16_384;

pub type Workbook = Xlsx<BufReader<File>>;

pub struct Row {
    /// From 1.
    pub number: u64,
    /// From column A up to the last filled cell.
    pub cells: Vec<TypedValue>,
    pub bytes: usize,
    /// Whether a formula adds up the cells above it.
    pub is_sum: bool,
}

pub struct Sheet<'a> {
    /// `None` after the last cell.
    reader: Option<XlsxCellReader<'a, BufReader<File>>>,
    is_1904: bool,
    ambiguities: Ambiguities,
    amounts: Amounts,
    row: Option<Row>,
    /// Row and column of the previous cell.
    previous: Option<(u32, u32)>,
}

/// For each column, whether the library has taken amounts with a bare unit for times, and whether it has real times.
type Amounts = BTreeMap<u32, [bool; 2]>;

/// Finds the amounts in a separate pass, because the library gives either the style of a cell or its formula.
fn find_amounts(book: &mut Workbook, name: &str) -> io::Result<Amounts> {
    let (mut reader, mut found) =
        (book.worksheet_cells_reader(name).map_err(damaged)?, Amounts::new());
    let formats = reader.styles().iter().map(|style| style.number_format.as_ref());
    let have_units: Vec<_> =
        formats.map(|format| format.is_some_and(|own| has_bare_unit(&own.format_code))).collect();
    while let Some((cell, style)) = reader.next_cell_with_style_id().map_err(damaged)? {
        let column = cell.get_position().1.min(COLUMNS_MAX);
        if matches!(cell.get_value(), DataRef::DateTime(_)) {
            found.entry(column).or_default()[usize::from(have_units.get(style) != Some(&true))] =
                true;
        }
    }
    Ok(found)
}

impl<'a> Sheet<'a> {
    pub fn open(book: &'a mut Workbook, name: &str, ambiguities: Ambiguities) -> io::Result<Self> {
        let is_1904 = book.has_1904_epoch();
        let amounts = match ambiguities.has_bare_units {
            true => guarded(|| find_amounts(book, name))?,
            false => Amounts::new(),
        };
        let reader = Some(guarded(|| book.worksheet_cells_reader(name).map_err(damaged))?);
        Ok(Self { reader, is_1904, ambiguities, amounts, row: None, previous: None })
    }

    fn next_row(&mut self) -> io::Result<Option<Row>> {
        while let Some(reader) = &mut self.reader
            && let Some(cell) = reader.next_cell_with_formula_metadata().map_err(damaged)?
        {
            let value = self.value(cell.value, cell.pos.1, cell.formula.is_some());
            if value == TypedValue::Null {
                continue;
            }
            if self.previous.replace(cell.pos) >= Some(cell.pos) || cell.pos.1 >= COLUMNS_MAX {
                return Err(damaged("a cell is out of place"));
            }
            let number = u64::from(cell.pos.0) + 1;
            let complete = self.row.take_if(|row| row.number < number);
            let row =
                self.row.get_or_insert(Row { number, cells: Vec::new(), bytes: 0, is_sum: false });
            if let Some(
                XlsxFormulaMetadata::Normal { formula }
                | XlsxFormulaMetadata::Shared { formula, .. },
            ) = &cell.formula
            {
                row.is_sum |= adds_own_column(formula, cell.pos);
            }
            row.bytes += value.bytes().len();
            row.cells.resize(cell.pos.1 as usize, TypedValue::Null);
            row.cells.push(if row.bytes > ROW_BYTES_MAX { TypedValue::TOO_LARGE } else { value });
            if complete.is_some() {
                return Ok(complete);
            }
        }
        self.reader = None;
        Ok(self.row.take())
    }

    fn value(&self, data: DataRef<'_>, column: u32, is_formula: bool) -> TypedValue {
        match data {
            DataRef::Empty if is_formula => TypedValue::Bad("has a formula without a result: open the file in a spreadsheet, and save it"),
            // XlsxWriter saves this result for every formula.
            DataRef::Float(0.0) if is_formula && self.ambiguities.is_uncalculated => TypedValue::float(0.0)
                .ambiguous("has a formula whose result 0 may be a placeholder: recalculate the file in a spreadsheet, or confirm it with --type COLUMN=number"),
            DataRef::Empty | DataRef::SharedString("") => TypedValue::Null,
            DataRef::String(text) if text.is_empty() => TypedValue::Null,
            DataRef::Int(number) => TypedValue::Number(number.to_string()),
            DataRef::Float(number) if number.abs() >= 1e15 => TypedValue::float(number)
                .ambiguous("has a number of more than 15 digits, which may be rounded: save long ids as text, or confirm it with --type COLUMN=number"),
            DataRef::Float(number) => TypedValue::float(number),
            DataRef::Bool(truth) => TypedValue::Bool(truth),
            DataRef::SharedString(text) => TypedValue::Text(text.to_owned()),
            DataRef::String(text) | DataRef::DurationIso(text) => TypedValue::Text(text),
            DataRef::DateTimeIso(text) => TypedValue::Time(text),
            DataRef::DateTime(time) => match self.amounts.get(&column) {
                Some([true, false]) => TypedValue::float(time.as_f64()),
                Some([true, true]) => TypedValue::Bad("has both times and amounts whose format has a unit without quotes: write that as in 0.00 \"EUR\""),
                _ => self.time(&time),
            },
            DataRef::Error(error) => TypedValue::Text(error.to_string()),
        }
    }

    fn time(&self, time: &ExcelDateTime) -> TypedValue {
        // Spreadsheets show milliseconds at most, and further digits are errors of rounding.
        let ns = i128::from((time.as_f64() * 86_400_000.0).round() as i64) * 1_000_000;
        let day_of_1970 = match ns.div_euclid(DAY_NS) {
            day if day == 0 || time.is_duration() => return TypedValue::Text(clock(ns)),
            _ if self.is_1904 => 24_107,
            // Excel counts a 29 February 1900.
            1..60 => 25_568,
            _ => 25_569,
        };
        let ns = ns - day_of_1970 * DAY_NS;
        if ns % DAY_NS == 0 { TypedValue::date(ns / DAY_NS) } else { TypedValue::time(ns, false) }
    }
}

impl Iterator for Sheet<'_> {
    type Item = io::Result<Row>;

    fn next(&mut self) -> Option<Self::Item> {
        guarded(|| self.next_row()).transpose()
    }
}
