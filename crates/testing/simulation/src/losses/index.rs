//! An index of all rows, which must outlast the loss.

use crate::operator::wait_for;
use anyhow::ensure;
use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, Client, Index, RangeIndex};
use isotherm_types::KeyRange;

fn total() -> Index {
    Index {
        name: "total".to_owned(),
        span: KeyRange::all(),
        functions: "count,sum".to_owned(),
        value: "try:text".to_owned(),
        group_by: String::new(),
    }
}

/// Creates the index.
pub async fn create(client: &Client) -> anyhow::Result<()> {
    wait_for("`index create`", async || anyhow::Ok(client.admin().create_index(&total()).await?))
        .await
}

/// Checks that the index is used, and has the result of a scan.
pub async fn check(client: &Client) -> anyhow::Result<()> {
    let Index { span, functions, value, .. } = total();
    let query = QueryText { functions, value, ..QueryText::default() };
    let options = AggregateOptions { span, query, at: None, no_index: false };
    let (indexed, scanned) = wait_for("the index", async || {
        let ranges = client.admin().index_ranges(&[total()]).await?.concat();
        let indexed = client.aggregate(options.clone()).await?;
        ensure!(RangeIndex::summary(&ranges) == "ready", "it is not ready: {ranges:?}");
        ensure!(indexed.work.iter().any(|work| work.indexed), "it is not used: {:?}", indexed.work);
        let scan = AggregateOptions { at: Some(indexed.at), no_index: true, ..options.clone() };
        let scanned = client.aggregate(scan).await?;
        anyhow::Ok((indexed.response.groups, scanned.response.groups))
    })
    .await?;
    ensure!(indexed == scanned, "the index has {indexed:?}, and a scan {scanned:?}");
    Ok(())
}
