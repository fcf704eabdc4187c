//! The certificates of a local cluster.

use super::cluster::{Cluster, NODE_CERTS};
use crate::args::NewCert;
use crate::command::cert::{create, create_authority};
use crate::failure::Failure;
use isotherm_net::{Peer, Role};
use std::path::{Path, PathBuf};

/// Directories of the authority and of the administrator, below that of the cluster.
const AUTHORITY: &str = "certs/ca";
const ADMIN_CERTS: &str = "certs/admin";
/// The name in the certificate of the administrator.
pub const ADMIN: &str = "root";
/// The certificates are for this machine only, and need not be renewed.
const DAYS: u32 = 3650;

/// The directory with the certificate of the administrator, if the cluster in `dir` has one.
pub fn admin_certs(dir: &Path) -> Option<PathBuf> {
    Some(dir.join(ADMIN_CERTS)).filter(|admin| admin.exists())
}

/// Creates the certificates of a new cluster, and uses those of its administrator for the connections of this command.
/// Returns their directory; `None` for a cluster without certificates.
pub fn prepare(dir: &Path, cluster: &Cluster, is_wanted: bool) -> Result<Option<PathBuf>, Failure> {
    if !cluster.is_secure() {
        return Ok(None);
    }
    let admin = dir.join(ADMIN_CERTS);
    if is_wanted && !dir.join(AUTHORITY).exists() {
        let new = |out: &str| NewCert {
            ca: dir.join(AUTHORITY),
            out: dir.join(out),
            days: DAYS,
            cluster: Some("local".to_owned()),
        };
        create_authority(&dir.join(AUTHORITY))?;
        let hosts = ["localhost", "127.0.0.1"].map(str::to_owned).to_vec();
        let holder = |role, name: &str| Peer { role, name: name.into(), grants: None };
        create(&new(NODE_CERTS), &holder(Role::Node, "local"), hosts)?;
        create(&new(ADMIN_CERTS), &holder(Role::Admin, ADMIN), Vec::new())?;
    }
    isotherm_net::secure(&admin).map_err(Failure::usage)?;
    Ok(Some(admin))
}
