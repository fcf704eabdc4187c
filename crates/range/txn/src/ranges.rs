//! The trait through which steps reach ranges.

use futures::StreamExt;
use futures::channel::oneshot;
use futures::stream::FuturesUnordered;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::ops::Op;
use isotherm_rangestate::txn::{StepReply, TxnStep};
use isotherm_types::{Key, KeyRange, Mark, Timestamp};
use std::time::Duration;

/// The ranges of a cluster. Errors reach the caller of a transaction, so they must not redirect it.
pub trait Ranges: Send + Sync + 'static {
    /// The span of the range that has `key`. It may be outdated until a step has returned [`StepError::Regroup`].
    fn locate(
        &self,
        key: &Key,
        timeout: Duration,
    ) -> impl Future<Output = Result<KeyRange, WireError>> + Send;

    /// Sends `step` to the range of its keys. Repeats it within `timeout`, as long as that can help. A step that is
    /// [`TxnStep::spanning`] fails soon instead, so that its attempt can free the keys that it holds in other ranges.
    ///
    /// A Resolve waits for the results that it asks for. A Commit with `others` must not: two transactions could each be
    /// queued behind an intent that the other has yet to resolve.
    fn send(&self, step: &TxnStep, timeout: Duration) -> impl Future<Output = Sent> + Send;

    /// Sends each of the independent `steps` as [`Self::send`] does, and passes on its reply as soon as that is there. Steps for one
    /// range can share a place in its queue.
    fn send_all(&self, steps: Vec<Outgoing>) -> impl Future<Output = ()> + Send {
        let sending = FuturesUnordered::new();
        for outgoing in steps {
            sending.push(async move {
                let sent = self.send(&outgoing.step, outgoing.timeout).await;
                outgoing.reply(sent);
            });
        }
        sending.collect::<()>()
    }

    /// A new timestamp of the oracle. It need not be confirmed by a quorum.
    fn timestamp(&self) -> impl Future<Output = Result<Timestamp, WireError>> + Send;

    /// Checks all operations of a transaction against the tables that were declared at the last [`Self::timestamp`], or later.
    /// Returns the mark of its Commit, which is refused under other declarations.
    fn check(&self, _ops: &[Op], mark: Mark) -> Result<Mark, WireError> {
        Ok(mark)
    }
}

/// A step for whose reply a transaction waits.
pub struct Outgoing {
    /// The step.
    pub step: TxnStep,
    /// As for [`Ranges::send`].
    pub timeout: Duration,
    pub(crate) reply: oneshot::Sender<Sent>,
}

impl Outgoing {
    /// Lets its transaction go on.
    pub fn reply(self, sent: Sent) {
        // The task of the transaction may be ending with its runtime.
        let _ = self.reply.send(sent);
    }
}

/// What became of a step.
#[derive(Debug)]
pub struct Sent {
    /// The response to its last copy.
    pub reply: Result<StepReply, StepError>,
    /// Whether the outcome of some copy is unknown: it may have been applied, or may still be.
    pub is_in_doubt: bool,
}

/// Why a step has no reply.
#[derive(Debug)]
pub enum StepError {
    /// Its keys are not in one range any more.
    Regroup,
    /// It was refused for good, or the time is up.
    Failed(WireError),
}

/// The error to report for a reply with which a transaction cannot go on.
pub(crate) fn error_of(reply: Result<StepReply, StepError>) -> WireError {
    match reply {
        Err(StepError::Failed(error)) => error,
        Err(StepError::Regroup) => {
            WireError::new(Code::Unavailable, "the ranges of the transaction keep changing")
        }
        Ok(_) => WireError::new(Code::Internal, "a step has a reply of the wrong kind"),
    }
}

/// The error of a transaction that was not applied, and is worth sending again.
pub(crate) fn busy(why: &str) -> WireError {
    let mut error = WireError::new(Code::Busy, why);
    error.0.retry_after_ms = 20;
    error
}
