//! Splits, steps of a merge, raises and checksums: one entry each.

use super::proposal::Response;
use super::{Applied, Proposer, check_origins};
use crate::context::RangeError;
use isotherm_rangestate::command::{Body, RangeReply, Split};
use isotherm_types::{ClusterVersion, KeyRange, RangeDescriptor};

impl Proposer {
    /// Proposes a split and waits until it is applied here. Nothing else is proposed meanwhile: it would be
    /// for a version that is about to end.
    pub(super) async fn propose_split(
        &mut self,
        split: Split,
    ) -> Result<Vec<RangeDescriptor>, RangeError> {
        let descriptor = self.replica.descriptor();
        if split.epoch != descriptor.epoch {
            return Err(self.replica.epoch_mismatch());
        }
        // A child consults this range's results too.
        check_origins(self.replica.origins().await + 1)?;
        let leaving = KeyRange::new(split.keys[0].clone(), descriptor.span.end().clone());
        let leaving = leaving.map_err(|e| RangeError::Invalid(e.to_string()))?;
        let ctx = self.replica.ctx.clone();
        // Flushes everything before the split, so that a crash right after it replays little.
        isotherm_task::blocking(move || ctx.data_flushes.flush())
            .await
            .map_err(|e| RangeError::Internal(e.to_string()))?
            .map_err(|e| RangeError::Internal(e.to_string()))?;
        let version = split.epoch.version;
        let context = self.prepare(std::iter::empty(), None, true).await?;
        self.replica.gate.close(context.leadership.term, leaving);
        let applied = match self.propose(context, version, Body::Split(split)).await {
            Ok(applied) => applied.await,
            Err(error) => Err(error),
        };
        let descriptors = match applied {
            Ok((_, RangeReply::Split(descriptors))) => Ok(descriptors),
            other => Err(error_of(other)),
        };
        // If the outcome is unknown, the gate stays closed. It concerns this leadership only, and the next
        // leader serves nothing before all entries of this one are applied or discarded.
        if !matches!(descriptors, Err(RangeError::Indeterminate)) {
            self.replica.gate.open();
        }
        descriptors
    }

    /// Proposes a step of a merge and waits for it, as for a split: later entries are for the version that it
    /// creates.
    pub(super) async fn propose_merge(
        &mut self,
        body: Body,
    ) -> Result<(RangeDescriptor, bool), RangeError> {
        match self.propose_and_wait(body).await {
            Ok((_, RangeReply::Merge { descriptor, absorbed })) => Ok((descriptor, absorbed)),
            other => Err(error_of(other)),
        }
    }

    /// Proposes a higher version of the range's rules. The epoch does not change, so other proposals go on
    /// meanwhile.
    pub(super) async fn propose_raise(
        &mut self,
        to: ClusterVersion,
        response: Response<ClusterVersion>,
    ) {
        let current = self.replica.version();
        if current >= to {
            let _ = response.send(Ok(current));
            return;
        }
        let version = self.replica.descriptor().epoch.version;
        let proposed = match self.prepare(std::iter::empty(), None, true).await {
            Ok(context) => self.propose(context, version, Body::Raise(to)).await,
            Err(error) => Err(error),
        };
        let applied = match proposed {
            Ok(applied) => applied,
            Err(error) => {
                let _ = response.send(Err(error));
                return;
            }
        };
        self.replica.ctx.tasks.spawn(async move {
            let _ = response.send(match applied.await {
                Ok((_, RangeReply::Raised(version))) => Ok(version),
                other => Err(error_of(other)),
            });
        });
    }

    /// Raises a range that is too old for writes, so that the first ones of a new cluster need no retry. After a
    /// failure, [`Self::propose_writes`] refuses them.
    pub(super) async fn raise_for_writes(&mut self) {
        let to = self.replica.ctx.cluster_version();
        if to >= ClusterVersion::OLDEST && !self.replica.is_frozen() {
            let _ = self.propose_and_wait(Body::Raise(to)).await;
        }
    }

    /// Orders a checksum and waits until its entry is applied here. Returns the index of the entry.
    pub(super) async fn propose_checksum(&mut self) -> Result<u64, RangeError> {
        match self.propose_and_wait(checksum_order(self.replica.version())).await {
            Ok((index, RangeReply::ChecksumOrdered)) => Ok(index),
            other => Err(error_of(other)),
        }
    }

    async fn propose_and_wait(&mut self, body: Body) -> Applied {
        let version = self.replica.descriptor().epoch.version;
        let context = self.prepare(std::iter::empty(), None, true).await?;
        self.propose(context, version, body).await?.await
    }
}

/// The error of an entry without the expected reply.
fn error_of(applied: Applied) -> RangeError {
    applied.err().unwrap_or(RangeError::Indeterminate)
}

/// The entry that orders a checksum of a range at `version`.
fn checksum_order(version: ClusterVersion) -> Body {
    if version >= ClusterVersion::REHEARSAL { Body::Rehearsal } else { Body::Checksum }
}
