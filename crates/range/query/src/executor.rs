//! The executor, which admits and runs the queries of all callers of a node.

use crate::admission::{QueryAdmission, QueryTicket};
use crate::gather::send_all;
use crate::limits::{ACTIVE_MAX, BUSY_PAUSE, PIECES_BYTES_MAX, PIECES_WAITING_MAX, SEND_EVERY};
use crate::plan_memory::{PlanBudget, PlanMemory};
use crate::reader::Reader;
use crate::{Query, QueryError, ResultSink, RowSource};
use isotherm_memory::ByteBudget;
use isotherm_pacer::Account;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

/// Runs the queries of one node.
pub struct Executor<S> {
    source: Arc<S>,
    admission: QueryAdmission,
    plans: PlanBudget,
    memory: ByteBudget,
    /// Has one permit, for a row that needs more than `memory` has.
    oversized: Arc<Semaphore>,
}

impl<S: RowSource> Executor<S> {
    /// An executor over the rows of `source`, with `memory` for partial results.
    pub fn new(source: Arc<S>, memory: ByteBudget) -> Self {
        Self {
            source,
            admission: QueryAdmission::new(),
            plans: PlanBudget::new(memory.clone()),
            memory,
            oversized: Semaphore::new(1).into(),
        }
    }

    /// How many bytes of one query may wait for its caller, after a sink has taken them.
    pub fn unread_bytes_max(&self) -> usize {
        (self.memory.bytes_max() / ACTIVE_MAX / 4).min(PIECES_BYTES_MAX)
    }

    /// Waits briefly for the memory of a plan, before it is decoded. Fails with [`QueryError::Busy`].
    pub async fn admit_plan(
        &self,
        encoded_bytes: usize,
    ) -> Result<PlanMemory, QueryError<S::Error>> {
        self.plans.admit(encoded_bytes).await
    }

    /// Runs a query until all results are sent or the caller is gone. Fails with [`QueryError::Busy`] if too
    /// many queries wait.
    pub async fn run(&self, mut query: Query, sink: &impl ResultSink<S::Error>) {
        let ticket = Arc::new(self.admission.ticket(query.share.take()));
        tokio::select! {
            () = self.read_and_send(query, ticket.clone(), sink) => return,
            () = keep_alive(sink, &ticket) => return,
            () = ticket.refused() => {}
        }
        // A slow caller must not keep a permit.
        drop(ticket);
        sink.fail(QueryError::Busy { retry_after: BUSY_PAUSE }).await;
    }

    async fn read_and_send(
        &self,
        query: Query,
        ticket: Arc<QueryTicket>,
        sink: &impl ResultSink<S::Error>,
    ) {
        let (pieces, completed) = mpsc::channel(PIECES_WAITING_MAX);
        let aggregate = query.aggregate.clone();
        let reading = Reader::read_all(
            self.source.clone(),
            query,
            ticket,
            pieces,
            self.memory.clone(),
            self.oversized.clone(),
        );
        // When sending ends early, the channel is closed and reading stops at its next piece.
        tokio::join!(reading, send_all(completed, &aggregate, &self.memory, sink));
    }
}

/// Tells the caller that the query is alive, until the caller is gone.
async fn keep_alive<E>(sink: &impl ResultSink<E>, ticket: &QueryTicket) {
    let account = Account::current();
    let is_waiting = || ticket.is_waiting() || account.as_ref().is_some_and(Account::has_jobs);
    loop {
        tokio::select! {
            () = sink.closed() => return,
            () = tokio::time::sleep(SEND_EVERY) => sink.keep_alive(is_waiting()),
        }
    }
}
