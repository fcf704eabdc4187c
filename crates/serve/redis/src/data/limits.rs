//! Limits of commands, beyond those of transactions.

use super::error::failure;
use isotherm_client::ErrorKind;
use isotherm_gateway::GatewayError;
use std::time::Duration;
use tokio::time::Instant;

/// Time for which a request is retried. Common clients give up after five seconds, and send it again.
pub const TIMEOUT: Duration = Duration::from_secs(4);
/// Time after which a command with many keys starts no further request.
const LONG_TIMEOUT: Duration = Duration::from_secs(30);
/// Most keys of a command, and of a draft that only reads.
pub(super) const KEYS_MAX: usize = 32 * 1024;
/// Most bytes that one command or transaction keeps or returns.
const READ_BYTES_MAX: usize = 16 << 20;
/// Most bytes that it fetches, with the values that it does not keep.
pub(super) const FETCHED_BYTES_MAX: usize = 64 << 20;
/// Approximate memory for one key of a command, without its bytes.
pub(super) const KEY_OVERHEAD_BYTES: usize = 256;

pub(super) fn check_size(size: usize, max: usize, what: &str) -> Result<(), GatewayError> {
    if size <= max {
        return Ok(());
    }
    Err(failure(ErrorKind::TooLarge, format!("the limit is {max} {what}: send smaller requests")))
}

/// Fails if one command or transaction has read too much.
pub fn check_read_bytes(bytes: usize) -> Result<(), GatewayError> {
    check_size(bytes, READ_BYTES_MAX, "bytes read at once")
}

pub(super) fn check_time(started: Instant) -> Result<(), GatewayError> {
    if started.elapsed() < LONG_TIMEOUT {
        return Ok(());
    }
    Err(failure(ErrorKind::Busy, format!("not done after {LONG_TIMEOUT:?}: name fewer keys")))
}
