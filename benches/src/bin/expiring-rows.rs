//! `expiring-rows`: writes rows with given deadlines. Those of `isotherm import --ttl` are spread over the time that
//! the import takes.

use anyhow::Context;
use clap::Parser;
use futures::StreamExt;
use isotherm_client::{Action, BulkPace, Client, ClientOptions, Timestamp};
use std::path::PathBuf;
use std::time::Duration;

const BATCH_ROWS: usize = 4000;
const BATCHES_AT_ONCE: usize = 8;

#[derive(Parser)]
struct Args {
    /// Addresses of the meta service, separated by commas
    meta: String,
    /// Lines of a key, a tab and a whole number
    file: PathBuf,
    /// A row expires at this time plus its number, in milliseconds since 1970
    base_ms: u64,
}

fn put(line: &str, base_ms: u64) -> anyhow::Result<Action> {
    let (key, value) = line.split_once('\t').context("a line has no tab")?;
    let deadline = Timestamp::from_physical_ms(base_ms + value.parse::<u64>()?);
    Ok(Action::put(key.to_owned(), value.to_owned()).expires_at(deadline))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let Args { meta, file, base_ms } = Args::parse();
    let meta = meta.split(',').map(str::to_owned).collect();
    let timeout = Duration::from_secs(60);
    let client = &Client::connect(ClientOptions { meta, timeout, ..ClientOptions::default() })?;
    let pace = &BulkPace::default();
    let text = std::fs::read_to_string(file)?;
    let lines: Vec<&str> = text.lines().collect();
    let batches = lines.chunks(BATCH_ROWS).map(|lines| async move {
        let puts: anyhow::Result<Vec<_>> = lines.iter().map(|line| put(line, base_ms)).collect();
        client.execute_bulk(puts?, pace).await?;
        anyhow::Ok(())
    });
    let mut running = futures::stream::iter(batches).buffer_unordered(BATCHES_AT_ONCE);
    while let Some(written) = running.next().await {
        written?;
    }
    Ok(())
}
