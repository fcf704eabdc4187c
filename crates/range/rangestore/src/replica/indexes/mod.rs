//! The indexes of a replica, and reads from them. `store/indexes` decides when they are built and checked.
//!
//! Every replica has them, so that a new leader has them at once. They are not a part of the replicated state: each
//! replica computes them from its own rows.

mod check;
mod work;

pub use work::{IndexWork, WorkEnd};

use super::Replica;
use crate::context::RangeError;
use isotherm_aggregate::{Partial, Query};
use isotherm_index::{Answer, IndexStatus, NoAnswer, RangeIndexes, Sample};
use isotherm_query::{Indexed, Part, ScanReason};
use isotherm_types::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

/// The indexes of the applied state. Locked after that state, and only for moments, because reads wait for them.
pub struct Indexes(Arc<Mutex<RangeIndexes>>);

impl Indexes {
    pub fn new(indexes: Arc<Mutex<RangeIndexes>>) -> Self {
        Self(indexes)
    }
}

impl Replica {
    /// The indexes. Applies and reads wait while they are locked.
    pub(crate) fn indexes(&self) -> MutexGuard<'_, RangeIndexes> {
        self.indexes.0.lock()
    }

    /// What the indexes of the replica have and need.
    pub fn index_status(&self) -> Vec<IndexStatus> {
        self.indexes().status()
    }

    /// Reads the number of all rows of the range.
    async fn read_count(
        self: &Arc<Self>,
        part: &Part,
        at: Timestamp,
        query: &Query,
    ) -> Result<Result<Indexed, ScanReason>, RangeError> {
        let read =
            self.read_swept(part, at, |owned| *owned == part.span, || self.rows.count_at(at));
        let rows = match read.await? {
            Ok(taken) => taken,
            Err(why) => return Ok(Err(why)),
        };
        let total = rows.and_then(|rows| Partial::of_rows(rows, query).ok());
        let indexed = |total| Indexed {
            known: vec![(part.span.clone(), total)],
            rest: Vec::new(),
            why: None,
        };
        Ok(total.map(indexed).ok_or("the rows are being counted"))
    }

    /// Reads a part of the range from an index, as far as it has one for this query.
    pub async fn read_index(
        self: &Arc<Self>,
        part: &Part,
        at: Timestamp,
        query: &Query,
    ) -> Result<Result<Indexed, ScanReason>, RangeError> {
        let requested = self.indexes().request(&part.span, at, query);
        if let Err(why) = requested {
            let is_count = query.counts_all_rows() && self.descriptor().span == part.span;
            return if is_count {
                self.read_count(part, at, query).await
            } else {
                Ok(Err(why.as_str()))
            };
        }
        let read = self.read_swept(
            part,
            at,
            |owned| owned.covers(&part.span),
            || {
                let rows = self.ctx.tuning.verify_indexes.then(|| self.rows.snapshot());
                (self.indexes().read(&part.span, at, query), rows)
            },
        );
        let (answer, rows) = match read.await? {
            Ok(taken) => taken,
            Err(why) => return Ok(Err(why)),
        };
        // After an error, such as too many groups, the rows are read, and give the same error.
        let Answer { known, unknown, why } = match answer.unwrap_or(Err(NoAnswer::TooManyGroups)) {
            Ok(answer) => answer,
            Err(why) => return Ok(Err(why.as_str())),
        };
        if let Some(rows) = rows.transpose().map_err(|error| self.rows_failed(error))? {
            let sample = Sample { query: Arc::new(query.clone()), at, known: known.clone() };
            if !Box::pin(self.verify_index(sample, rows, false)).await? {
                return Ok(Err(NoAnswer::Wrong.as_str()));
            }
        }
        Ok(Ok(Indexed { known, rest: unknown, why: why.map(NoAnswer::as_str) }))
    }
}
