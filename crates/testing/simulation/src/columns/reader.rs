//! Totals that no index answers.

use super::coverage::note_reader;
use super::panels::keep_refreshing;
use crate::operator::wait_for;
use anyhow::ensure;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, Client};
use isotherm_types::KeyRange;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::sleep;

/// The longest pause between two totals doubles from the first of these to the second. So a short life has chunks before
/// its faults, and a long one costs little.
const PAUSE_MAX_MS: [u64; 2] = [200, 3_000];
const NUMBER: &str = "i64";
/// A field of the hashes of the mixed workload. Its first total has the chunks rebuilt.
const FIELD: &str = "field:0";

fn total(value: &str, span: KeyRange) -> AggregateOptions {
    let (functions, value) = ("count,sum".to_owned(), format!("try:{value}"));
    let query = QueryText { functions, value, ..QueryText::default() };
    AggregateOptions { span, query, at: None, no_index: false }
}

/// Runs `work`, and now and then a total of all rows if there is a `reader`.
pub async fn during<T>(reader: Option<&Client>, work: LocalBoxFuture<'_, T>) -> T {
    let Some(reader) = reader else { return work.await };
    note_reader();
    tokio::select! {
        biased;
        output = work => output,
        never = keep_reading(reader).boxed_local() => match never {},
        never = keep_refreshing(reader).boxed_local() => match never {},
    }
}

async fn keep_reading(client: &Client) -> Infallible {
    let ([mut pause_ms, longest_ms], mut last) = (PAUSE_MAX_MS, None);
    loop {
        sleep(Duration::from_millis(fastrand::u64(pause_ms / 4..=pause_ms))).await;
        pause_ms = longest_ms.min(pause_ms * 2);
        let value = if fastrand::u8(..8) == 0 { FIELD } else { NUMBER };
        // Patches and chunks can be newer than an earlier timestamp.
        let at = last.filter(|_| fastrand::u8(..4) == 0);
        let options = AggregateOptions { at, ..total(value, KeyRange::all()) };
        // Many fail under faults.
        last = client.aggregate(options).await.ok().map(|total| total.at);
    }
}

/// Checks that a total of `span` that may use columns has the result of a scan.
pub async fn compare(client: &Client, span: KeyRange) -> anyhow::Result<()> {
    let options = total(NUMBER, span);
    let (quick, scanned) = wait_for("a total", async || {
        let quick = client.aggregate(options.clone()).await?;
        let scan = AggregateOptions { at: Some(quick.at), no_index: true, ..options.clone() };
        anyhow::Ok((quick.response.groups, client.aggregate(scan).await?.response.groups))
    })
    .boxed_local()
    .await?;
    ensure!(quick == scanned, "the columns have {quick:?}, and a scan {scanned:?}");
    Ok(())
}
