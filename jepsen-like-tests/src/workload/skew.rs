//! Write skew: a transaction reads both numbers of a pair and raises one. Two that raise different numbers write no
//! common key, so only the checks of their reads keep them from committing on the same state.

use super::client::WorkloadClient;
use super::keys::spread;
use crate::target::Target;
use crate::transaction::Change;

/// With fewer, most of the work would be retries after conflicts.
const PAIRS: u64 = 6;

pub(super) async fn step<T: Target>(client: &mut WorkloadClient<T>) {
    let raised = client.rng.u64(..2 * PAIRS);
    let mut changes =
        vec![(spread("skew", raised), Change::Raise), (spread("skew", raised ^ 1), Change::Keep)];
    // The first key names the primary range. Mostly the other range has only a check to prepare.
    if client.rng.u8(..4) == 0 {
        changes.reverse();
    }
    client.update(changes).await;
}
