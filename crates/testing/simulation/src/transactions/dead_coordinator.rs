//! The node of a coordinator dies between two steps, and stays dead. Its keys must be free soon.

use crate::disk::Crash;
use crate::journal::{self, StepWatcher};
use crate::leaders::Leaders;
use crate::operator::wait_for;
use crate::world::{Control, Event};
use anyhow::{Context, ensure};
use fastrand::Rng;
use isotherm_client::{Action, Client};
use isotherm_rangestate::txn::TxnStep;
use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Longest time from the death until writes of all keys are acknowledged. It includes the election at the primary range.
const FREE_WITHIN: Duration = Duration::from_secs(3);
/// No workload uses these keys.
const PRIMARY: &str = "!dead coordinator";
const OTHER: &str = "~dead coordinator";

/// Needs a healthy cluster whose steps are not delayed.
pub async fn check(client: &Client, control: &Control, rng: &mut Rng) -> anyhow::Result<()> {
    let leaders = Leaders::new(client.clone());
    let host = wait_for("two ranges with leaders", async || {
        if leaders.of_key(PRIMARY).await?.location.descriptor.span.contains(OTHER.as_bytes()) {
            client.admin().split(OTHER).await?;
        }
        client.delete(PRIMARY).await?;
        client.delete(OTHER).await?;
        anyhow::Ok(leaders.of_key(PRIMARY).await?.leader)
    })
    .await?;
    let died = Rc::new(Cell::new(None::<Instant>));
    let (death, control, after_commit) = (died.clone(), control.clone(), rng.bool());
    let watcher: StepWatcher = Box::new(move |step: &TxnStep| {
        let is_last = match step {
            TxnStep::Prepare { attempt, .. } => attempt.primary == PRIMARY && !after_commit,
            TxnStep::Commit { attempt, .. } => attempt.primary == PRIMARY,
            _ => false,
        };
        if is_last && death.get().is_none() {
            death.set(Some(Instant::now()));
            control.send(Event::Kill(host, Crash::Process));
        }
    });
    journal::with(|journal| journal.watcher = Some(watcher));
    let is_dead = async {
        while died.get().is_none() {
            sleep(Duration::from_millis(1)).await;
        }
    };
    // The client leaves as well: its repetition would help to free the keys.
    tokio::select! {
        biased;
        () = is_dead => {}
        _ = client.transact(vec![Action::add(PRIMARY, 1), Action::add(OTHER, 1)]) => {}
    }
    let died = died.get().context("the transaction has ended without its steps")?;
    // An add is a guard, so its intent blocks a delete. The replay checks what the deletes have found.
    client.delete(OTHER).await?;
    client.delete(PRIMARY).await?;
    let took = died.elapsed();
    ensure!(took <= FREE_WITHIN, "its keys were free only after {took:?}");
    journal::with(|journal| journal.count("dead coordinator"));
    Ok(())
}
