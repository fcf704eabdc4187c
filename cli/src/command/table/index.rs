//! The index of a declared table.

use super::find;
use crate::failure::Failure;
use isotherm_client::aggregate::value_for_keys;
use isotherm_client::{Client, Index};
use isotherm_schema::{Table, nested_path};
use isotherm_types::KeyRange;

/// How an index names the column of this name, which it uses as a `value` or else as a grouping. `None` if there is no such column.
fn source(table: &Table, name: &str, is_value: bool) -> Option<Result<String, Failure>> {
    let (column, _) = table.columns().find(|(column, _)| column.name == name)?;
    let field = column.stored_name();
    Some(match (table.key().position(name), column.is_whole_value(), is_value) {
        _ if column.missing.is_some() => Err(Failure::usage(format!(
            "older rows lack the column {name} and show its default, which an index would miss: use CREATE COUNTER"
        ))),
        (Some(segment), _, false) => Ok(format!("split:/:{}", segment + 1)),
        (Some(_), ..) => Err(Failure::usage(format!(
            "{name} is a part of the key, which an index can only group by"
        ))),
        (None, true, true) => Ok("text".to_owned()),
        (None, true, false) => Err(Failure::usage(format!(
            "an index cannot group by {name}: use a field or a part of the key"
        ))),
        (None, false, _) if nested_path(field.as_bytes()).is_some() => {
            Err(Failure::usage(format!(
                "the column {name} reads a field of that name or a nested one, and an index only one of them: write json:{name} for the nested field, or json:[\"{name}\"]"
            )))
        }
        (None, false, _) => Ok(format!("json:[\"{field}\"]")),
    })
}

/// The `index` for only the rows of the table of this `name`.
pub async fn index_of(client: &Client, name: &str, index: Index) -> Result<Index, Failure> {
    let (table, _) = find(client, name).await?;
    let resolve = |text: String, is_value| {
        let column = text.strip_prefix("try:").unwrap_or(&text);
        match source(&table, column, is_value) {
            Some(source) => Ok(format!("{}{}", &text[..text.len() - column.len()], source?)),
            None if matches!(column, "" | "text") || column.contains(':') => Ok(text.clone()),
            None => Err(Failure::usage(format!(
                "the table {name} has no column {column}: see `isotherm table show {name}`"
            ))),
        }
    };
    let value = value_for_keys(&table.key().to_string(), &resolve(index.value, true)?);
    let (span, group_by) =
        (KeyRange::prefix(&table.key().prefix()), resolve(index.group_by, false)?);
    Ok(Index { span, value, group_by, ..index })
}
