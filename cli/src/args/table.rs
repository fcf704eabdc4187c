//! `table …`

use crate::numbers::number;
use clap::Subcommand;
use isotherm_schema::{Column, KeyPattern};

#[derive(Debug, Subcommand)]
pub enum TableCommand {
    /// Give SQL a table with fixed columns, of the rows whose keys fit a pattern. It changes no row
    Create {
        /// Name of the table: small letters, digits and '_'
        name: String,
        /// Which keys belong to it, such as 'usage/{customer}/{id}'. Each name in braces is a column
        #[arg(long, value_name = "PATTERN")]
        key: KeyPattern,
        /// A field, or _value, and its type, such as text, bigint, numeric(12,2), boolean, date, timestamptz, uuid or json. Can be repeated
        #[arg(long, value_name = "NAME:TYPE")]
        column: Vec<Column>,
    },
    /// Read all rows with a prefix, and print the commands that declare the tables which they prove
    Suggest {
        /// Prefix of the keys, such as usage/
        prefix: String,
        /// The type of a field whose values leave a choice. Can be repeated
        #[arg(long, value_name = "NAME:TYPE")]
        column: Vec<Column>,
    },
    /// Read all rows of a table, and list those that do not fit its columns, and the wrong groups of its counters
    Check {
        /// Name of the table, or of one counter
        name: String,
        /// List at most this many values, from 1 to 100000. All are counted
        #[arg(long, default_value_t = 100, value_parser = number(1..=100_000_usize))]
        limit: usize,
        /// Correct the groups of the counters, and build a counter that is not built. It changes no row
        #[arg(long)]
        repair: bool,
    },
    /// List the declared tables
    List,
    /// Show the columns of a table
    Show {
        /// Name of the table
        name: String,
    },
    /// Change the columns or the keys of a table. It changes no row
    #[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
    Alter {
        /// Name of the table
        name: String,
        /// Replace the pattern of its keys
        #[arg(long, value_name = "PATTERN", group = "change")]
        key: Option<KeyPattern>,
        /// Add a column, or change its type. Can be repeated
        #[arg(long, value_name = "NAME:TYPE", group = "change")]
        column: Vec<Column>,
        /// Remove a column. Can be repeated
        #[arg(long, value_name = "NAME", group = "change")]
        drop_column: Vec<String>,
    },
    /// Remove the declaration of a table. Its rows stay
    Drop {
        /// Name of the table
        name: String,
    },
}
