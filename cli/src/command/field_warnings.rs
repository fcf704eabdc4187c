//! Warns of fields that no row has, and of comparisons across types.

use crate::args::Global;
use crate::output;
use isotherm_client::aggregate::{AggregateResult, FieldCheck, Query};
use isotherm_client::{AggregateOptions, Client, ScanOptions};

/// Size limits of the sample, which ends with the page that reaches one.
const ROWS_MAX: usize = 10_000;
const BYTES_MAX: usize = 4 << 20;
/// Small, because the first rows nearly always show that a query is right.
const PAGE_BYTES: u32 = 32 << 10;

/// Reads the first rows of the span, unless `result` proves that there is nothing to warn of. An error only ends the
/// sample: the command has succeeded without it.
pub async fn print(
    global: &Global,
    client: &Client,
    options: AggregateOptions,
    result: Option<&AggregateResult>,
) {
    let AggregateOptions { span, query, at, .. } = options;
    let Ok(query) = Query::parse(&query) else { return };
    let mut check = FieldCheck::new(&query, result);
    let mut scan =
        client.scan(ScanOptions { span, at, page_bytes_max: PAGE_BYTES, ..ScanOptions::default() });
    let sample = async {
        let (mut rows, mut bytes) = (0, 0);
        while check.needs_rows()
            && rows < ROWS_MAX
            && bytes < BYTES_MAX
            && let Ok(Some(page)) = scan.next_entries().await
        {
            for (key, row) in page.entries {
                check.add(&key, &row.value, row.kind);
                rows += 1;
                bytes += key.len() + row.value.len();
            }
        }
    };
    let _ = tokio::time::timeout(global.timeout() / 2, sample).await;
    for warning in check.warnings(scan.left().is_none()) {
        output::stderr_line(&format!("warning: {warning}"));
    }
}
