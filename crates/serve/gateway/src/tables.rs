//! Finds the tables that a sender may read.

use crate::authorize::Authorized;
use crate::declarations::may_read_any;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::Searched;
use isotherm_client::{Client, ScanOptions};
use isotherm_pgtypes::{Column, Constraint, TableRules};
use isotherm_schema::Table;
use isotherm_sql::{TableSearch, declared_columns};
use isotherm_transport::Principal;
use isotherm_types::{KeyRange, Timestamp};
use std::collections::BTreeMap;

const PAGE_BYTES_MAX: u32 = 128 << 10;
/// Memory of a page with its rows, and of the longest list.
const SEARCH_BYTES: usize = 512 << 10;

impl Gateway {
    /// Completes a new search with the rights of `sender`, within the memory of this node.
    pub async fn find_tables(
        &self,
        search: &mut TableSearch,
        at: Timestamp,
        sender: &Principal,
    ) -> Result<(), GatewayError> {
        let _memory = self.try_reserve(SEARCH_BYTES, 0)?;
        find_tables(&self.client, search, at, sender).await
    }

    /// The columns and rules of each declared table within `namespace` of which `sender` may read a key.
    pub async fn declared_tables(
        &self,
        namespace: &[u8],
        sender: &Principal,
    ) -> Result<BTreeMap<String, (Vec<Column>, TableRules)>, GatewayError> {
        let tables = self.tables_to_describe().await?;
        let visible = tables.within(namespace).filter_map(|(name, table)| {
            let keys = KeyRange::prefix(&[namespace, &table.key().prefix()].concat());
            let is_writable = sender.grants().is_none_or(|all| {
                all.iter().any(|own| own.may_write && KeyRange::prefix(&own.prefix).overlaps(&keys))
            });
            // A counter cannot be written, and the columns of its key can be null.
            let rules =
                || tables.get(name).map(|own| rules_of(own, is_writable)).unwrap_or_default();
            let described = || (name.clone(), (declared_columns(&table), rules()));
            may_read_any(sender, &keys).then(described)
        });
        Ok(visible.collect())
    }
}

/// Only `CREATE TABLE` gives a primary key, because other declarations allow several spellings of one value in a key.
fn rules_of(table: &Table, is_writable: bool) -> TableRules {
    let declaration = table.declaration();
    let key = table.primary_key();
    let columns = declaration.columns.iter().enumerate().map(|(at, own)| {
        (if key.contains(&at) { declaration.is_strict } else { own.not_null }, own.default_text())
    });
    let primary_key = declaration.is_strict.then(|| Constraint {
        name: table.primary_key_name(),
        columns: key.to_vec(),
        condition: None,
    });
    let checks = declaration.checks.iter().map(|check| Constraint {
        name: check.name.clone(),
        columns: check.predicate.columns.iter().filter_map(|name| table.position(name)).collect(),
        condition: Some(check.predicate.text.clone()),
    });
    let constraints = primary_key.into_iter().chain(checks).collect();
    TableRules { is_writable, columns: columns.collect(), constraints }
}

/// Completes a new search. Whatever rights `client` has, it reads only keys that `sender` may read, and that is audited as a scan.
pub(crate) async fn find_tables(
    client: &Client,
    search: &mut TableSearch,
    at: Timestamp,
    sender: &Principal,
) -> Result<(), GatewayError> {
    authorize(search, sender)?;
    complete(client, search, at).await
}

fn authorize(search: &mut TableSearch, sender: &Principal) -> Result<(), GatewayError> {
    let asked = search.spans();
    if let Some(grants) = sender.grants() {
        search.restrict(grants.iter().map(|grant| &grant.prefix[..]));
    }
    // Who may read none of the keys is refused, because an empty list would say that there are no tables.
    let spans = Some(search.spans()).filter(|spans| !spans.is_empty()).unwrap_or(asked);
    Authorized::new(Searched(spans), sender).map(drop)
}

async fn complete(
    client: &Client,
    search: &mut TableSearch,
    at: Timestamp,
) -> Result<(), GatewayError> {
    let mut scan = client.scan(ScanOptions {
        at: Some(at),
        keys_only: true,
        page_bytes_max: PAGE_BYTES_MAX,
        ..ScanOptions::default()
    });
    while let Some((span, limit)) = search.next_read() {
        scan.seek(span, limit as u64);
        let mut keys = Vec::new();
        // Asking for a page after the last would end the protection of the timestamp.
        while keys.is_empty()
            && scan.left().is_some()
            && let Some(page) = scan.next_page().await?
        {
            keys.extend(page.rows.into_iter().map(|(key, _)| key));
        }
        search.accept(&keys);
    }
    Ok(())
}
