//! `sql` and `query`.

use crate::text::At;
use clap::{Args as ClapArgs, Subcommand};
use isotherm_client::QueryId;

#[derive(Debug, ClapArgs)]
pub struct Sql {
    /// A query, or statements that write or declare tables. Without it, statements that end with ; are read from a prompt or from stdin
    pub query: Option<String>,
    /// Value of $1; repeat it for $2 and so on. It converts where a number, a boolean or a time is needed
    #[arg(long = "param", value_name = "TEXT", allow_hyphen_values = true)]
    pub parameters: Vec<String>,
    /// Read as of a past time: a timestamp, an age such as -30s, or an RFC 3339 time
    #[arg(long, allow_hyphen_values = true)]
    pub at: Option<At>,
    /// Read all stored rows, and use neither indexes nor cached columns
    #[arg(long)]
    pub no_index: bool,
    /// Let a statement change any number of rows, in parts that commit one by one
    #[arg(long, conflicts_with_all = ["at", "watch"])]
    pub in_parts: bool,
    /// Print the result again whenever it changes, until Ctrl-C; on a terminal in place
    #[arg(long, requires = "query", conflicts_with = "at")]
    pub watch: bool,
    #[command(flatten)]
    pub formulas: super::Formulas,
}

#[derive(Debug, Subcommand)]
pub enum QueryCommand {
    /// List the running queries, the oldest first. Only administrators see those of other users
    List,
    /// End a query on all nodes; its caller gets an error
    Cancel {
        /// An id that `query list` shows
        id: QueryId,
    },
}
