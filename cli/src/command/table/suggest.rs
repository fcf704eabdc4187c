//! `table suggest`: proposes declarations from a sample.

use super::describe;
use crate::args::Global;
use crate::failure::{Failure, NOT_FOUND};
use crate::output::{self, Format};
use crate::text::shell_word;
use isotherm_client::{Client, Entry, ScanOptions};
use isotherm_schema::{Suggestion, suggest};
use isotherm_types::{Key, KeyRange};
use std::collections::BTreeMap;

/// Most rows and bytes from each end of the table.
const ROWS_MAX: u64 = 5000;
const BYTES_MAX: usize = 32 << 20;

async fn sample(client: &Client, prefix: &str) -> Result<BTreeMap<Key, Entry>, Failure> {
    let mut rows = BTreeMap::new();
    for reverse in [false, true] {
        let (span, limit) = (KeyRange::prefix(prefix.as_bytes()), Some(ROWS_MAX));
        let (mut scan, mut bytes) =
            (client.scan(ScanOptions { span, limit, reverse, ..ScanOptions::default() }), 0);
        while bytes < BYTES_MAX
            && let Some(page) = scan.next_entries().await?
        {
            bytes +=
                page.entries.iter().map(|(key, row)| key.len() + row.value.len()).sum::<usize>();
            rows.extend(page.entries);
        }
    }
    Ok(rows)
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

pub async fn run(global: &Global, client: &Client, typed: &str) -> Result<(), Failure> {
    if typed.is_empty() {
        return Err(Failure::usage("name a prefix: `isotherm sql 'SHOW TABLES'` lists them"));
    }
    // As in SQL, a name stands for the prefix with a slash.
    let prefix =
        format!("{typed}{}", if typed.ends_with(char::is_alphanumeric) { "/" } else { "" });
    let rows = sample(client, &prefix).await?;
    let all = suggest(&prefix, rows.iter().map(|(key, row)| (&key[..], &row.value[..], row.kind)));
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
    if global.format() == Format::Json {
        let described = |own: &Suggestion| {
            let mut object = describe(&own.name, &own.table);
            (object["command"], object["sampled_rows"]) = (command(own).into(), own.rows.into());
            object
        };
        return output::json(&all.iter().map(described).collect());
    }
    output::stderr_line(&format!(
        "This comes from {} at the two ends of the prefix. Rename the parts of the key, correct the types, and then run `isotherm table check`.",
        output::count(rows.len(), "row")
    ));
    all.iter().try_for_each(|own| output::line(&command(own)))
}
