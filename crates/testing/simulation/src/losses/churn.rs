//! Writes, splits, merges and moves follow each other closely, so that a loss hits some of them.

use super::ledger::Ledger;
use fastrand::Rng;
use futures::FutureExt;
use isotherm_client::Client;
use isotherm_jepsen::nemesis::changes::{merge_one, move_one};
use isotherm_types::KeyRange;
use std::time::Duration;
use tokio::time::sleep;

const WRITE_PAUSE: Duration = Duration::from_millis(20);
/// About how long a merge takes.
const CANCEL_WITHIN: Duration = Duration::from_millis(40);
/// More ranges would only take longer to rebuild.
const RANGES_MAX: usize = 6;

/// Returns at a random moment, while requests and operations are under way.
pub async fn for_a_while(client: &Client, ledger: &Ledger, rng: &mut Rng) -> anyhow::Result<()> {
    let (duration, keys) = (Duration::from_millis(rng.u64(200..=2_500)), rng.fork());
    tokio::select! {
        biased;
        () = sleep(duration) => Ok(()),
        ended = ledger.keep_writing(client, WRITE_PAUSE, keys).boxed_local() => ended,
        () = keep_changing(client, rng).boxed_local() => Ok(()),
    }
}

/// A random key at which to split.
pub fn any_key(rng: &mut Rng) -> String {
    (0..3).map(|_| char::from(rng.u8(b'!'..=b'~'))).collect()
}

async fn keep_changing(client: &Client, rng: &mut Rng) {
    loop {
        // Many are refused, because their range is being changed already.
        if let Ok(what) = change(client, rng).await {
            tracing::info!(%what, "change");
        }
        sleep(Duration::from_millis(rng.u64(1..=150))).await;
    }
}

async fn change(client: &Client, rng: &mut Rng) -> anyhow::Result<String> {
    let count = client.admin().ranges(&KeyRange::all()).await?.len();
    match rng.u8(..3) {
        0 => Ok(format!("move of {}", move_one(client, rng).await?)),
        1 if count < RANGES_MAX => {
            let key = any_key(rng);
            client.admin().split(key.clone()).await?;
            Ok(format!("split at {key:?}"))
        }
        _ => Ok(format!("merge {}", merge_one(client, rng, CANCEL_WITHIN).await?)),
    }
}
