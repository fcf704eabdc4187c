//! Sends the steps of transactions to the leaders of their ranges.

use crate::oracle::Oracle;
use isotherm_client::Client;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::txn::{StepReply, TxnStep};
use isotherm_rangestore::{RangeError, Store, TimestampSource};
use isotherm_txn::{Ranges, Sent, StepError};
use isotherm_types::{Key, KeyRange, Timestamp, fault};
use std::sync::Arc;
use std::time::Duration;

/// The ranges of the cluster, as the coordinator of this node reaches them.
pub struct StepSender {
    pub client: Client,
    pub oracle: Oracle,
    pub store: Arc<Store>,
}

/// The lowest and the highest key of `step`.
fn bounds(step: &TxnStep) -> (&Key, &Key) {
    let first = step.key();
    step.keys().fold((first, first), |(low, high), key| (low.min(key), high.max(key)))
}

impl Ranges for StepSender {
    async fn locate(&self, key: &Key, timeout: Duration) -> Result<KeyRange, WireError> {
        self.client.span_of(key, timeout).await
    }

    async fn send(&self, step: &TxnStep, timeout: Duration) -> Sent {
        let ((lowest, highest), encoded) = (bounds(step), isotherm_codec::encode(step));
        let holds_keys =
            step.spanning().is_some() && !fault!(PrepareAllAtOnce) && !fault!(WaitForRoom);
        let (reply, mut is_in_doubt) =
            self.client.send_step(lowest, highest, encoded.into(), holds_keys, timeout).await;
        let ts = reply.as_ref().ok().and_then(|reply| reply.as_ref()?.1);
        let reply = match reply {
            Ok(Some((reply, _))) => {
                isotherm_codec::decode::<StepReply, _>(&reply).map_err(|error| {
                    is_in_doubt = true;
                    StepError::Failed(WireError::new(Code::Internal, error.to_string()))
                })
            }
            Ok(None) => Err(StepError::Regroup),
            Err(error) => Err(StepError::Failed(error)),
        };
        if matches!(reply, Ok(StepReply::Prepared { .. })) {
            self.store.note_prepare(ts);
        }
        Sent { reply, is_in_doubt }
    }

    async fn timestamp(&self) -> Result<Timestamp, WireError> {
        let ts = self.oracle.timestamp().await;
        ts.map_err(|_| WireError::new(Code::Busy, RangeError::NoTimestamps.to_string()))
    }
}
