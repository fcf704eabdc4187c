//! Transfers never change the live total of a bank.

use super::plan::Plan;
use super::watcher::is_passing;
use anyhow::{bail, ensure};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, Client, ErrorKind};
use isotherm_types::KeyRange;
use std::time::Duration;
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_millis(300);

impl Plan {
    /// Runs `work`. Meanwhile the sum of all numbers in the `bank` must stay the same, once there are rows.
    pub async fn with_total<T>(
        &self,
        bank: &Client,
        work: LocalBoxFuture<'_, anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        tokio::select! {
            biased;
            ended = work => ended,
            Err(error) = follow(self, bank).boxed_local() => Err(error),
        }
    }
}

/// Ends only with an error.
async fn follow(plan: &Plan, client: &Client) -> anyhow::Result<()> {
    let (functions, value) = ("sum".to_owned(), "try:text".to_owned());
    let query = QueryText { functions, value, ..QueryText::default() };
    let options = AggregateOptions { span: KeyRange::all(), query, at: None, no_index: false };
    let (mut live, mut opening) = (client.watch_aggregate(options), None);
    loop {
        match live.next().await {
            Ok(total) if total.response.rows == 0 && opening.is_none() => {}
            Ok(total) => {
                let groups = total.response.groups.into_iter();
                let sum: Vec<_> = groups.flat_map(|group| group.figures).collect();
                let first = opening.get_or_insert_with(|| sum.clone());
                ensure!(
                    sum == *first,
                    "a live total was {first:?}, and is {sum:?} at {}",
                    total.at
                );
                plan.count("watch: total", 1);
            }
            // A step of a clock can age the timestamp of a total that has just begun.
            Err(error) if is_passing(&error) || error.kind == ErrorKind::SnapshotTooOld => {}
            Err(error) => bail!("a live total fails with {:?}: {error}", error.kind),
        }
        sleep(PAUSE).await;
    }
}
