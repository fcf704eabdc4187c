//! Writes that the declared tables refuse, or that meet a change of them (ADR 0078).
//!
//! They leave their entry, so that its other writes do not wait. A refusal is final only by the newest declarations, and only if
//! the range has no result of an earlier attempt.

use super::proposal::Sent;
use crate::context::{Progress, RangeError};
use crate::metrics as names;
use crate::replica::Replica;
use isotherm_rangestate::command::{WriteOutcome, WriteRequest};
use isotherm_rangestate::state::Earlier;
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::{Fault, Mark, Timestamp};
use std::sync::Arc;
use tokio::time::timeout_at;

/// Checks `request` once more, and then refuses it or queues it again.
pub fn reconsider(
    replica: &Arc<Replica>,
    mut request: WriteRequest,
    sent: Sent,
) -> Progress<WriteOutcome> {
    let replica = replica.clone();
    Progress::Waiting(Box::pin(async move {
        let judged = timeout_at(sent.deadline.into(), replica.judge(&mut request, sent.version));
        judged.await.map_err(|_| RangeError::unconfirmed_read())??;
        let requests = vec![request];
        // The space of its first admission was returned when it left its entry.
        let _disk_space = replica.admit_to_disk(&requests).await?;
        let results = replica.write(sent.version, requests, sent.deadline, None).await;
        results?.pop().ok_or(RangeError::Indeterminate)?.finish().await
    }))
}

impl Replica {
    /// Succeeds if `request` may be proposed: by the newest declarations, or as a repetition that only gets its result.
    async fn judge(
        self: &Arc<Self>,
        request: &mut WriteRequest,
        version: u64,
    ) -> Result<(), RangeError> {
        // The sender may know newer declarations than this node.
        self.ctx.oracle.timestamp().await?;
        let Err(refusal) = self.ctx.oracle.enforcement().check(request) else { return Ok(()) };
        // A coordinator asks for earlier outcomes itself, and the other steps have no identity.
        let has_identity = request
            .as_step()
            .is_none_or(|step| matches!(step, TxnStep::Commit { others, .. } if others.is_empty()));
        if has_identity && !self.ctx.faults.is_on(Fault::RefuseRepeatedWrites) {
            match self.earlier_result(request, version).await? {
                Earlier::Never => {}
                Earlier::Forgotten => return Err(RangeError::Expired),
                Earlier::InPart => return Err(RangeError::Indeterminate),
                Earlier::At(ts) => {
                    // If the range forgets the result meanwhile, the request is then too old to be evaluated.
                    let id = request.identity_mut();
                    id.issued_at = id.issued_at.min(Timestamp(ts.get().saturating_sub(1)));
                    request.mark = Mark::Repeated;
                    return Ok(());
                }
            }
        }
        metrics::counter!(names::WRITES_REFUSED, "reason" => "table").increment(1);
        Err(refusal)
    }

    /// What the range has of `request`, after all entries that any leader has proposed so far.
    async fn earlier_result(
        self: &Arc<Self>,
        request: &WriteRequest,
        version: u64,
    ) -> Result<Earlier, RangeError> {
        self.pending.wait_for_all_pending(self.pending.next_batch(), Timestamp::MAX).await;
        self.ensure_leadership().await?;
        let earlier = self.state.lock().await.earlier_result(request);
        // After a split or a merge, another range may have applied it.
        if self.descriptor().epoch.version != version {
            return Err(self.epoch_mismatch());
        }
        if self.is_frozen() {
            return Err(Self::frozen_error());
        }
        Ok(earlier)
    }
}
