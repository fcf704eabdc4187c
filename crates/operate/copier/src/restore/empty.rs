//! Whether a span has rows.

use super::error::RestoreError;
use isotherm_client::{Client, ScanOptions};
use isotherm_types::KeyRange;

pub async fn is_empty(client: &Client, span: &KeyRange) -> Result<bool, RestoreError> {
    let options = ScanOptions {
        span: span.clone(),
        limit: Some(1),
        keys_only: true,
        ..ScanOptions::default()
    };
    let mut scan = client.scan(options);
    while let Some(page) = scan.next_page().await? {
        if !page.rows.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}
