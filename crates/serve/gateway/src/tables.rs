//! Finds the tables that a sender may read.

use crate::authorize::Authorized;
use crate::declarations::may_read_any;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::Searched;
use isotherm_client::{Client, ScanOptions};
use isotherm_pgtypes::Column;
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

    /// The columns of each declared table within `namespace` of which `sender` may read a key.
    pub async fn declared_tables(
        &self,
        namespace: &[u8],
        sender: &Principal,
    ) -> Result<BTreeMap<String, Vec<Column>>, GatewayError> {
        let tables = self.tables_to_describe().await?;
        let visible = tables.within(namespace).filter(|(_, table)| {
            may_read_any(sender, &KeyRange::prefix(&[namespace, &table.key().prefix()].concat()))
        });
        Ok(visible.map(|(name, table)| (name.clone(), declared_columns(&table))).collect())
    }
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
