//! Commands that change the network of this machine.

use std::process::Command;
use thiserror::Error;

/// Why a [`CutNetwork`] could not be created or changed.
///
/// [`CutNetwork`]: crate::CutNetwork
#[derive(Debug, Error)]
pub enum NetworkError {
    /// A command failed, usually because the user is not root or a program is missing.
    #[error(
        "cannot set up a network for this test (needs root, ip, nft, iptables and nsenter): {0}"
    )]
    Unsupported(String),
}

/// Runs a command and returns its standard output.
pub(crate) fn run(line: &str) -> Result<String, NetworkError> {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or_default());
    let output = command.args(words).output();
    let output = output.map_err(|e| NetworkError::Unsupported(format!("{line}: {e}")))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(NetworkError::Unsupported(format!("{line}: {stderr}")))
}
