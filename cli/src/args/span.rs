//! Commands on a span of keys.

use crate::numbers::number;
use crate::text::At;
use clap::Args as ClapArgs;

#[derive(Debug, ClapArgs)]
pub struct Delete {
    #[arg(required_unless_present_any = ["prefix", "all"], conflicts_with_all = ["prefix", "all"])]
    pub key: Option<String>,
    /// Remove all keys with this prefix
    #[arg(long)]
    pub prefix: Option<String>,
    /// Remove every key of the cluster
    #[arg(long, conflicts_with = "prefix")]
    pub all: bool,
    /// With --prefix or --all: count the keys, show the first and the last, and remove nothing
    #[arg(long, conflicts_with = "key")]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
}

// A span of keys: those with a prefix, those between two bounds, or all.
#[derive(Debug, Clone, ClapArgs)]
pub struct Span {
    /// Only keys with this prefix
    #[arg(long, conflicts_with_all = ["from", "to"])]
    pub prefix: Option<String>,
    /// First key of the span
    #[arg(long)]
    pub from: Option<String>,
    /// End of the span; this key is not part of it
    #[arg(long)]
    pub to: Option<String>,
}

#[derive(Debug, ClapArgs)]
pub struct Scan {
    #[command(flatten)]
    pub span: Span,
    /// Maximum number of rows
    #[arg(long)]
    pub limit: Option<u64>,
    /// In descending order of keys
    #[arg(long)]
    pub reverse: bool,
    /// Print no values
    #[arg(long)]
    pub keys_only: bool,
    /// Read as of a past time: a timestamp, an age such as -30s, or an RFC 3339 time
    #[arg(long, allow_hyphen_values = true)]
    pub at: Option<At>,
}

#[derive(Debug, ClapArgs)]
pub struct Aggregate {
    #[command(flatten)]
    pub span: Span,
    /// Functions to compute, separated by commas: count, sum, avg, min, max, stddev, distinct, p50, p99.9, …
    #[arg(long = "fn", value_name = "FUNCTIONS", default_value = "count")]
    pub functions: String,
    /// Encoding of the number in a value: text, i64, f64 (all as text), i64le, i64be, f64le, f64be (8 bytes),
    /// json:PATH, json-f64:PATH, field:NAME (of a hash). A value that is no such number is an error; try:KIND skips it
    #[arg(long, value_name = "KIND", default_value = "text")]
    pub value: String,
    /// Include only rows that meet a condition, such as: value > 10 and not json:country = 'CH'
    #[arg(long = "where", value_name = "CONDITION")]
    pub filter: Option<String>,
    /// Group the rows by prefix:BYTES, split:SEPARATOR:FIELD (the first field is 1), json:PATH or field:NAME
    #[arg(long, value_name = "GROUP")]
    pub group_by: Option<String>,
    /// Maximum number of groups; more are an error [default: 10000]
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub max_groups: u32,
    /// Read all stored rows, and use neither indexes nor cached columns
    #[arg(long)]
    pub no_index: bool,
    /// Read as of a past time: a timestamp, an age such as -30s, or an RFC 3339 time
    #[arg(long, allow_hyphen_values = true)]
    pub at: Option<At>,
    /// Print the results in JSON as strings: common parsers round numbers above 2⁵³
    #[arg(long)]
    pub number_strings: bool,
    /// Also print for each range whether an index or a scan answered and why, and the rows, bytes and time
    #[arg(long)]
    pub explain: bool,
    /// Print where the time went, with the slowest ranges, to stderr; in JSON as the field `trace`
    #[arg(long)]
    pub trace: bool,
    /// Print the result again whenever it changes, until Ctrl-C; on a terminal in place
    #[arg(long, conflicts_with_all = ["at", "explain", "trace"])]
    pub watch: bool,
}

#[derive(Debug, ClapArgs)]
pub struct Top {
    /// Name of an index with groups
    pub name: String,
    /// Print the groups once and exit, also on a terminal
    #[arg(long)]
    pub once: bool,
    /// Function whose results are compared: one of the index, or count
    #[arg(long, value_name = "FUNCTION", default_value = "count")]
    pub by: String,
    /// Maximum number of groups, from 1 to 10000
    #[arg(long, default_value_t = 20, value_parser = number(1..=10_000_u32))]
    pub limit: u32,
}
