//! `table create`, `alter` and `drop`.

use super::{declared, find, setting_of};
use crate::failure::{CONDITION, Failure};
use crate::output;
use crate::text::Encoding;
use isotherm_client::{Client, ScanOptions};
use isotherm_schema::{Column, KeyPattern, Table};
use isotherm_types::KeyRange;

pub async fn create(client: &Client, name: &str, table: Table) -> Result<(), Failure> {
    Table::check_name(name).map_err(Failure::usage)?;
    match declared(client).await?.get(name) {
        Some(known) if *known == table => wait_for_nodes(client).await,
        Some(_) => Err(Failure::new(
            CONDITION,
            format!("there is another table {name}: use `isotherm table alter`, or another name"),
        )),
        None => {
            check_hides_nothing(client, name, &table.key().prefix()).await?;
            replace(client, name, "", &table.to_string()).await
        }
    }
}

pub async fn alter(
    client: &Client,
    name: &str,
    key: Option<KeyPattern>,
    changed: Vec<Column>,
    dropped: &[String],
) -> Result<(), Failure> {
    let (old, text) = find(client, name).await?;
    if !old.is_plain() {
        return Err(Failure::usage(format!(
            "SQL has declared the table {name}, or given it more than types: use `isotherm sql 'ALTER TABLE {name} …'`"
        )));
    }
    if let Some(unknown) = dropped.iter().find(|own| old.fields().all(|one| one.name != **own)) {
        let why = "to remove a part of the key, change --key";
        return Err(Failure::usage(format!("the table {name} has no field {unknown:?}; {why}")));
    }
    let new_key = key.clone().unwrap_or_else(|| old.key().clone());
    // The type of a part that is gone must not become that of a field.
    let stays = |own: &&Column| {
        !dropped.contains(&own.name)
            && (old.fields().any(|field| field == *own)
                || new_key.parts().any(|(part, _)| part == own.name))
    };
    let mut columns = Vec::from_iter(old.named_columns().filter(stays).cloned());
    for column in changed {
        match columns.iter_mut().find(|own| own.name == column.name) {
            Some(known) => *known = column,
            None => columns.push(column),
        }
    }
    let table = Table::new(new_key, columns).map_err(Failure::usage)?;
    if let Some(key) = &key {
        check_hides_nothing(client, name, &key.prefix()).await?;
    }
    replace(client, name, &text, &table.to_string()).await
}

pub async fn drop(client: &Client, name: &str) -> Result<(), Failure> {
    replace(client, name, &find(client, name).await?.1, "").await
}

/// Refuses a name by which statements read other keys today.
pub async fn check_hides_nothing(
    client: &Client,
    name: &str,
    prefix: &[u8],
) -> Result<(), Failure> {
    let named = KeyRange::prefix(format!("{name}/").as_bytes());
    let own = KeyRange::prefix(prefix);
    for reverse in [false, true] {
        let (span, limit) = (named.clone(), Some(1));
        let options =
            ScanOptions { span, limit, reverse, keys_only: true, ..ScanOptions::default() };
        let mut scan = client.scan(options);
        while let Some(page) = scan.next_page().await? {
            if let Some((other, _)) = page.rows.iter().find(|(key, _)| !own.contains(key)) {
                let other = Encoding::Text.show(other);
                let why = format!(
                    "the table would hide keys such as {other} from `FROM {name}`: use another name"
                );
                return Err(Failure::new(CONDITION, why));
            }
        }
    }
    Ok(())
}

async fn replace(client: &Client, name: &str, old: &str, new: &str) -> Result<(), Failure> {
    client.admin().replace_setting(&setting_of(name), new, old).await?;
    wait_for_nodes(client).await
}

/// Waits until the nodes know the change, so that the next statement finds it at whichever node it arrives.
pub async fn wait_for_nodes(client: &Client) -> Result<(), Failure> {
    let late = match declared(client).await {
        Ok(tables) => client.admin().nodes_without_tables(tables.digest()).await.ok(),
        Err(_) => None,
    };
    if late.is_none_or(|nodes| !nodes.is_empty()) {
        output::stderr_line(
            "warning: the change is stored, but not all nodes have confirmed it: statements may not see it yet",
        );
    }
    Ok(())
}
