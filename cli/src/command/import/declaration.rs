//! `--table`: declares the imported rows as a table.

use super::first_query;
use crate::args::{Global, Import};
use crate::command::table::{check_hides_nothing, create, declared};
use crate::failure::Failure;
use crate::output;
use crate::text::Encoding;
use bytes::Bytes;
use isotherm_client::Client;
use isotherm_schema::{Column, ColumnType, Table, suggest};
use isotherm_tables::{Line, Summary};
use isotherm_types::{Key, ValueKind};

/// The first rows show the shape of the keys, and the fields of JSON.
const ROWS_MAX: usize = 10_000;
const BYTES_MAX: usize = 16 << 20;

/// Sets the flags that `--table` implies.
pub fn complete(global: &Global, args: &mut Import) -> Result<(), Failure> {
    let Some(name) = &args.table else { return Ok(()) };
    Table::check_name(name).map_err(Failure::usage)?;
    if global.encoding() != Encoding::Text {
        return Err(Failure::usage("--table needs keys of text: leave out --hex and --base64"));
    }
    if first_query::prefix(global, args).is_empty() {
        args.prefix = format!("{name}/");
    }
    args.record = true;
    Ok(())
}

/// What the rows show of their table.
pub struct Declaration {
    name: String,
    prefix: String,
    /// It was declared before, and stays as it is.
    known: Option<Table>,
    sample: Vec<(Key, Bytes, ValueKind)>,
    bytes: usize,
    /// `None` until the sample is complete.
    proposed: Option<Option<Table>>,
    lacks_fields: bool,
    /// Number of rows whose keys do not fit.
    outside: u64,
}

fn type_of(column: &isotherm_tables::ColumnType) -> ColumnType {
    match column.kind {
        "number" => ColumnType::Numeric,
        "date" => ColumnType::Date,
        "timestamp" => ColumnType::Timestamptz,
        "boolean" => ColumnType::Boolean,
        "json" => ColumnType::Json,
        _ => ColumnType::Text,
    }
}

impl Declaration {
    /// Fails before anything is written if the table cannot have its name.
    pub async fn new(client: &Client, name: &str, prefix: &[u8]) -> Result<Self, Failure> {
        let known = declared(client).await?.get(name).cloned();
        match &known {
            Some(table) if !(prefix.starts_with(&table.key().prefix())) => {
                return Err(Failure::usage(format!(
                    "the table {name} has the keys {:?}: give --prefix or --key-template for those, or use another name",
                    table.key().to_string()
                )));
            }
            Some(_) => {}
            None => check_hides_nothing(client, name, prefix).await?,
        }
        let (name, prefix) = (name.to_owned(), String::from_utf8_lossy(prefix).into_owned());
        Ok(Self {
            name,
            prefix,
            known,
            sample: Vec::new(),
            bytes: 0,
            proposed: None,
            lacks_fields: false,
            outside: 0,
        })
    }

    pub fn add(&mut self, line: &Line) {
        let Line::Row(_, key, value, kind, _) = line else { return };
        if self.proposed.is_some() {
            return self.outside += u64::from(!self.has_key(key));
        }
        self.sample.push((key.clone(), value.clone(), *kind));
        self.bytes += line.bytes();
        if self.sample.len() == ROWS_MAX || self.bytes >= BYTES_MAX {
            self.propose();
        }
    }

    fn has_key(&self, key: &[u8]) -> bool {
        let table = self.known.as_ref().or(self.proposed.iter().flatten().next());
        table.is_some_and(|table| table.has_key(key))
    }

    fn propose(&mut self) {
        let sample = std::mem::take(&mut self.sample);
        let rows = sample.iter().map(|(key, value, kind)| (&key[..], &value[..], *kind));
        let first = suggest(&self.prefix, rows).into_iter().next();
        self.lacks_fields = first.as_ref().is_some_and(|own| own.lacks_fields);
        self.proposed = Some(first.map(|own| own.table));
        self.outside += sample.iter().filter(|(key, ..)| !self.has_key(key)).count() as u64;
    }

    /// The types of a table come from all its cells. A number is never a `bigint`, because the next file can have 0.5.
    fn typed(proposed: &Table, summary: &Summary) -> Result<Table, String> {
        let typed = |column: &Column| {
            let kind = match summary.columns.iter().find(|own| own.name == column.name) {
                Some(own) => type_of(own),
                None if column.kind == ColumnType::Bigint => ColumnType::Numeric,
                None => column.kind,
            };
            Column { kind, ..column.clone() }
        };
        Table::new(proposed.key().clone(), proposed.columns().map(|own| typed(own.0)).collect())
    }

    /// To be called after the last row was written.
    pub async fn store(mut self, client: &Client, summary: &Summary) -> Result<(), Failure> {
        if self.proposed.is_none() {
            self.propose();
        }
        let name = &self.name;
        let failed = |why: String| {
            format!("the rows are written, but the table {name} is not declared: {why}")
        };
        let Some(proposed) = self.proposed.flatten() else {
            return Err(Failure::usage(failed("no pattern fits their keys".to_owned())));
        };
        if let Some(known) = &self.known {
            let is_new = |new: &&Column| known.columns().all(|(own, _)| own.name != new.name);
            self.lacks_fields = proposed.fields().iter().any(|new| is_new(&new));
        } else {
            let table =
                Self::typed(&proposed, summary).map_err(|why| Failure::usage(failed(why)))?;
            create(client, name, table).await.map_err(|mut failure| {
                failure.message = failed(failure.message);
                failure
            })?;
        }
        let advice =
            format!("see `isotherm table show {name}`, and change it with `isotherm table alter`");
        if self.outside > 0 {
            let rows = output::count(self.outside as usize, "row");
            output::stderr_line(&format!(
                "warning: the table leaves out {rows} with another shape of key: {advice}"
            ));
        }
        if self.lacks_fields {
            output::stderr_line(&format!(
                "warning: the table has no columns for some fields: {advice}"
            ));
        }
        Ok(())
    }
}
