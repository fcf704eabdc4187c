//! Builds a key and a value from the cells of a row, and warns about cells that may mean something else.

use crate::columns::{Columns, find_column, position_of};
use crate::evidence::{Choice, Evidence};
use crate::fields::Fields;
use crate::header::Layout;
use crate::message::{listed, quoted, utf8};
use crate::numbers::Numbers;
use crate::options::{CellEncoding, Options};
use crate::sink::{Parsed, Sink};
use crate::typing::{Cell, Stored, TypedColumn};
use isotherm_types::limits::VALUE_BYTES_MAX;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

pub struct Cells<'a> {
    layout: &'a Layout,
    numbers: Numbers,
    /// The names in a record; empty for a column without one.
    names: Vec<String>,
    /// The types that flags have set, by position.
    named: BTreeMap<usize, Choice>,
    columns: Vec<TypedColumn>,
}

/// The name in a record of a column that has none.
pub fn unnamed(at: usize) -> String {
    format!("column_{}", at + 1)
}

pub fn record_names<'h>(
    header: impl Iterator<Item = &'h [u8]>,
    columns: &Columns,
    line: u64,
    sink: &mut Sink<'_>,
) -> Result<Vec<String>, String> {
    // A user who selects `Order ID` as `order_id` will also ask for `Amount` as `amount`.
    let typed = columns.respelled.as_deref();
    let is_typed_lower = typed.is_some_and(|name| !name.contains(char::is_uppercase));
    let is_lower = sink.options.lower_names.unwrap_or(is_typed_lower);
    let mut names = Vec::new();
    for name in header {
        let name = utf8(name)?.trim();
        names.push(if is_lower { name.to_lowercase().replace(' ', "_") } else { name.to_owned() });
    }
    rename_repeated(&mut names, line, sink);
    if is_lower && sink.options.lower_names.is_none() {
        sink.recognized(&format!("the fields {} (--field-names)", listed(&names)));
    }
    Ok(names)
}

/// Gives each repeated name a suffix that makes it unlike all others.
fn rename_repeated(names: &mut [String], line: u64, sink: &mut Sink<'_>) {
    let stored =
        |at: usize, name: &str| if name.is_empty() { unnamed(at) } else { name.to_owned() };
    let taken: BTreeSet<_> = names.iter().enumerate().map(|(at, name)| stored(at, name)).collect();
    let mut suffixes = BTreeMap::<String, usize>::new();
    for (at, name) in names.iter_mut().enumerate() {
        let old = stored(at, name);
        let suffix = suffixes.entry(old.clone()).or_default();
        *suffix += 1;
        if *suffix > 1 {
            while taken.contains(&format!("{old}_{suffix}")) {
                *suffix += 1;
            }
            *name = format!("{old}_{suffix}");
            let why =
                format!("names two columns: column {} is stored as {}", at + 1, quoted(&*name));
            sink.warn(("repeated name", at), line, old.as_bytes(), &why);
        }
    }
}

pub fn named_types(options: &Options, names: &[String]) -> Result<BTreeMap<usize, Choice>, String> {
    let types = options
        .types
        .iter()
        .map(|it| (&it.column, if it.is_number { Choice::Number } else { Choice::Text }));
    let formats = options.date_formats.iter().enumerate();
    let formats = formats.filter_map(|(at, it)| Some((it.column.as_ref()?, Choice::Formatted(at))));
    let mut named = BTreeMap::new();
    for (column, choice) in types.chain(formats) {
        let at = match position_of(column.strip_prefix("column_").unwrap_or(column)) {
            Some(at) if names.is_empty() => at,
            None if names.is_empty() => {
                return Err(format!(
                    "the file has no header: select {} by its number",
                    quoted(column)
                ));
            }
            _ => find_column(names, column)?,
        };
        if named.insert(at, choice).is_some() {
            return Err(format!("the type of the column {} is given twice", quoted(column)));
        }
    }
    Ok(named)
}

fn push_string(json: &mut Vec<u8>, text: &str) -> Result<(), String> {
    // Checked early, because escapes make a text up to six times as long.
    if json.len() + text.len() > VALUE_BYTES_MAX {
        return Err(format!("the record is longer than {VALUE_BYTES_MAX} bytes"));
    }
    serde_json::to_writer(json, text).map_err(|error| error.to_string())
}

impl<'a> Cells<'a> {
    /// Fails if the header, which ends in `line`, cannot name the fields of records.
    pub fn new(layout: &'a Layout, line: u64, sink: &mut Sink<'_>) -> Result<Self, String> {
        let names = if sink.options.record {
            record_names(layout.header.iter(), &layout.columns, line, sink)?
        } else {
            Vec::new()
        };
        let numbers = sink.options.numbers(layout.dialect.separator);
        let named = named_types(sink.options, &names)?;
        Ok(Self { layout, numbers, names, named, columns: Vec::new() })
    }

    pub fn has_named_type(&self, at: usize) -> bool {
        self.named.contains_key(&at)
    }

    /// Chooses the type of the next column.
    pub fn add_column(&mut self, evidence: &Evidence) {
        let at = self.columns.len();
        let name = self.names.get(at).map_or("", String::as_str);
        self.columns.push(TypedColumn::new(at, name, self.named.get(&at).copied(), evidence));
    }

    /// Adds the types to the summary.
    pub fn finish(self, sink: &mut Sink<'_>) {
        for (at, format) in sink.options.date_formats.iter().enumerate() {
            if !self.columns.iter().any(|column| column.choice() == Choice::Formatted(at)) {
                sink.warn_of_file(&format!(
                    "--date-format {} fits no column",
                    quoted(&format.text)
                ));
            }
        }
        for (at, column) in self.columns.into_iter().enumerate() {
            let name = self.names.get(at).filter(|name| !name.is_empty()).cloned();
            if name.is_some() || column.choice() != Choice::Open {
                sink.summary.columns.push(column.described(name.unwrap_or_else(|| unnamed(at))));
            }
        }
    }

    pub fn row(&mut self, number: u64, fields: &Fields, sink: &mut Sink<'_>) -> Parsed {
        let (options, columns) = (sink.options, &self.layout.columns);
        for at in &columns.key {
            self.check_edges(number, fields, *at, sink);
        }
        let part = |at: usize| utf8(fields.get(columns.key[at]));
        let key = match &options.key_template {
            Some(template) => options.cells.decode(&template.fill(part, || sink.row_number())?)?,
            None if columns.key.is_empty() => sink.row_number().into_bytes(),
            None => options.cells.decode(part(0)?)?,
        };
        let Some(at) = columns.value else { return Ok((key, self.record(number, fields, sink)?)) };
        let text = utf8(fields.get(at))?;
        self.check_edges(number, fields, at, sink);
        if options.cells == CellEncoding::Text {
            Cell { line: number, at, text, sink }.check_marks(&self.numbers);
            if self.numbers.is_named
                && let Some(plain) = self.numbers.read(text)
            {
                return Ok((key, plain.into_owned().into_bytes()));
            }
        }
        Ok((key, options.cells.decode(text)?))
    }

    fn record(
        &mut self,
        number: u64,
        fields: &Fields,
        sink: &mut Sink<'_>,
    ) -> Result<Vec<u8>, String> {
        while self.columns.len() < fields.count() {
            self.add_column(&Evidence::default());
        }
        let mut json = vec![b'{'];
        for (at, field) in fields.iter().enumerate() {
            let name = self.names.get(at).filter(|name| !name.is_empty());
            if name.is_none() && field.is_empty() {
                continue;
            }
            if json.len() > 1 {
                json.push(b',');
            }
            match name {
                Some(name) => push_string(&mut json, name)?,
                None => push_string(&mut json, &unnamed(at))?,
            }
            json.push(b':');
            let text = utf8(field)?;
            self.check_edges(number, fields, at, sink);
            if sink.options.is_null(text) {
                json.extend_from_slice(b"null");
                continue;
            }
            match self.columns[at].store(number, text, &self.numbers, sink) {
                Stored::AsWritten if self.columns[at].check_missing(number, text, sink) => {
                    json.extend_from_slice(b"null")
                }
                Stored::AsWritten => push_string(&mut json, text)?,
                Stored::Number(plain) => json.extend_from_slice(plain.as_bytes()),
                Stored::Time(time) => write!(json, "\"{time}\"").map_err(|e| e.to_string())?,
            }
        }
        json.push(b'}');
        Ok(json)
    }

    fn check_edges(&self, number: u64, fields: &Fields, at: usize, sink: &mut Sink<'_>) {
        let (options, field) = (sink.options, fields.get(at));
        match field {
            [b'"', .., b'"'] if options.quotes.is_none() && !self.layout.dialect.quotes => {
                let why =
                    "is stored with its quotes: --quotes removes them, --no-quotes keeps them";
                sink.warn(("quotes", 0), number, field, why);
            }
            [b' ', ..] | [.., b' '] if options.trim.is_none() && !fields.is_quoted(at) => {
                let why = "is stored with its spaces: --trim removes them, --no-trim keeps them";
                sink.warn(("spaces", 0), number, field, why);
            }
            _ => {}
        }
    }
}
