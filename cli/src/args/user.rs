//! `user`, `grant`, `revoke` and `token`

use crate::numbers::number;
use clap::{Args as ClapArgs, Subcommand, ValueEnum};
use std::path::PathBuf;

// `user`
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user without rights: see grant and token create
    Create { name: String },
    /// List the users and their rights
    List,
    /// Drop a user and revoke all of its tokens
    Drop { name: String },
}

/// What a user may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Right {
    /// Read keys
    Read,
    /// Read and write keys
    Write,
    /// Administer the cluster, and read and write all keys
    Admin,
}

// `grant` and `revoke`
#[derive(Debug, ClapArgs)]
pub struct ChangeRight {
    /// Name of the user
    pub user: String,
    #[arg(hide_possible_values = true)]
    pub right: Right,
    /// For the keys with this prefix
    #[arg(long)]
    pub prefix: Option<String>,
    /// For all keys
    #[arg(long, conflicts_with = "prefix")]
    pub all: bool,
}

// `token`
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Create a token for a user, and print it: it is not stored, and cannot be shown again
    Create {
        user: String,
        /// Number of days for which it is valid, from 1 to 3650
        #[arg(long, default_value_t = 90, value_parser = number(1..=3650_u32))]
        days: u32,
        /// Write it into this directory instead, with the certificate of the authority: for --certs
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
    },
    /// List the tokens of all users
    List,
    /// Revoke a token
    Revoke {
        /// Id of the token, as in token list
        id: String,
    },
}
