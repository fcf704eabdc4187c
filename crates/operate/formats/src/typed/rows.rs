//! Builds a key and a value from cells that have types.

use super::value::TypedValue;
use crate::cell::{Cell, Origin};
use crate::columns::{Columns, find_column};
use crate::message::quoted;
use crate::options::Options;
use crate::record::{Records, unnamed};
use crate::sink::{Parsed, Sink};
use crate::type_flags::Kind;

pub struct Rows {
    selected: Columns,
    /// Empty for a column without a name.
    names: Vec<String>,
    /// `None` if one column is the value.
    records: Option<Records>,
    /// The origin of text cells in this format.
    of_text: Origin,
}

/// The selected columns. Without a header, `names` is empty.
pub fn columns_of(names: &[String], options: &Options) -> Result<Columns, String> {
    if names.is_empty() {
        return Columns::by_number(options);
    }
    let has_key = options.key_template.is_none() && find_column(names, "key").is_ok();
    Columns::by_header(options, names, options.may_number_rows() && !has_key)
}

impl Rows {
    pub fn new(header: &[String], of_text: Origin, sink: &mut Sink<'_>) -> Result<Self, String> {
        let (options, selected) = (sink.options, columns_of(header, sink.options)?);
        let names = header.iter().map(String::as_bytes);
        let records = match options.record {
            true => Some(Records::new(names, &selected, options.numbers(b','), sink)?),
            false => None,
        };
        Ok(Self { selected, names: header.to_vec(), records, of_text })
    }

    fn named_kind(&self, at: usize) -> Option<Kind> {
        self.records.as_ref()?.named_kind(at)
    }

    /// Whether the cells of a column are stored.
    fn uses(&self, at: usize) -> bool {
        self.selected.value.is_none_or(|value| value == at) || self.selected.key.contains(&at)
    }

    /// Whether a column is stored, and no flag confirms that it has numbers.
    pub fn needs_confirmation(&self, at: usize) -> bool {
        self.uses(at) && self.named_kind(at) != Some(Kind::Number)
    }

    fn name(&self, at: usize) -> String {
        self.names.get(at).filter(|name| !name.is_empty()).cloned().unwrap_or_else(|| unnamed(at))
    }

    pub fn row(&mut self, line: u64, mut cells: Vec<TypedValue>, sink: &mut Sink<'_>) -> Parsed {
        let (options, selected) = (sink.options, &self.selected);
        if self.names.is_empty() && cells.len() > selected.most {
            return Err("it has further columns: use --key N and --value N, or --record".to_owned());
        }
        cells.resize(cells.len().max(self.names.len()), TypedValue::Null);
        for (at, cell) in cells.iter_mut().enumerate() {
            if self.uses(at) {
                self.check(line, at, cell, sink)?;
            }
        }
        let cell = |at: usize| {
            let cell = cells.get(at).filter(|cell| **cell != TypedValue::Null);
            cell.ok_or_else(|| format!("the column {} has no value", quoted(self.name(at))))
        };
        let bytes = |at: usize| match cell(at)? {
            TypedValue::Text(text) => options.cells.decode(text),
            other => Ok(other.bytes().to_vec()),
        };
        let part = |at: usize| cell(selected.key[at]).map(TypedValue::text);
        let key = match &options.key_template {
            Some(template) => options.cells.decode(&template.fill(part, || sink.row_number())?)?,
            None if selected.key.is_empty() => sink.row_number().into_bytes(),
            None => bytes(selected.key[0])?,
        };
        match selected.value {
            Some(at) => Ok((key, bytes(at)?)),
            None => Ok((key, self.record(line, cells, sink)?)),
        }
    }

    fn check(
        &self,
        line: u64,
        at: usize,
        cell: &mut TypedValue,
        sink: &mut Sink<'_>,
    ) -> Result<(), String> {
        match cell {
            TypedValue::Bad(why) => {
                return Err(format!("the column {} {why}", quoted(self.name(at))));
            }
            TypedValue::Ambiguous(_, why) if self.needs_confirmation(at) => {
                sink.refuse(line, self.name(at).as_bytes(), why)
            }
            TypedValue::Text(text) if sink.options.trim == Some(true) => {
                *text = text.trim_ascii().to_owned()
            }
            TypedValue::Text(text) if self.records.is_none() || self.selected.key.contains(&at) => {
                sink.check_padding(line, Cell { text, origin: self.of_text })
            }
            _ => {}
        }
        Ok(())
    }

    fn record(
        &mut self,
        line: u64,
        mut cells: Vec<TypedValue>,
        sink: &mut Sink<'_>,
    ) -> Result<Vec<u8>, String> {
        for (at, cell) in cells.iter_mut().enumerate() {
            if let TypedValue::Binary(bytes) = cell
                && self.named_kind(at).is_some()
            {
                let why = |_| {
                    format!("the column {} is not UTF-8: leave out its type", quoted(self.name(at)))
                };
                *cell = TypedValue::Text(String::from_utf8(std::mem::take(bytes)).map_err(why)?);
            }
        }
        let (texts, of_text) = (Vec::from_iter(cells.iter().map(TypedValue::text)), self.of_text);
        let cells = cells.iter().zip(&texts);
        let cells = cells.map(|(cell, text)| Ok(Cell { text, origin: cell.origin(of_text) }));
        self.records.as_mut().map_or(Ok(Vec::new()), |records| records.row(line, cells, sink))
    }

    /// Adds the types to the summary.
    pub fn finish(self, sink: &mut Sink<'_>) {
        self.records.into_iter().for_each(|records| records.finish(sink));
    }
}
