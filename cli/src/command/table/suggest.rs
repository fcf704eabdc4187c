//! `table suggest`: proposes the declarations that all rows with a prefix prove.

use super::describe;
use crate::args::Global;
use crate::command::limit_step;
use crate::failure::{Failure, NOT_FOUND, UNEXPECTED};
use crate::output::{self, OutputFormat};
use crate::text::shell_word;
use isotherm_client::{Client, ScanOptions};
use isotherm_schema::{Column, ColumnType, Suggester, Suggestion};
use isotherm_types::KeyRange;
use std::time::Instant;

fn column_flag(name: &str, kind: Option<ColumnType>) -> String {
    format!("--column={}", shell_word(&format!("{name}:{}", kind.map_or("TYPE", ColumnType::name))))
}

fn command(Suggestion { name, table, .. }: &Suggestion) -> String {
    // With a space, a value that begins with a hyphen would pass for a flag.
    let flag = |flag: &str, value: String| {
        let is_plain = value.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | ':'));
        let word = if is_plain { value.clone() } else { shell_word(&value) };
        format!(" --{flag}{}{word}", if value.starts_with('-') { '=' } else { ' ' })
    };
    let columns =
        String::from_iter(table.named_columns().map(|own| flag("column", own.to_string())));
    format!("isotherm table create {name}{}{columns}", flag("key", table.key().to_string()))
}

pub async fn run(
    global: &Global,
    client: &Client,
    typed: &str,
    named: Vec<Column>,
) -> Result<(), Failure> {
    if typed.is_empty() {
        return Err(Failure::usage("name a prefix: `isotherm sql 'SHOW TABLES'` lists them"));
    }
    // As in SQL, a name stands for the prefix with a slash.
    let prefix =
        format!("{typed}{}", if typed.ends_with(char::is_alphanumeric) { "/" } else { "" });
    let (span, started) = (KeyRange::prefix(prefix.as_bytes()), Instant::now());
    let mut scan = client.scan(ScanOptions { span, ..ScanOptions::default() });
    let (mut suggester, mut rows) = (Suggester::new(&prefix, named), 0);
    loop {
        limit_step(global, client, started);
        let Some(page) = scan.next_entries().await? else { break };
        rows += page.entries.len();
        page.entries.iter().for_each(|(key, row)| suggester.add(key, &row.value, row.kind));
    }
    let all = suggester.finish(column_flag).map_err(|why| Failure::new(UNEXPECTED, why))?;
    if all.is_empty() {
        let why = format!(
            "no key that begins with {prefix:?} fits a pattern: `isotherm sql 'SHOW TABLES'` lists the prefixes"
        );
        return Err(Failure::new(NOT_FOUND, why));
    }
    for Suggestion { name, .. } in all.iter().filter(|own| own.lacks_fields) {
        output::stderr_line(&format!(
            "warning: {name} leaves out fields, because there are too many, or their names clash"
        ));
    }
    if global.format() == OutputFormat::Json {
        let described = |own: &Suggestion| {
            let mut object = describe(&own.name, &own.table);
            (object["command"], object["sampled_rows"]) = (command(own).into(), own.rows.into());
            object
        };
        return output::json(&all.iter().map(described).collect());
    }
    output::stderr_line(&format!(
        "This comes from all keys with the prefix, {}. Rename the parts of the key as you like.",
        output::count(rows, "row")
    ));
    all.iter().try_for_each(|own| output::line(&command(own)))
}
