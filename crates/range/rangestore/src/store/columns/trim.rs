//! Frees the memory of cached columns that no query reads.

use crate::context::StoreContext;
use crate::metrics as names;
use crate::replica::Replica;
use crate::store::replica_table::ReplicaTable;
use std::sync::Arc;
use std::time::Duration;

const TICK: Duration = Duration::from_secs(1);

/// Drops idle columns while memory is lacking, and idle chunks on followers. Otherwise it drops only abandoned chunks. Runs until the
/// store stops.
pub async fn trim_columns(ctx: Arc<StoreContext>, replicas: Arc<ReplicaTable>) {
    while ctx.stop.run_until_cancelled(tokio::time::sleep(TICK)).await.is_some() {
        let is_short = ctx.columns.tick();
        let mut trimmed = if ctx.columns.used() == 0 { Vec::new() } else { replicas.all() };
        trimmed.retain(|replica| !replica.columns.is_empty());
        if !trimmed.is_empty() {
            let budget = ctx.columns.clone();
            let trim = move |replica: &Arc<Replica>| match (is_short, replica.may_lead()) {
                (true, _) => replica.columns.drop_idle_columns(&budget),
                (false, false) => replica.columns.drop_idle(),
                (false, true) => replica.columns.drop_abandoned(),
            };
            // An error means that the process is ending.
            let _ = isotherm_task::blocking(move || trimmed.iter().for_each(trim)).await;
        }
        metrics::gauge!(names::COLUMN_MEMORY_BYTES).set(ctx.columns.used() as f64);
    }
}
