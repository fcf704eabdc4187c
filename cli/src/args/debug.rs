//! `debug`: commands that look into the processes of a cluster.

use crate::numbers::number;
use clap::{Args as ClapArgs, Subcommand};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub enum DebugCommand {
    /// Show what is in the data directory of a process that has ended, without changing it
    Dump(Dump),
}

/// `debug dump`
#[derive(Debug, ClapArgs)]
pub struct Dump {
    /// Data directory of a node or of a member of the meta service
    pub dir: PathBuf,
    /// Also show the last log entries and the first rows of this range, such as r7
    #[arg(long, value_name = "ID")]
    pub range: Option<String>,
    /// Maximum number of replicas, of log entries and of rows, from 1 to 1000
    #[arg(long, default_value_t = 50, value_parser = number(1..=1000_usize))]
    pub limit: usize,
    /// Also show the beginning of values
    #[arg(long)]
    pub values: bool,
}
