//! Which errors mean that this machine cannot run a test.

use crate::fake_clock::ClockError;
use crate::network_command::NetworkError;
use crate::power_loss_disk::DiskError;

/// Why this machine cannot run the test, if `error` says that. Other errors are failures.
pub fn unsupported(error: &anyhow::Error) -> Option<String> {
    let disk = error.downcast_ref::<DiskError>();
    let disk = disk.filter(|e| matches!(e, DiskError::Unsupported { .. }));
    let network = error.downcast_ref::<NetworkError>().map(ToString::to_string);
    let clock = error.downcast_ref::<ClockError>();
    let clock = clock.filter(|e| matches!(e, ClockError::Unsupported(_))).map(ToString::to_string);
    disk.map(ToString::to_string).or(network).or(clock)
}
