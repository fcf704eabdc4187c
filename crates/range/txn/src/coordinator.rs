//! Admits transactions, and runs those that came together in one task.

use crate::attempt::TxnDeadlines;
use crate::metrics as names;
use crate::ranges::{Ranges, busy};
use crate::resolver::{self, Abandoned};
use crate::run::Run;
use crate::shared::Shared;
use crate::step_buffer::StepBuffer;
use crate::steps::Steps;
use crate::transaction::{Finished, Transaction};
use futures::FutureExt;
use futures::stream::FuturesUnordered;
use isotherm_memory::{ByteBudget, BytesHeld, Pool};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_types::{FaultSet, Key};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Approximate memory of a transaction and of each operation, without keys and values.
const TRANSACTION_BYTES: usize = 6 << 10;
const OP_BYTES: usize = 1 << 10;
/// A transaction that needs more memory than this may take the overdraft.
const LARGE_BYTES: usize = 1 << 20;

/// The coordinator of the transactions of one node.
pub struct Coordinator<R> {
    shared: Arc<Shared<R>>,
    memory: ByteBudget,
    /// The half of `memory` that transactions with a failing range may take. They keep it for seconds.
    failing_memory: ByteBudget,
    overdraft: ByteBudget,
}

impl<R: Ranges> Coordinator<R> {
    /// Transactions in progress get `bytes_max` of memory. One large transaction at a time runs beyond that.
    pub fn new(ranges: R, bytes_max: usize) -> Self {
        let memory = Pool::Transactions.budget(bytes_max);
        let failing_memory = memory.share(bytes_max / 2);
        let overdraft = memory.overdraft();
        Self { shared: Arc::new(Shared::new(ranges)), memory, failing_memory, overdraft }
    }

    /// The fault switches of this coordinator.
    pub fn faults(&self) -> &FaultSet {
        &self.shared.faults
    }

    /// Begins independent `transactions`, which have `timeout`, and returns the outcome of each. After an error other than
    /// `Indeterminate` this call has written nothing of that transaction.
    ///
    /// The work runs in a task, so that a slow caller holds no keys. If the future of an outcome is dropped, the current attempt
    /// is finished and cleaned up, and no other one begins.
    pub fn begin(
        &self,
        transactions: Vec<Transaction>,
        timeout: Duration,
    ) -> Vec<impl Future<Output = Result<Finished, WireError>> + Send + use<R>> {
        let (buffer, began) = (Arc::<StepBuffer>::default(), Instant::now());
        let (runs, mut outcomes) =
            (FuturesUnordered::new(), Vec::with_capacity(transactions.len()));
        for transaction in transactions {
            let (caller, response) = oneshot::channel();
            outcomes.push(response.map(|response| response.unwrap_or_else(|_| Err(ended()))));
            let held = match self.admit(&transaction) {
                Ok(held) => held,
                Err(error) => {
                    let _ = caller.send(Err(error));
                    continue;
                }
            };
            let steps =
                Steps::of_transaction(self.shared.clone(), buffer.clone(), transaction.ops.len());
            let run =
                Run { steps, transaction, began, deadlines: TxnDeadlines::new(began, timeout) };
            runs.push(async move {
                run.execute(caller).await;
                drop(held);
            });
        }
        let shared = self.shared.clone();
        tokio::spawn(async move { buffer.run(&shared.ranges, runs).await });
        outcomes
    }

    /// As [`Self::begin`], for one transaction.
    pub async fn transact(
        &self,
        transaction: Transaction,
        timeout: Duration,
    ) -> Result<Finished, WireError> {
        let Some(outcome) = self.begin(vec![transaction], timeout).pop() else {
            return Err(ended());
        };
        outcome.await
    }

    /// Counts a transaction that needed no coordinator, and has got `response` after this `time`.
    pub fn count(&self, response: &Result<Finished, WireError>, time: Duration) {
        self.shared.count(response, time);
    }

    /// Whether the range of `key` did not answer the last Prepare from this node.
    pub fn is_failing(&self, key: &Key) -> bool {
        self.shared.failing.contains(key)
    }

    /// Takes memory for `transaction`.
    fn admit(&self, transaction: &Transaction) -> Result<BytesHeld, WireError> {
        if transaction.ops.is_empty() {
            return Err(WireError::new(Code::Invalid, "a transaction has no operations"));
        }
        // Keys and values exist once more in the encoded steps.
        let bytes: usize = transaction.ops.iter().map(|op| OP_BYTES + 2 * op.size_bytes()).sum();
        self.take_memory(transaction, TRANSACTION_BYTES + bytes).ok_or_else(|| {
            metrics::counter!(names::TRANSACTIONS, "outcome" => "overloaded").increment(1);
            busy("this node coordinates too many transactions: try again later")
        })
    }

    fn take_memory(&self, transaction: &Transaction, bytes: usize) -> Option<BytesHeld> {
        if transaction.ops.iter().any(|op| self.is_failing(op.key())) {
            return self.failing_memory.try_take(bytes);
        }
        let overdraw = || if bytes > LARGE_BYTES { self.overdraft.try_take(bytes) } else { None };
        if bytes > self.memory.bytes_max() {
            // As the sole holder of the memory it would keep all others out.
            return overdraw().or_else(|| self.memory.try_take(bytes));
        }
        self.memory.try_take(bytes).or_else(overdraw)
    }

    /// Finishes what `find` returns, and deletes the records of finished transactions. Calls `find` five times a second,
    /// and never returns.
    pub async fn run_resolver(&self, find: impl FnMut() -> Abandoned + Send) {
        resolver::run(&Steps::of_resolver(self.shared.clone()), find).await;
    }
}

fn ended() -> WireError {
    let why = "the coordinator of the transaction ended: its outcome is unknown";
    WireError::new(Code::Indeterminate, why)
}
