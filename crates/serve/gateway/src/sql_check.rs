//! What the checks of a statement read beyond its spans. They look only at keys that the sender may read.

use crate::error::GatewayError;
use isotherm_client::{Client, ScanOptions};
use isotherm_sql::Undeclared;
use isotherm_transport::Principal;
use isotherm_types::{KeyRange, Timestamp};

/// The parts of `span` that `sender` may read. They can overlap.
pub(crate) fn readable(span: &KeyRange, sender: &Principal) -> Vec<KeyRange> {
    let Some(grants) = sender.grants() else { return vec![span.clone()] };
    let parts = grants.iter().filter_map(|own| span.intersect(&KeyRange::prefix(&own.prefix)));
    let parts = Vec::from_iter(parts);
    if parts.contains(span) { vec![span.clone()] } else { parts }
}

/// Fails unless the table has a key. A grant that names it, or a part of it, counts too, so that a new tenant gets zeros.
pub(crate) async fn confirm(
    client: &Client,
    Undeclared { span, error }: Undeclared,
    at: Timestamp,
    sender: &Principal,
) -> Result<(), GatewayError> {
    if sender.grants().unwrap_or_default().iter().any(|own| own.prefix.starts_with(span.start())) {
        return Ok(());
    }
    for span in readable(&span, sender) {
        let (limit, at) = (Some(1), Some(at));
        let options = ScanOptions { span, limit, at, keys_only: true, ..ScanOptions::default() };
        let mut scan = client.scan(options);
        while let Some(page) = scan.next_page().await? {
            if !page.rows.is_empty() {
                return Ok(());
            }
        }
    }
    Err(GatewayError::Statement(error.into()))
}
