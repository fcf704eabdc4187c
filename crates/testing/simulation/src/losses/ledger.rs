//! The acknowledged writes, and which of them a recovery may lose.

use super::timeline::Timeline;
use crate::invariants::has_applied;
use crate::network::HostId;
use crate::operator::wait_for;
use crate::payments::Payments;
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::FutureExt;
use futures::future::try_join;
use isotherm_client::{Client, ScanOptions};
use isotherm_recovery::ranges::Plan;
use isotherm_types::{Key, NodeId, Timestamp};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

/// Number of inserts between two payments. Together they cost about as much as one payment.
const INSERTS_PER_PAYMENT: u32 = 4;

#[derive(Debug, Clone)]
struct Written {
    key: Key,
    /// Number of writes that began before it; also its value.
    number: u64,
    ts: Timestamp,
}

/// Writes each key once.
#[derive(Default)]
pub struct Ledger {
    pub payments: Payments,
    pub timeline: Timeline,
    written: RefCell<Vec<Written>>,
    begun: Cell<u64>,
    highest: Cell<Timestamp>,
}

impl Ledger {
    /// The number of the next write.
    pub fn begun(&self) -> u64 {
        self.begun.get()
    }

    /// The highest timestamp of an acknowledged write.
    pub fn highest(&self) -> Timestamp {
        self.highest.get()
    }

    /// Writes to all ranges until the future is dropped. Fails if timestamps do not rise, or a payment commits twice.
    pub async fn keep_writing(
        &self,
        client: &Client,
        pause: Duration,
        mut rng: Rng,
    ) -> anyhow::Result<()> {
        let paying = self.payments.keep_paying(client, pause * INSERTS_PER_PAYMENT, rng.fork());
        try_join(paying.boxed_local(), self.keep_inserting(client, pause, rng)).await.map(drop)
    }

    async fn keep_inserting(
        &self,
        client: &Client,
        pause: Duration,
        mut rng: Rng,
    ) -> anyhow::Result<()> {
        loop {
            let (number, earlier) = (self.begun(), self.highest());
            self.begun.set(number + 1);
            let key = Key::from(format!("{}-insert-{number}", char::from(rng.u8(b'!'..=b'~'))));
            if let Ok(ts) = client.put(key.clone(), number.to_string()).await {
                ensure!(
                    ts > earlier,
                    "{key:?} was written at {ts} after a write at {earlier} had ended"
                );
                self.highest.set(ts.max(self.highest()));
                self.written.borrow_mut().push(Written { key, number, ts });
            }
            sleep(pause).await;
        }
    }

    /// Forgets the writes that `plan` may lose: they are later than the time that it names, and its survivor has not
    /// applied them. From the number `logged_from` on, every quorum included a survivor, so its log has them.
    pub fn allow_loss(&self, plan: &Plan, logged_from: u64, hosts: &BTreeMap<NodeId, HostId>) {
        for piece in &plan.pieces {
            let complete_until = piece.survivor.map(|survivor| survivor.complete_until);
            self.payments.allow_loss(&piece.span, complete_until);
        }
        self.written.borrow_mut().retain(|write| {
            let Some(piece) = plan.pieces.iter().find(|piece| piece.span.contains(&write.key))
            else {
                return true;
            };
            write.number >= logged_from
                || piece.survivor.is_some_and(|survivor| {
                    write.ts <= survivor.complete_until
                        || has_applied(hosts[&survivor.node], &write.key)
                })
        });
    }

    /// Reads all acknowledged writes. Returns their number.
    pub async fn check(&self, client: &Client) -> anyhow::Result<usize> {
        let written = self.written.borrow().clone();
        ensure!(!written.is_empty(), "no write was acknowledged");
        let scan = async || anyhow::Ok(client.scan(ScanOptions::default()).collect().await?);
        let rows: BTreeMap<_, _> = wait_for("a scan", scan).await?.into_iter().collect();
        for write in &written {
            let row = rows.get(&write.key).with_context(|| format!("{write:?} is lost"))?;
            let value = write.number.to_string();
            ensure!(row.value == value, "{write:?} has become {row:?}");
        }
        Ok(written.len())
    }
}
