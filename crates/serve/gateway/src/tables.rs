//! Finds the tables that a sender may read.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::{Access, UsesData};
use isotherm_client::{Client, ScanOptions};
use isotherm_sql::TableSearch;
use isotherm_transport::Principal;
use isotherm_types::{KeyRange, Timestamp};

const PAGE_BYTES_MAX: u32 = 128 << 10;
/// Memory of a page with its rows, and of the longest list.
const SEARCH_BYTES: usize = 512 << 10;

/// The keys of a search.
struct Searched(Vec<KeyRange>);

impl UsesData for Searched {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.0.iter().map(|span| (Access::Read, span.clone())).collect()
    }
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
}

/// Completes a new search. Whatever rights `client` has, it reads only keys that `sender` may read, and that is audited as a scan.
pub(crate) async fn find_tables(
    client: &Client,
    search: &mut TableSearch,
    at: Timestamp,
    sender: &Principal,
) -> Result<(), GatewayError> {
    let asked = search.spans();
    if let Some(grants) = sender.grants() {
        search.restrict(grants.iter().map(|grant| &grant.prefix[..]));
    }
    // Who may read none of the keys is refused, because an empty list would say that there are no tables.
    let spans = Some(search.spans()).filter(|spans| !spans.is_empty()).unwrap_or(asked);
    Authorized::new(Searched(spans), sender)?;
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
