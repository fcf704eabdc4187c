//! The first read of a statement, which runs while a quorum confirms the timestamp (ADR 0073).
//!
//! A front end sends that timestamp before the first rows, so the statement is handed to it only after the confirmation. The read
//! may take much longer, and then goes on as the first step.

use futures::future::BoxFuture;
use isotherm_client::{ClientError, PlanReader, PlanResult, QueryTag, StatementMemory};
use isotherm_sql::Cursor;

/// What a read has borrowed from its statement, and its result.
type Ended = (PlanReader, StatementMemory, Result<Option<PlanResult>, ClientError>);

/// A read that has begun before the first step.
pub(crate) struct ReadAhead(BoxFuture<'static, Ended>);

impl ReadAhead {
    /// The next read of `cursor`, if it needs one. Takes `reader` and `memory`, and leaves stand-ins until [`Self::finish`].
    pub fn begin(
        cursor: &Cursor,
        reader: &mut PlanReader,
        (memory, stand_in): (&mut StatementMemory, StatementMemory),
        tag: QueryTag,
    ) -> Option<Self> {
        let (plan, Some(_)) = cursor.next_read().filter(|_| !cursor.has_rows())? else {
            return None;
        };
        let (plan, spans, copies) = (plan.clone(), cursor.next_spans(), cursor.copies());
        let (mut reader, mut memory) = (reader.take(), std::mem::replace(memory, stand_in));
        Some(Self(Box::pin(async move {
            let read = reader.read(&plan, spans, copies, &mut memory, tag).await;
            (reader, memory, read)
        })))
    }

    /// Reads until `other` has ended.
    pub async fn during<T>(&mut self, mut other: BoxFuture<'static, T>) -> T {
        let ended = tokio::select! {
            biased;
            output = &mut other => return output,
            ended = &mut self.0 => ended,
        };
        self.0 = Box::pin(std::future::ready(ended));
        other.await
    }

    /// Waits for the result of [`PlanReader::read`], and gives back what [`Self::begin`] has taken.
    pub async fn finish(
        self,
        reader: &mut PlanReader,
        memory: &mut StatementMemory,
    ) -> Result<Option<PlanResult>, ClientError> {
        let read;
        (*reader, *memory, read) = self.0.await;
        read
    }
}
