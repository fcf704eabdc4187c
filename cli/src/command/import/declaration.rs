//! `--table`: declares the imported rows as a table.

use super::first_query;
use crate::args::{Global, Import};
use crate::command::table::{check_hides_nothing, create, declared};
use crate::failure::Failure;
use crate::output;
use crate::text::Encoding;
use bytes::Bytes;
use isotherm_client::Client;
use isotherm_schema::{Column, ColumnType, KeyPattern, Table, suggest_fields, with_doubled_braces};
use isotherm_tables::{KeyTemplate, Line, Summary};
use isotherm_types::ValueKind;

/// The first rows show the fields of JSON.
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
    let of_key = format!("{{{}}}", args.key.take().unwrap_or_default());
    let mut template = match args.key_template.take() {
        Some(template) => template,
        None => of_key
            .parse()
            .map_err(|_| Failure::usage("with --table, give a --key with braces by its number"))?,
    };
    template.parsed = template.parsed.escaping();
    (args.key_template, args.record) = (Some(template), true);
    Ok(())
}

/// What the rows show of their table.
pub struct Declaration {
    name: String,
    /// Precedes the template.
    prefix: String,
    template: KeyTemplate,
    /// It was declared before, and stays as it is.
    known: Option<Table>,
    /// Number of rows whose keys do not fit that.
    outside: usize,
    sample: Vec<(Bytes, ValueKind)>,
    bytes: usize,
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
    /// `None` without `--table`. Fails before anything is written if the table cannot have its name, or no key with this `start`.
    pub async fn new(
        client: &Client,
        args: &Import,
        start: &[u8],
    ) -> Result<Option<Self>, Failure> {
        let (Some(name), Some(template)) = (args.table.clone(), &args.key_template) else {
            return Ok(None);
        };
        let known = declared(client).await?.get(&name).cloned();
        match &known {
            Some(table) if !start.starts_with(&table.key().prefix()) => {
                return Err(Failure::usage(format!(
                    "the table {name} has the keys {:?}: give --prefix or --key-template for those, or use another name",
                    table.key().to_string()
                )));
            }
            Some(_) => {}
            None => check_hides_nothing(client, &name, start).await?,
        }
        let (prefix, template) = (args.prefix.clone(), template.parsed.clone());
        Ok(Some(Self { name, prefix, template, known, outside: 0, sample: Vec::new(), bytes: 0 }))
    }

    pub fn add(&mut self, line: &Line) {
        let Line::Row(_, key, value, kind, _) = line else { return };
        self.outside += usize::from(self.known.as_ref().is_some_and(|table| !table.has_key(key)));
        if self.sample.len() < ROWS_MAX && self.bytes < BYTES_MAX {
            self.sample.push((value.clone(), *kind));
            self.bytes += value.len();
        }
    }

    /// Also returns whether a field has no column. A number is never a `bigint`, because the next file can have 0.5.
    fn fields(&self, summary: &Summary) -> (Vec<Column>, bool) {
        let (mut all, mut lacks_any) =
            suggest_fields(self.sample.iter().map(|(value, kind)| (&value[..], *kind)));
        all.iter_mut()
            .filter(|own| own.kind == ColumnType::Bigint)
            .for_each(|own| own.kind = ColumnType::Numeric);
        // The types of these come from all their cells.
        for stored in &summary.columns {
            let column = Column { name: stored.name.clone(), kind: type_of(stored) };
            match all.iter_mut().find(|own| own.name.to_lowercase() == column.name.to_lowercase()) {
                Some(sampled) if sampled.name == column.name => *sampled = column,
                None if Column::check_name(&column.name).is_ok() => all.push(column),
                _ => lacks_any = true,
            }
        }
        (all, lacks_any)
    }

    /// A part takes the place of its field only if that is text, because the key has the cell as the file spells it.
    fn pattern(&self, fields: &[Column]) -> String {
        let ((stretches, end), mut names) = (self.template.stretches(), Vec::<String>::new());
        let mut pattern = with_doubled_braces(&self.prefix);
        for (at, (before, column)) in stretches.iter().enumerate() {
            let is_twin = |own: &&Column| {
                Some(own.name.as_str()) == *column
                    && own.kind == ColumnType::Text
                    && own.name.parse::<usize>().is_err()
                    && !own.name.contains('/')
                    && !names.contains(&own.name)
            };
            let mut free =
                if stretches.len() == 1 { "key".to_owned() } else { format!("key{}", at + 1) };
            while fields.iter().any(|own| own.name.eq_ignore_ascii_case(&free)) {
                free.insert_str(0, "row_");
            }
            let name = fields.iter().find(is_twin).map_or(free, |own| own.name.clone());
            pattern += &format!("{}{{{name}}}", with_doubled_braces(before));
            names.push(name);
        }
        pattern + &with_doubled_braces(end)
    }

    /// To be called after the last row was written.
    pub async fn store(self, client: &Client, summary: &Summary) -> Result<(), Failure> {
        let (name, (mut fields, mut lacks_fields)) = (&self.name, self.fields(summary));
        let failed = |why: String| {
            format!("the rows are written, but the table {name} is not declared: {why}")
        };
        if let Some(known) = &self.known {
            lacks_fields =
                fields.iter().any(|new| known.columns().all(|(own, _)| own.name != new.name));
        } else {
            let key: KeyPattern =
                self.pattern(&fields).parse().map_err(|why| Failure::usage(failed(why)))?;
            let table = loop {
                match Table::new(key.clone(), fields.clone()) {
                    Ok(table) => break table,
                    Err(_) if fields.pop().is_some() => lacks_fields = true,
                    Err(why) => return Err(Failure::usage(failed(why))),
                }
            };
            create(client, name, table).await.map_err(|mut failure| {
                failure.message = failed(failure.message);
                failure
            })?;
        }
        let advice =
            format!("see `isotherm table show {name}`, and change it with `isotherm table alter`");
        if self.outside > 0 {
            let rows = output::count(self.outside, "row");
            output::stderr_line(&format!(
                "warning: the table leaves out {rows} with another shape of key: {advice}"
            ));
        }
        if lacks_fields {
            output::stderr_line(&format!(
                "warning: the table has no columns for some fields: {advice}"
            ));
        }
        Ok(())
    }
}
