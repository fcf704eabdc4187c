//! `table check`: lists the rows that do not fit.

use super::counters::{self, CounterReport};
use crate::args::Global;
use crate::command::limit_step;
use crate::failure::{Failure, UNHEALTHY};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, ScanOptions};
use isotherm_schema::{Misfit, Table, Tables, Violation};
use isotherm_types::{Key, KeyRange};
use serde_json::{Map, Value, json};
use std::time::Instant;

/// Most bytes of a value that are shown.
const SHOWN_BYTES: usize = 100;

/// A value that does not fit.
struct Listed<'t> {
    key: Key,
    column: &'t str,
    expected: String,
    value: Vec<u8>,
}

impl<'t> Listed<'t> {
    /// A row whose values have their types, and which breaks another rule.
    fn of_violation(table: &'t Table, key: &[u8], violation: Violation) -> Self {
        let column = violation.column.and_then(|name| table.position(&name));
        let column = column.map_or("", |at| table.declaration().columns[at].name.as_str());
        let expected = match (violation.constraint, violation.value.as_str()) {
            (Some(name), _) => format!("check {name}"),
            (None, "null") => "not null".to_owned(),
            (None, _) => "another spelling".to_owned(),
        };
        Self { key: Key::copy_from_slice(key), column, expected, value: violation.value.into() }
    }
}

#[derive(Default)]
struct TableReport<'t> {
    rows: usize,
    bad_rows: usize,
    /// Number of keys with the table's prefix that do not fit its pattern.
    other_keys: usize,
    listed: Vec<Listed<'t>>,
}

pub async fn run(
    global: &Global,
    client: &Client,
    table: &Table,
    limit: usize,
    (tables, counters): (&Tables, &[CounterReport]),
) -> Result<(), Failure> {
    let (span, started) = (KeyRange::prefix(&table.key().prefix()), Instant::now());
    let mut scan = client.scan(ScanOptions { span, ..ScanOptions::default() });
    let mut report = TableReport::default();
    loop {
        limit_step(global, client, started);
        let Some(page) = scan.next_entries().await? else { break };
        for (key, row) in page.entries {
            if !table.has_key(&key) {
                report.other_keys += usize::from(!tables.is_counter_key(&key));
                continue;
            }
            let misfits = table.misfits(&key, &row.value, row.kind);
            let broken = misfits.is_empty().then(|| table.check(&key, &row.value, row.kind).err());
            let broken = broken.flatten();
            report.rows += 1;
            report.bad_rows += usize::from(!misfits.is_empty() || broken.is_some());
            if let Some(violation) = broken.filter(|_| report.listed.len() < limit) {
                report.listed.push(Listed::of_violation(table, &key, violation));
            }
            for misfit in misfits.iter().take(limit - report.listed.len()) {
                let (column, expected, value) = match misfit {
                    Misfit::Value(column, value) => {
                        (&column.name[..], column.kind.to_string(), &value[..])
                    }
                    Misfit::NoRecord => ("_value", "record".to_owned(), &row.value[..]),
                };
                let value = value[..value.len().min(SHOWN_BYTES)].to_vec();
                // A copy, because the key shares the memory of its page.
                report.listed.push(Listed {
                    key: Key::copy_from_slice(&key),
                    column,
                    expected,
                    value,
                });
            }
        }
    }
    print(global, &report, counters)?;
    verdict(report.bad_rows == 0 && counters::are_right(counters))
}

/// The result of a check of only these counters.
pub fn report_counters(global: &Global, counters: &[CounterReport]) -> Result<(), Failure> {
    match global.format() {
        OutputFormat::Json => output::json(&json!({"counters": counters::as_json(counters)}))?,
        OutputFormat::Table => counters::print(counters)?,
    }
    verdict(counters::are_right(counters))
}

fn verdict(is_right: bool) -> Result<(), Failure> {
    if is_right { Ok(()) } else { Err(Failure::silent(UNHEALTHY)) }
}

fn print(
    global: &Global,
    report: &TableReport<'_>,
    counters: &[CounterReport],
) -> Result<(), Failure> {
    let (encoding, TableReport { rows, bad_rows, other_keys, listed }) =
        (global.encoding(), report);
    if global.format() == OutputFormat::Json {
        let misfit = |Listed { key, column, expected, value }: &Listed<'_>| {
            let mut fields = Map::new();
            encoding.field(&mut fields, "key", key);
            fields.insert("column".to_owned(), (*column).into());
            fields.insert("expected".to_owned(), expected.as_str().into());
            encoding.field(&mut fields, "value", value);
            Value::from(fields)
        };
        let misfits = Value::from_iter(listed.iter().map(misfit));
        return output::json(
            &json!({"rows": rows, "bad_rows": bad_rows, "other_keys": other_keys, "misfits": misfits, "counters": counters::as_json(counters)}),
        );
    }
    if !listed.is_empty() {
        let row = |Listed { key, column, expected, value }: &Listed<'_>| {
            vec![encoding.show(key), (*column).to_owned(), expected.clone(), encoding.show(value)]
        };
        output::table(&["KEY", "COLUMN", "EXPECTED", "VALUE"], listed.iter().map(row).collect())?;
    }
    counters::print(counters)?;
    output::line(&format!(
        "rows: {rows}; rows that do not fit: {bad_rows}; keys of other shapes with the same prefix: {other_keys}"
    ))
}
