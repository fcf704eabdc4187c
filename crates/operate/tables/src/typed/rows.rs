//! Builds a key and a value from cells that have types.

use super::stored_column::StoredColumn;
use super::value::{Value, json_string};
use crate::cells::{named_types, record_names, unnamed};
use crate::columns::{Columns, find_column};
use crate::evidence::Choice;
use crate::message::quoted;
use crate::numbers::Numbers;
use crate::options::Options;
use crate::sink::{Parsed, Sink};
use isotherm_types::limits::VALUE_BYTES_MAX;
use std::collections::BTreeMap;

pub struct Rows {
    selected: Columns,
    /// Empty for a column without a name.
    names: Vec<String>,
    /// The types that flags have set, by position.
    named: BTreeMap<usize, Choice>,
    columns: Vec<StoredColumn>,
    numbers: Numbers,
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
    pub fn new(header: &[String], line: u64, sink: &mut Sink<'_>) -> Result<Self, String> {
        let selected = columns_of(header, sink.options)?;
        let names = match sink.options.record {
            true => record_names(header.iter().map(String::as_bytes), &selected, line, sink)?,
            false => header.to_vec(),
        };
        let (named, numbers) = (named_types(sink.options, &names)?, sink.options.numbers(b','));
        Ok(Self { selected, names, named, columns: Vec::new(), numbers })
    }

    fn name(&self, at: usize) -> String {
        self.names.get(at).filter(|name| !name.is_empty()).cloned().unwrap_or_else(|| unnamed(at))
    }

    pub fn row(&mut self, line: u64, mut cells: Vec<Value>, sink: &mut Sink<'_>) -> Parsed {
        let (options, selected) = (sink.options, &self.selected);
        if self.names.is_empty() && cells.len() > selected.most {
            return Err("it has further columns: use --key N and --value N, or --record".to_owned());
        }
        cells.resize(cells.len().max(self.names.len()), Value::Null);
        for (at, cell) in cells.iter_mut().enumerate() {
            if selected.value.is_none_or(|value| value == at) || selected.key.contains(&at) {
                self.check(line, at, cell, sink)?;
            }
        }
        let cell = |at: usize| {
            let cell = cells.get(at).filter(|cell| **cell != Value::Null);
            cell.ok_or_else(|| format!("the column {} has no value", quoted(self.name(at))))
        };
        let bytes = |at: usize| match cell(at)? {
            Value::Text(text) => options.cells.decode(text),
            other => Ok(other.bytes().to_vec()),
        };
        let part = |at: usize| cell(selected.key[at]).map(Value::text);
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
        cell: &mut Value,
        sink: &mut Sink<'_>,
    ) -> Result<(), String> {
        match cell {
            Value::Bad(why) => return Err(format!("the column {} {why}", quoted(self.name(at)))),
            Value::Doubtful(_, why) => sink.warn((*why, at), line, self.name(at).as_bytes(), why),
            Value::Text(text) if sink.options.trim == Some(true) => {
                *text = text.trim_ascii().to_owned()
            }
            Value::Text(text)
                if sink.options.trim.is_none() && text.trim_matches(' ').len() < text.len() =>
            {
                let why = "is stored with its spaces: --trim removes them, --no-trim keeps them";
                sink.warn(("spaces", 0), line, text.as_bytes(), why);
            }
            _ => {}
        }
        Ok(())
    }

    fn record(
        &mut self,
        line: u64,
        cells: Vec<Value>,
        sink: &mut Sink<'_>,
    ) -> Result<Vec<u8>, String> {
        for at in self.columns.len()..cells.len() {
            self.columns.push(StoredColumn::new(at, self.name(at), self.named.get(&at).copied()));
        }
        let mut json = "{".to_owned();
        for (at, (cell, column)) in cells.into_iter().zip(&mut self.columns).enumerate() {
            if cell == Value::Null && self.names.get(at).is_none_or(String::is_empty) {
                continue;
            }
            let cell = column.store(line, cell, &self.numbers, sink)?;
            let comma = if json.len() > 1 { "," } else { "" };
            json.extend([comma, &json_string(&column.name), ":", &cell.json()]);
            if json.len() > VALUE_BYTES_MAX {
                return Err(format!("the record is longer than {VALUE_BYTES_MAX} bytes"));
            }
        }
        Ok((json + "}").into_bytes())
    }

    /// Adds the types to the summary.
    pub fn finish(self, sink: &mut Sink<'_>) {
        let all = self.columns.into_iter().map(StoredColumn::described).enumerate();
        let stored =
            all.filter(|(at, column)| column.kind != "empty" || column.name != unnamed(*at));
        sink.summary.columns.extend(stored.map(|(_, column)| column));
        for format in &sink.options.date_formats {
            if !sink.summary.columns.iter().any(|it| it.date_format.as_ref() == Some(&format.text))
            {
                sink.warn_of_file(&format!(
                    "--date-format {} fits no column",
                    quoted(&format.text)
                ));
            }
        }
    }
}
