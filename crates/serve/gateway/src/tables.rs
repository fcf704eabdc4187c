//! Finds the tables that a sender may read.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::recent::View;
use crate::request::Searched;
use isotherm_client::{Client, ScanOptions};
use isotherm_pgtypes::Column;
use isotherm_sql::{TableSearch, Warning, declared_columns, relation_name};
use isotherm_transport::Principal;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const PAGE_BYTES_MAX: u32 = 128 << 10;
/// Memory of a page with its rows, and of the longest list.
const SEARCH_BYTES: usize = 512 << 10;
/// A list is kept so many times as long as its search took, up to a limit. So a new table appears at once where that is cheap.
const FRESH_FACTOR: u32 = 20;
const FRESH_MAX: Duration = Duration::from_secs(30);

/// The tables in PostgreSQL's catalog.
#[derive(Default)]
pub struct Relations {
    /// The prefix of each name, within the namespace.
    pub prefixes: BTreeMap<String, Key>,
    /// The columns of the declared tables, which have other names.
    pub declared: BTreeMap<String, Vec<Column>>,
    /// Why some may be missing.
    pub warning: Option<Warning>,
}

/// The grants of `sender` within the `listed` prefixes. They are tables too, so that a new tenant gets zeros and no errors.
pub(crate) fn granted_parts(listed: &[Key], sender: &Principal) -> impl Iterator<Item = Key> {
    let granted = sender.grants().unwrap_or_default().iter().map(|grant| &grant.prefix[..]);
    granted
        .filter(|own| listed.iter().any(|table| own.starts_with(table)))
        .map(Key::copy_from_slice)
}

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

    /// The tables of `namespace` that `sender` may read: the declared ones, those that a search finds, and the `listed` prefixes.
    pub async fn relations(
        &self,
        namespace: &[u8],
        listed: &[Key],
        sender: &Principal,
    ) -> Result<Relations, GatewayError> {
        let mut search = TableSearch::new(namespace, b"");
        authorize(&mut search, sender)?;
        let view = View { namespace_bytes: namespace.len(), spans: search.spans(), at: None };
        let list = match self.table_lists.get(&view) {
            Some((fresh, true)) => fresh,
            _ => {
                let (_memory, began) = (self.try_reserve(SEARCH_BYTES, 0)?, Instant::now());
                complete(&self.client, &mut search, self.client.timestamp().await?).await?;
                let bytes =
                    search.tables().map(|(_, prefix)| 2 * size_of::<Key>() + prefix.len()).sum();
                let (list, fresh_for) =
                    (search.into(), (FRESH_FACTOR * began.elapsed()).min(FRESH_MAX));
                self.table_lists.insert(&view, &list, bytes, fresh_for);
                list
            }
        };
        let is_visible =
            |prefix: &&Key| view.spans.iter().any(|span| span.covers(&KeyRange::prefix(prefix)));
        let parts = Vec::from_iter(granted_parts(listed, sender));
        let listed = listed
            .iter()
            .chain(&parts)
            .filter(is_visible)
            .map(|prefix| prefix.slice(namespace.len()..));
        let all = list.tables().map(|(_, prefix)| prefix.clone()).chain(listed);
        let mut prefixes =
            BTreeMap::from_iter(all.filter_map(|prefix| Some((relation_name(&prefix)?, prefix))));
        let (tables, mut declared) = (self.declarations.get(None).await?, BTreeMap::new());
        for (name, table) in tables.within(namespace) {
            let hidden = prefixes.remove(name);
            prefixes.extend(hidden.map(|prefix| (format!("{name}/"), prefix)));
            let keys = KeyRange::prefix(&[namespace, &table.key().prefix()].concat());
            if view.spans.iter().any(|span| span.overlaps(&keys)) {
                declared.insert(name.clone(), declared_columns(&table));
            }
        }
        Ok(Relations { prefixes, declared, warning: list.warning() })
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
