//! Checks that no acknowledged write is lost.

use crate::operator::wait_for;
use anyhow::ensure;
use fastrand::Rng;
use isotherm_client::Client;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use std::time::Duration;
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_millis(100);

/// The keys whose write was acknowledged. Each is written once, with itself as the value.
#[derive(Default)]
pub struct Writes(Vec<String>);

impl Writes {
    /// Writes to all ranges until the future is dropped. Some writes come from a new client, as those of a command do:
    /// it does not know yet which cluster `addresses` stand for.
    pub async fn run(&mut self, addresses: &[String], mut rng: Rng) -> anyhow::Result<()> {
        let connect = || ClusterTarget::connect(addresses, Timeouts::Short);
        let lasting = connect()?;
        let mut number = 0_u64;
        loop {
            let target = if number > 0 && rng.u8(..4) == 0 { connect()? } else { lasting.clone() };
            let key = format!("{}-insert-{number}", char::from(rng.u8(b'!'..=b'~')));
            if target.client().put(key.clone(), key.clone()).await.is_ok() {
                self.0.push(key);
            }
            number += 1;
            sleep(PAUSE).await;
        }
    }

    /// Reads all acknowledged writes. Returns their number.
    pub async fn check(&self, client: &Client) -> anyhow::Result<usize> {
        ensure!(!self.0.is_empty(), "no write was acknowledged");
        for key in &self.0 {
            let what = format!("a read of {key:?}");
            let row = wait_for(&what, async || anyhow::Ok(client.get(key.clone()).await?)).await?;
            let is_kept = row.as_ref().is_some_and(|row| row.value == key.as_str());
            ensure!(is_kept, "the acknowledged write of {key:?} is lost: a read responds {row:?}");
        }
        Ok(self.0.len())
    }
}
