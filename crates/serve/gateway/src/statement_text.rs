//! The text of a statement, and the memory and the thread for working on it.

use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::pools::wait_for;
use isotherm_client::ErrorKind;
use isotherm_memory::{ByteBudget, BytesHeld, Pool};
use isotherm_pgtypes::Datum;
use isotherm_plan::value::Value;
use isotherm_sql::{Checkpoint, Context, SqlError, Statement};
use isotherm_types::limits::SQL_BYTES_MAX;
use std::sync::Arc;
use std::time::Duration;

/// Memory of every statement, …
const STATEMENT_BYTES: usize = 8 << 10;
/// … and for each byte of its text: first as a syntax tree, and then as a plan.
pub(crate) const TREE_BYTES_PER_CHARACTER: usize = 256;
pub(crate) const PLAN_BYTES_PER_CHARACTER: usize = 32;
/// The text of a short statement.
const SHORT_BYTES: usize = 1 << 10;
/// Where all ranges answer, memory usually becomes free within this time, and a probe would only add work.
const PROBE_AFTER: Duration = Duration::from_millis(20);

/// Lets parsing and planning take turns on the pacer, and ends them when their caller has stopped waiting.
pub const PACER_CHECKPOINT: Checkpoint = Checkpoint(|| {
    isotherm_pacer::checkpoint();
    !isotherm_pacer::is_abandoned()
});

/// What a statement is parsed from, again after it has given way. Keeping its syntax tree would take far more memory.
pub(crate) struct Text {
    pub sql: String,
    pub context: Context,
}

fn text_bytes(sql: &str, per_character: usize) -> usize {
    STATEMENT_BYTES + per_character * sql.len().min(SQL_BYTES_MAX)
}

impl Text {
    pub fn parameter_bytes(&self) -> usize {
        let typed = self.context.postgres.iter().flat_map(|own| own.values.iter().flatten());
        self.context
            .parameters
            .iter()
            .map(Value::heap_bytes)
            .chain(typed.map(Datum::heap_bytes))
            .sum()
    }

    pub fn bytes(&self, per_character: usize) -> usize {
        text_bytes(&self.sql, per_character) + self.parameter_bytes()
    }

    pub async fn parse(
        self: Arc<Self>,
        memory: BytesHeld,
    ) -> Result<(Statement, BytesHeld), GatewayError> {
        off_thread(move || Ok((Statement::parse(&self.sql, self.context.clone())?, memory))).await
    }
}

/// The memory of a statement's syntax tree, and later of its plan.
pub(crate) struct TextMemory {
    held: BytesHeld,
    /// As many bytes again, unless its ranges have answered.
    unproven: Option<BytesHeld>,
}

impl TextMemory {
    pub fn budget(&self) -> &ByteBudget {
        self.held.budget()
    }

    pub fn shrink_to(&mut self, bytes: usize) {
        self.unproven.iter_mut().chain([&mut self.held]).for_each(|own| own.shrink_to(bytes));
    }
}

fn size_class(sql: &str) -> usize {
    usize::from(sql.len() > SHORT_BYTES)
}

impl Gateway {
    /// Waits for the memory of the syntax tree of `sql`, and for `more` bytes beyond that.
    pub async fn tree_memory(&self, sql: &str, more: usize) -> Result<BytesHeld, GatewayError> {
        let pool = &self.pools.statements[size_class(sql)];
        // Otherwise a long statement would wait until a small node runs no other.
        let bytes = (text_bytes(sql, TREE_BYTES_PER_CHARACTER) + more).min(pool.bytes_max() / 2);
        wait_for(Pool::Queries, pool.acquire(bytes)).await
    }

    /// Lets a statement keep the memory of its `tree` while it reads.
    ///
    /// Any statement can turn out to wait for a dead range, so only half of the memory is given on trust. Beyond that, a statement
    /// keeps just its text until `probe` has shown that its ranges answer, and is then parsed again.
    pub(crate) async fn admit_statement(
        &self,
        text: &Arc<Text>,
        (mut statement, tree): (Statement, BytesHeld),
        probe: impl Future<Output = Result<(), GatewayError>>,
    ) -> Result<(Statement, TextMemory), GatewayError> {
        let (trusted, bytes) = (&self.pools.unproven[size_class(&text.sql)], tree.bytes());
        let unproven = trusted.try_take(bytes);
        // A search for tables has ended by now.
        if unproven.is_some() || statement.table_search().is_some() {
            return Ok((statement, TextMemory { held: tree, unproven }));
        }
        drop((statement, tree));
        let probe = async {
            tokio::time::sleep(PROBE_AFTER).await;
            probe.await
        };
        let unproven = tokio::select! {
            biased;
            // With `LIMIT`, it may not need the range that fails.
            unproven = trusted.acquire(bytes) => Some(unproven),
            answered = probe => answered.map(|()| None)?,
        };
        let tree = self.tree_memory(&text.sql, text.parameter_bytes()).await?;
        let (statement, held) = text.clone().parse(tree).await?;
        Ok((statement, TextMemory { held, unproven }))
    }
}

/// Parsing, sorting and formatting take too long for the async threads.
pub(crate) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SqlError> + Send + 'static,
) -> Result<T, GatewayError> {
    let done = isotherm_pacer::run(work)
        .await
        .map_err(|error| GatewayError::new(ErrorKind::Internal, error.to_string()))?;
    done.map_err(|error| GatewayError::Statement(error.into()))
}
