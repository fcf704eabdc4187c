//! Certificates for the clusters of tests (`make test SECURE=1`).
//!
//! `ISOTHERM_TEST_CERTS` names a directory with an authority in `ca` and the certificate of an administrator in `admin`.
//! A process has one identity, so from its first secure cluster on, a test and its commands are that administrator.

use crate::binary::isotherm_binary;
use anyhow::ensure;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

static ADMIN: OnceLock<PathBuf> = OnceLock::new();

/// The directory with the certificates of tests, if clusters are to use them.
pub(crate) fn from_environment() -> Option<PathBuf> {
    std::env::var_os("ISOTHERM_TEST_CERTS").map(PathBuf::from)
}

/// Whether the clusters of tests use certificates.
pub fn are_clusters_secure() -> bool {
    from_environment().is_some()
}

/// Creates the certificate of processes at `addresses` in `out`, and makes this process the administrator.
pub(crate) fn secure<'a>(
    dir: &Path,
    out: &Path,
    addresses: impl Iterator<Item = &'a SocketAddr>,
) -> anyhow::Result<()> {
    let mut create = Command::new(isotherm_binary()?);
    create.args(["cert", "create-node", "--ca"]).arg(dir.join("ca")).arg("--out").arg(out);
    let created = create.args(addresses.map(|address| address.ip().to_string())).output()?;
    ensure!(created.status.success(), "{created:?}");
    isotherm_net::secure(ADMIN.get_or_init(|| dir.join("admin")))?;
    Ok(())
}

/// The command `isotherm`, with the certificate of the administrator if this test has a secure cluster.
///
/// # Panics
/// If the binary was not built.
pub fn isotherm_command() -> Command {
    let mut command = Command::new(isotherm_binary().expect("the binary"));
    command.envs(ADMIN.get().map(|dir| ("ISOTHERM_CERTS", dir)));
    command
}
