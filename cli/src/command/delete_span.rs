//! `delete --prefix` and `delete --all`: shows the keys of a span, and removes them.

use super::client;
use super::data::confirm;
use super::edge_keys::{Edge, edge_keys, quoted};
use super::import::bar;
use super::signals::stop_signal;
use crate::args::{Delete, Global};
use crate::failure::{Failure, UNEXPECTED};
use crate::output::{self, OutputFormat};
use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, Client};
use isotherm_copier::bulk::{self, DeleteError, DeleteOutcome};
use isotherm_types::{Key, KeyRange};
use serde_json::{Map, json};

/// Keys that are shown at each edge of the span.
const SHOWN: u64 = 3;
/// The bytes that end a name within a key, by the conventions of tables and of Redis.
const SEPARATORS: [u8; 2] = [b'/', b':'];

pub async fn run(global: &Global, args: &Delete) -> Result<(), Failure> {
    let prefix = global.encoding().parse(args.prefix.as_deref().unwrap_or_default())?;
    if prefix.is_empty() && !args.all {
        let why = "an empty prefix matches every key; to remove all keys, use --all";
        return Err(Failure::usage(why));
    }
    let (client, span) = (client(global)?, KeyRange::prefix(&prefix));
    let is_shown = args.dry_run || !args.yes;
    // A script that has confirmed reads nothing, unless its prefix can take neighbours: `undo` still brings those back.
    let keys = if is_shown || ends_within_name(&prefix) {
        outer_keys(&client, &span).await?
    } else {
        vec![]
    };
    let neighbour = keys.iter().find_map(|key| neighbour(&prefix, key));
    if let Some(neighbour) = neighbour {
        let (prefix, neighbour) = (quoted(global, &prefix), quoted(global, neighbour));
        output::stderr_line(&format!(
            "note: {prefix} ends within a name, so it also takes {neighbour}. A prefix that ends with the separator takes \
             only one name."
        ));
    }
    if is_shown {
        let count = if keys.is_empty() { 0 } else { count(&client, &span).await? };
        if args.dry_run {
            note_if_nothing(global, &prefix, count);
            return print_dry_run(global, count, &keys, neighbour);
        } else if count == 0 {
            return report(global, &prefix, DeleteOutcome { removed: 0, failure: None });
        }
        listed(global, count, &keys).iter().for_each(|line| output::stderr_line(line));
        let keys = output::count(count as usize, "key");
        let what = match args.all {
            true => format!("remove the {keys} of the whole cluster"),
            false => format!("remove {keys} with the prefix {}", quoted(global, &prefix)),
        };
        confirm(&what, false)?;
    }
    let (stop, bar) = (stop_signal()?, bar(None, "keys removed"));
    let outcome =
        bulk::delete_span(&client, span, &stop, |removed| bar.set_position(removed)).await;
    bar.finish_and_clear();
    report(global, &prefix, outcome)
}

/// The first and the last keys of `span`, ascending.
async fn outer_keys(client: &Client, span: &KeyRange) -> Result<Vec<Key>, Failure> {
    let (mut keys, last) = tokio::try_join!(
        edge_keys(client, span, Edge::First, SHOWN),
        edge_keys(client, span, Edge::Last, SHOWN)
    )?;
    keys.extend(last);
    keys.sort_unstable();
    keys.dedup();
    Ok(keys)
}

async fn count(client: &Client, span: &KeyRange) -> Result<u64, Failure> {
    let query = QueryText { functions: "count".to_owned(), ..QueryText::default() };
    let options = AggregateOptions { span: span.clone(), query, ..AggregateOptions::default() };
    Ok(Box::pin(client.aggregate(options)).await?.response.rows)
}

fn ends_within_name(prefix: &[u8]) -> bool {
    prefix.last().is_some_and(|last| !SEPARATORS.contains(last))
}

/// The beginning of `key` up to the end of the name within which `prefix` ends, if that name is longer than in the prefix.
///
/// The keys of the name itself are adjacent, so any neighbour is among the first or the last keys of the prefix.
fn neighbour<'a>(prefix: &[u8], key: &'a [u8]) -> Option<&'a [u8]> {
    let has_names = key.iter().any(|byte| SEPARATORS.contains(byte));
    let rest = key.strip_prefix(prefix).filter(|_| has_names && ends_within_name(prefix))?;
    match rest.iter().position(|byte| SEPARATORS.contains(byte)) {
        Some(0) => None,
        Some(end) => Some(&key[..=prefix.len() + end]),
        None => (!rest.is_empty()).then_some(key),
    }
}

/// One line for each of the outer `keys` of a span with `count` keys, and one for those between them.
fn listed(global: &Global, count: u64, keys: &[Key]) -> Vec<String> {
    let mut lines: Vec<_> = keys.iter().map(|key| format!("  {}", quoted(global, key))).collect();
    if count > keys.len() as u64 {
        lines.insert(keys.len() / 2, format!("  … {} more", count - keys.len() as u64));
    }
    lines
}

fn note_if_nothing(global: &Global, prefix: &[u8], count: u64) {
    if count == 0 && !prefix.is_empty() {
        output::stderr_line(&format!(
            "note: no key begins with {}. Type a prefix as `isotherm scan --keys-only` shows it, with the same letter case \
             and escapes such as %2F.",
            quoted(global, prefix)
        ));
    }
}

fn print_dry_run(
    global: &Global,
    count: u64,
    keys: &[Key],
    neighbour: Option<&[u8]>,
) -> Result<(), Failure> {
    if global.plain() == OutputFormat::Table {
        output::line(&format!("{} to remove", output::count(count as usize, "key")))?;
        listed(global, count, keys).iter().try_for_each(|line| output::line(line))?;
        return output::line("Nothing was removed.");
    }
    let mut object = Map::from_iter([("keys".to_owned(), count.into())]);
    let (first, last) = (keys.first().map(|key| &key[..]), keys.last().map(|key| &key[..]));
    for (name, key) in [("first", first), ("last", last), ("neighbour", neighbour)] {
        if let Some(key) = key {
            global.encoding().field(&mut object, name, key);
        }
    }
    output::json(&object.into())
}

fn report(global: &Global, prefix: &[u8], outcome: DeleteOutcome) -> Result<(), Failure> {
    let DeleteOutcome { removed, failure } = outcome;
    match global.plain() {
        OutputFormat::Json => output::json(&json!({"deleted": removed, "all": failure.is_none()}))?,
        OutputFormat::Table => output::line(&format!("{removed} keys removed"))?,
    }
    if let Some(failure) = failure {
        return Err(failure.into());
    }
    note_if_nothing(global, prefix, removed);
    Ok(())
}

impl From<DeleteError> for Failure {
    fn from(error: DeleteError) -> Self {
        match error {
            DeleteError::Interrupted => Self::new(UNEXPECTED, error),
            DeleteError::Client(error) => error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbour_is_a_longer_name_than_that_of_the_prefix() {
        for (prefix, key, found) in [
            ("org/acme", "org/acme-labs/1", Some("org/acme-labs/")),
            ("org/acme", "org/acme2", Some("org/acme2")),
            ("cart:7", "cart:71:items", Some("cart:71:")),
            ("org/acme", "org/acme/1", None),
            ("org/acme", "org/acme", None),
            ("org/acme/", "org/acme/labs/1", None),
            ("tmp", "tmp17", None),
            ("", "org/acme/1", None),
        ] {
            let expected = found.map(str::as_bytes);
            assert_eq!(neighbour(prefix.as_bytes(), key.as_bytes()), expected, "{prefix} {key}");
        }
    }
}
