//! Reads the first rows of a prefix, from which a statement in the native dialect learns the names of its fields.

use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::statement_text::off_thread;
use isotherm_client::ScanOptions;
use isotherm_sql::Sample;
use isotherm_types::{KeyRange, Timestamp};

/// The sample of `spans`. The first `namespace_bytes` of each key are no part of `_key`.
pub(crate) async fn read_sample(
    gateway: &Gateway,
    spans: Vec<KeyRange>,
    at: Timestamp,
    namespace_bytes: usize,
) -> Result<Sample, GatewayError> {
    let (limit, at) = (Some(Sample::ROWS_MAX), Some(at));
    let mut sample = Sample::default();
    for span in spans {
        let mut scan =
            gateway.client.scan(ScanOptions { span, limit, at, ..ScanOptions::default() });
        while !sample.is_full()
            && let Some(page) = scan.next_entries().await?
        {
            let bytes = page.entries.iter().map(|(key, row)| key.len() + row.value.len());
            let _memory = gateway.try_reserve(bytes.sum(), 0)?;
            let add = move || {
                for (key, row) in &page.entries {
                    sample.add(&key[namespace_bytes..], &row.value, row.kind);
                }
                Ok(sample)
            };
            sample = off_thread(add).await?;
        }
    }
    Ok(sample)
}
