//! openraft's tests of a log store with a state machine, for the tests of those who implement one.

use super::adapter::Adapter;
use super::state_machine::ReplicaStateMachine;
use crate::log_store::LogStore;
use crate::types::TypeConfig;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};

struct Builder<F>(F);

impl<F, S, G> StoreBuilder<TypeConfig, LogStore, Adapter, G> for Builder<F>
where
    F: Fn() -> (G, LogStore, S) + Send + Sync,
    S: ReplicaStateMachine,
    G: Send + Sync,
{
    async fn build(&self) -> Result<(G, LogStore, Adapter), StorageError<TypeConfig>> {
        let (guard, log, state_machine) = (self.0)();
        let state_machine = Adapter::new(state_machine, &log);
        Ok((guard, log, state_machine))
    }
}

/// Runs openraft's storage suite. For each of its test cases, `open` creates an empty log and a state machine,
/// and a guard that is dropped after the case. Most failures panic.
///
/// This is generic, so that only the test that calls it compiles the suite.
pub async fn run_storage_suite<S, G>(
    open: impl Fn() -> (G, LogStore, S) + Send + Sync,
) -> Result<(), String>
where
    S: ReplicaStateMachine,
    G: Send + Sync,
{
    Suite::test_all(Builder(open)).await.map_err(|error| error.to_string())
}
