//! Transactions that this node coordinates, and the memory limit for the steps that it receives.
//!
//! Steps have a memory budget of their own, because requests that wait for them can fill the common one.

use super::convert::{step_request, transact_result, wire_error};
use crate::metrics as names;
use crate::step_sender::StepSender;
use futures::FutureExt;
use isotherm_gateway::BUSY_PAUSE;
use isotherm_memory::{ByteBudget, MemoryPlan, Pool};
use isotherm_net::{AuditKind, Role};
use isotherm_proto::internal::{RangeRequest, WriteBatch, range_request, range_response};
use isotherm_proto::{Retry, WireError};
use isotherm_rangestore::{
    HeldRequests, Op, OpResult, RangeError, Store, Unfinished, WriteOutcome, WriteRequest,
};
use isotherm_transport::Principal;
use isotherm_txn::{Abandoned, Coordinator, Finished, Transaction};
use isotherm_types::{Key, RangeId};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The coordinator of a node, and its memory for the steps that it receives.
pub struct Transactions {
    coordinator: Coordinator<StepSender>,
    pub(super) step_memory: ByteBudget,
}

impl Transactions {
    /// Also starts the resolver for the ranges that `store` leads, which runs until `stop`.
    pub fn start(
        sender: StepSender,
        store: Arc<Store>,
        memory: &MemoryPlan,
        stop: CancellationToken,
    ) -> Arc<Self> {
        // Transactions wait for steps, so the coordinator and the steps each get half of the pool.
        let bytes_max = memory.bytes(Pool::Transactions) / 2;
        let coordinator = Coordinator::new(sender, bytes_max);
        let transactions =
            Arc::new(Self { coordinator, step_memory: Pool::Transactions.budget(bytes_max) });
        let find = move || {
            let Unfinished { undecided, committed, aborted } = store.unfinished_transactions();
            Abandoned { undecided, committed, aborted }
        };
        let own = transactions.clone();
        isotherm_task::spawn(isotherm_task::until(
            "resolver of transactions",
            stop.clone(),
            async move { stop.run_until_cancelled(own.coordinator.run_resolver(find)).await },
        ));
        transactions
    }

    /// Begins to coordinate `transactions`, if this node leads their `primary` range. Returns the response to each.
    pub(super) async fn begin(
        &self,
        store: &Store,
        primary: (RangeId, u64),
        transactions: Vec<Transaction>,
        timeout: Duration,
    ) -> Result<Vec<impl Future<Output = range_response::Body> + Send + use<>>, RangeError> {
        let bytes = transactions.iter().flat_map(|one| &one.ops).map(Op::size_bytes).sum();
        let held = HeldRequests { count: transactions.len(), bytes, are_writes: true };
        let timeout = store.hold(primary.0, held, timeout).await;
        // One over several ranges has the stricter check.
        let spanning = transactions.iter().find(|one| !store.is_single_range(primary, &one.ops));
        let ops = spanning.map_or(&[][..], |one| &one.ops[..]);
        let timeout = store.check_coordinator(primary, ops, timeout).await?;
        let outcomes = self.coordinator.begin(transactions, timeout);
        Ok(outcomes.into_iter().map(|outcome| outcome.map(body)).collect::<Vec<_>>())
    }

    /// Whether `transaction` can be written as its [`Transaction::lone_commit`]. A failing range needs the coordinator,
    /// because only the coordinator notes that the range answers again.
    pub(super) fn needs_no_coordinator(
        &self,
        store: &Store,
        primary: (RangeId, u64),
        transaction: &Transaction,
    ) -> bool {
        store.is_single_range(primary, &transaction.ops)
            && !self.is_failing(transaction.ops[0].key())
    }

    /// The response to `transaction`, whose lone Commit has had this `outcome` after this `time`. `None`: it is committed, and needs a
    /// coordinator for its results.
    pub(super) fn respond(
        &self,
        transaction: &Transaction,
        outcome: Result<WriteOutcome, RangeError>,
        time: Duration,
    ) -> Option<range_response::Body> {
        let finished = match outcome.map(|mut outcome| outcome.results.pop()) {
            Ok(Some(OpResult::Txn(reply))) => transaction.finished_by(*reply)?,
            Ok(_) => Err(wire_error(RangeError::Indeterminate)),
            Err(error) => Err(wire_error(error)),
        };
        // A redirected transaction is counted where it ends.
        if !finished.as_ref().is_err_and(|error| error.retry() == Retry::Reroute) {
            self.coordinator.count(&finished, time);
        }
        Some(body(finished))
    }

    /// See [`Coordinator::is_failing`].
    pub(super) fn is_failing(&self, key: &Key) -> bool {
        self.coordinator.is_failing(key)
    }

    /// Decodes a step into a write, or refuses it as busy. Its message takes `message_bytes`. Half of the memory is kept
    /// for steps that free keys.
    pub(super) fn admit(
        &self,
        step: &[u8],
        message_bytes: usize,
    ) -> Result<WriteRequest, RangeError> {
        let write = step_request(step)?;
        let takes_keys = write.as_step().is_some_and(|step| !step.ops().is_empty());
        let memory = &self.step_memory;
        if takes_keys && memory.used().saturating_sub(message_bytes) > memory.bytes_max() / 2 {
            metrics::counter!(names::REQUESTS_REFUSED, "reason" => "memory").increment(1);
            return Err(RangeError::Busy { retry_after: BUSY_PAUSE });
        }
        Ok(write)
    }
}

fn body(finished: Result<Finished, WireError>) -> range_response::Body {
    match finished {
        Ok(finished) => range_response::Body::Transact(transact_result(finished)),
        Err(error) => range_response::Body::Error(error.into()),
    }
}

pub(super) fn is_step(request: &RangeRequest) -> bool {
    matches!(request.body, Some(range_request::Body::Step(_) | range_request::Body::StepPart(_)))
}

/// Whether `sender` has the rights of a node. Without certificates, every sender has them.
pub(super) fn is_node(sender: &Principal) -> bool {
    sender.peer().is_none_or(|peer| peer.role == Role::Node)
}

fn is_admin(sender: &Principal) -> bool {
    sender.peer().is_none_or(|peer| peer.role != Role::Client && peer.grants.is_none())
}

/// Whether a write of `request` says that it needs less than the usual check against the declared tables.
fn is_marked(request: &RangeRequest) -> bool {
    let has_mark = |batch: &WriteBatch| batch.mark.is_some();
    match &request.body {
        Some(range_request::Body::Write(batch)) => has_mark(batch),
        Some(range_request::Body::NumberedWrite(numbered)) => numbered.batch.iter().any(has_mark),
        Some(range_request::Body::Transact(transact)) => transact.batch.iter().any(has_mark),
        Some(range_request::Body::TransactPart(part)) => {
            part.transactions.iter().flat_map(|one| &one.batch).any(has_mark)
        }
        _ => false,
    }
}

/// Refuses what only nodes may send. A step can name any commit timestamp, a reservation holds up the writes of others, and a
/// forwarded script names the rights of its sender.
pub(super) fn check_sender(request: &RangeRequest, sender: &Principal) -> Result<(), RangeError> {
    let why = match request.body {
        _ if is_node(sender) => return Ok(()),
        _ if is_step(request) => "only nodes may send the steps of a transaction",
        Some(range_request::Body::Reserve(_)) => "only nodes may reserve a key",
        Some(range_request::Body::Scripts(_)) => "only nodes may forward scripts",
        _ if !is_admin(sender) && is_marked(request) => {
            "only nodes and administrators may restore rows, or write those of a counter"
        }
        _ => return Ok(()),
    };
    metrics::counter!(names::REQUESTS_REFUSED, "reason" => "rights").increment(1);
    sender.audit(AuditKind::Refusal, &[("why", why)]);
    Err(RangeError::Condition(why.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_net::Peer;

    #[test]
    fn only_nodes_may_send_steps() {
        use range_request::Body::{Reserve, Scripts, Step, StepPart};
        for body in [
            Step("step".into()),
            StepPart(Default::default()),
            Reserve(Default::default()),
            Scripts("scripts".into()),
        ] {
            let request = RangeRequest { body: Some(body), ..RangeRequest::default() };
            let may = [Role::Client, Role::Admin, Role::Node].map(|role| {
                let peer = Peer { role, name: "sender".into(), grants: None };
                check_sender(&request, &Principal::new(peer, ([127, 0, 0, 1], 1).into())).is_ok()
            });
            assert_eq!(may, [false, false, true], "{request:?}");
        }
    }
}
