//! The flags of `isotherm recover`.

use super::recover_meta::RecoverMeta;
use clap::Subcommand;
use std::path::PathBuf;

// The commands that recover from the loss of quorums.
#[derive(Debug, Subcommand)]
pub enum RecoverCommand {
    /// Continue a meta service without a quorum, from a surviving member or from the nodes
    Meta(RecoverMeta),
    /// Write a plan that continues the ranges without a quorum; changes nothing in the cluster
    Plan {
        /// File to write
        #[arg(default_value = "recovery-plan.json")]
        file: PathBuf,
    },
    /// Execute a plan, or the rest of it, and exclude its lost nodes for ever
    Apply {
        /// File that `recover plan` wrote
        file: PathBuf,
        /// Let the spans without any copy continue as empty ones
        #[arg(long)]
        allow_empty: bool,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Remove the possible loss of a completed recovery from the status
    Acknowledge,
}
