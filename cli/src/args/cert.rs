//! `cert`

use crate::numbers::number;
use clap::{Args as ClapArgs, Subcommand};
use std::path::PathBuf;

// `cert`
#[derive(Debug, Subcommand)]
pub enum CertCommand {
    /// Create a certificate authority, whose key signs all certificates of a cluster: keep it off the nodes
    CreateCa {
        /// Directory for ca.crt and ca.key
        dir: PathBuf,
    },
    /// Create a certificate for a node or a member of the meta service
    CreateNode {
        #[command(flatten)]
        new: NewCert,
        /// Host names and IP addresses under which other processes reach it
        #[arg(required = true)]
        hosts: Vec<String>,
    },
    /// Create a certificate for a user or an application
    CreateClient {
        #[command(flatten)]
        new: NewCert,
        /// Name of the holder, for logs
        name: String,
        /// The holder may administer the cluster, and not only read and write data
        #[arg(long, conflicts_with_all = ["read", "write", "read_all", "all"])]
        admin: bool,
        #[command(flatten)]
        rights: CertRights,
    },
    /// Check that the certificates in a directory belong together and are valid now
    Verify {
        /// Directory with ca.crt, tls.crt and tls.key
        dir: PathBuf,
    },
    /// List the certificates in a directory and its subdirectories: first those that cannot be used, then those that
    /// expire first
    List {
        /// Directory, which is searched three levels deep
        dir: PathBuf,
    },
    /// Make every process of the cluster read its certificates again now, instead of within ten seconds
    Reload,
    /// Lock out the clients and administrators with these names in their certificates
    Revoke {
        /// Names of the holders, as in cert list; the certificate of a node cannot be revoked
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Accept all certificates with a revoked name again
    Unrevoke {
        /// Name of the holder
        name: String,
    },
}

// The keys that the holder of a new certificate may use.
#[derive(Debug, ClapArgs)]
pub struct CertRights {
    /// The holder may read keys with this prefix; can be repeated
    #[arg(long, value_name = "PREFIX")]
    pub read: Vec<String>,
    /// The holder may read and write keys with this prefix; can be repeated
    #[arg(long, value_name = "PREFIX")]
    pub write: Vec<String>,
    /// The holder may read all keys
    #[arg(long, conflicts_with = "read")]
    pub read_all: bool,
    /// The holder may read and write all keys
    #[arg(long, conflicts_with_all = ["read", "write", "read_all"])]
    pub all: bool,
}

/// Where a new certificate comes from and goes to.
#[derive(Debug, ClapArgs)]
pub struct NewCert {
    /// Directory of the certificate authority
    #[arg(long, value_name = "DIR")]
    pub ca: PathBuf,
    /// Directory for ca.crt, tls.crt and tls.key
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Number of days for which it is valid, from 1 to 3650
    #[arg(long, default_value_t = 365, value_parser = number(1..=3650_u32))]
    pub days: u32,
    /// Name of the cluster, if several share the authority: certificates with different names refuse each other
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
}
