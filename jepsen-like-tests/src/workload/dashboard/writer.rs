//! The writes of the clients.

use serde_json::Value;

use super::table::{CUSTOMERS, PASSING_ROWS, ROWS, any_event, key};
use crate::history::Function;
use crate::target::Target;
use crate::transaction::Effect;
use crate::workload::client::{Completion, WorkloadClient};

/// A total stays a second behind its queries. Some rows expire within that second, and some after it.
const TTL_MAX_MS: u64 = 2_500;

pub(super) async fn step<T: Target>(client: &mut WorkloadClient<T>) {
    let place = client.rng.usize(..CUSTOMERS.len());
    let any = key(CUSTOMERS[place], client.rng.u64(..ROWS));
    let passing = key(CUSTOMERS[place], client.rng.u64(..PASSING_ROWS));
    let event = any_event(&mut client.rng);
    match client.rng.u8(..8) {
        0 => {
            let target = client.target.clone();
            let work = async { target.delete(&passing).await.map(|()| Completion::default()) };
            client.perform(Function::Delete, passing.as_str(), Value::Null, work).await;
        }
        1 => {
            let ttl = client.rng.u64(1..TTL_MAX_MS);
            client.execute((passing, Effect::Put(event, Some(ttl)))).await;
        }
        2..=4 => {
            // Mostly in another range, so that one of the rows is written only after the commit.
            let other = key(CUSTOMERS[(place + 2) % CUSTOMERS.len()], client.rng.u64(..ROWS));
            let second = (other, Effect::Put(any_event(&mut client.rng), None));
            client.transact(vec![(any, Effect::Put(event, None)), second]).await;
        }
        _ => {
            client.execute((any, Effect::Put(event, None))).await;
        }
    }
}
