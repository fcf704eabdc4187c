//! While the meta service and its range have a reachable quorum, a key outside of transactions in doubt is read in time.
//!
//! The caller knows the faults of its life, and so the keys for which this must hold.

use anyhow::anyhow;
use isotherm_client::{Client, Row};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// It leaves time for an election, or for the abort of a transaction whose coordinator is dead.
const READ_WITHIN: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(20);
const WATCH_PAUSE: Duration = Duration::from_millis(300);

/// Reads `key`, and fails if that takes too long. `client` needs short timeouts if a node can hang.
pub async fn read(client: &Client, key: &str) -> anyhow::Result<Option<Row>> {
    let mut why = "there is no response".to_owned();
    let attempts = async {
        loop {
            match client.get(key.to_owned()).await {
                Ok(row) => return row,
                Err(error) => why = error.message,
            }
            sleep(RETRY_PAUSE).await;
        }
    };
    let read = timeout(READ_WITHIN, attempts).await;
    read.map_err(|_| anyhow!("{key:?} has a quorum, but is not read within {READ_WITHIN:?}: {why}"))
}

/// Reads `keys` in turn while `work` runs.
pub async fn during<T>(
    client: &Client,
    keys: &[String],
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let failure = async {
        for key in keys.iter().cycle() {
            if let Err(error) = read(client, key).await {
                return error;
            }
            sleep(WATCH_PAUSE).await;
        }
        anyhow!("there are no keys to read")
    };
    tokio::select! {
        biased;
        ended = Box::pin(work) => ended,
        error = Box::pin(failure) => Err(error),
    }
}
