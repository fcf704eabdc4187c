//! The watchers of a life. Their requests change the course of a seed, so they run only with `--watches`.

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use isotherm_client::Client;
use isotherm_jepsen::lives::Summary;
use isotherm_jepsen::watches::Plan;
use std::sync::OnceLock;

static PLAN: OnceLock<Plan> = OnceLock::new();

/// Lets the life of this process have watchers.
pub fn enable(plan: Plan) {
    PLAN.get_or_init(|| plan);
}

/// Adds what the watchers have compared to the events of their life.
pub fn with_counts(mut summary: Summary) -> Summary {
    if let Some(plan) = PLAN.get() {
        summary.events.append(&mut plan.counts.lock());
    }
    summary
}

/// Runs `work`, and the watchers if the life has any.
pub async fn during<T>(
    addresses: Vec<String>,
    work: LocalBoxFuture<'_, anyhow::Result<T>>,
) -> anyhow::Result<T> {
    match PLAN.get() {
        Some(plan) => plan.during(&addresses, work).boxed_local().await,
        None => work.await,
    }
}

/// Runs `work`, and a live total if the life has watchers and a `bank`.
pub async fn with_total<T>(
    bank: Option<&Client>,
    work: LocalBoxFuture<'_, anyhow::Result<T>>,
) -> anyhow::Result<T> {
    match PLAN.get().zip(bank) {
        Some((plan, bank)) => plan.with_total(bank, work).await,
        None => work.await,
    }
}
