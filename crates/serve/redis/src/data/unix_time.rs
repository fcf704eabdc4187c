//! Deadlines in Unix time while the timestamps of the cluster are ahead of the clock.
//!
//! Such a time cannot be converted: a client may have taken it from its own clock, or from `TIME`, which is the cluster's.

use crate::host::Host;
use crate::resp::Reply;
use isotherm_types::Expiry;
use isotherm_types::limits::CLOCK_SKEW_MAX;
use isotherm_values::ValueOp;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Refuses a deadline that has passed only for the cluster. It would delete a key that the client wants to keep.
pub(super) fn check_deadline(host: &dyn Host, op: &ValueOp) -> Result<(), Reply> {
    let Some(Expiry::At(at)) = op.expiry() else { return Ok(()) };
    let deadline = Duration::from_millis(at.physical_ms());
    let cluster = Duration::from_millis(host.cluster_time_ms());
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let lead = cluster.saturating_sub(wall);
    if lead <= CLOCK_SKEW_MAX || deadline <= wall || deadline > cluster {
        return Ok(());
    }
    Err(Reply::error(format!(
        "ERR the write was not applied: the key would expire at once, because the time of the cluster is {} s ahead of \
         the clock of this node. Give a time to live instead (EX, EXPIRE), and see `isotherm status`",
        lead.as_secs()
    )))
}
