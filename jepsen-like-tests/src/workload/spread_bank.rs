//! Transfers between accounts in several ranges. Readers name the accounts, or ask for their total.

use std::time::Instant;

use isotherm_types::KeyRange;
use serde_json::{Map, Value, json};

use super::bank::{ACCOUNTS, BY_MAX};
use super::client::{Completion, WorkloadClient, found};
use super::generations::Generations;
use super::keys::spread;
use crate::history::Function;
use crate::target::Target;

/// The beginning of the keys of all accounts.
pub(super) const PREFIX: &str = "bank/";

#[derive(Debug)]
pub(super) struct SpreadBank {
    branches: Generations,
}

impl Default for SpreadBank {
    fn default() -> Self {
        Self { branches: Generations::new(1) }
    }
}

impl SpreadBank {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        let branch = self.branches.current(0);
        let mut keys = accounts(branch);
        if client.is_reader() {
            if client.rng.bool() {
                read(client, &keys, json!(keys)).await;
            } else {
                total(client).await;
            }
            return;
        }
        client.rng.shuffle(&mut keys);
        let (from, to, by) = (&keys[0], &keys[1], client.rng.i64(1..=BY_MAX));
        let target = client.target.clone();
        let work = async { target.transfer(from, to, by).await.map(|()| Completion::default()) };
        let moves = json!([["incr", from, -by], ["incr", to, by]]);
        client.perform(Function::Txn, PREFIX, moves, work).await;
        if client.is_unknown() {
            self.branches.note_unknown(branch);
        }
    }

    pub(super) async fn finish<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        deadline: Instant,
    ) -> Result<(), String> {
        let keys: Vec<String> = self.branches.all().flat_map(accounts).collect();
        while !(read(client, &keys, Value::Null).await && total(client).await) {
            if Instant::now() >= deadline {
                return Err("the final read of the accounts does not succeed".to_owned());
            }
            client.pause_before_retry().await;
        }
        Ok(())
    }
}

fn accounts(branch: u64) -> Vec<String> {
    (0..ACCOUNTS).map(|n| format!("{PREFIX}{}", spread("account", branch * ACCOUNTS + n))).collect()
}

async fn total<T: Target>(client: &mut WorkloadClient<T>) -> bool {
    let span = KeyRange::prefix(PREFIX.as_bytes());
    if client.rng.bool() {
        client.sql_sum(&span, None).await.is_some()
    } else {
        client.sum(&span, None).await.is_some()
    }
}

/// Records a read of `keys` as a scan. `input` lists them, unless they are all accounts.
async fn read<T: Target>(client: &mut WorkloadClient<T>, keys: &[String], input: Value) -> bool {
    let target = client.target.clone();
    let work = async {
        let values = target.get_all(keys).await?;
        let present = keys.iter().cloned().zip(values).filter(|(_, value)| value.is_some());
        let rows: Map<String, Value> = present.map(|(key, value)| (key, found(value))).collect();
        Ok(Completion::value(rows.into()))
    };
    client.perform(Function::Scan, "", input, work).await.is_some()
}
