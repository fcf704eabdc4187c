//! `watch`, `undo` and `erase`: commands on the changes of keys.

use super::Span;
use crate::text::At;
use clap::Args as ClapArgs;

#[derive(Debug, ClapArgs)]
pub struct Watch {
    #[command(flatten)]
    pub span: Span,
    /// Begin with the changes after a past time: a timestamp, an age such as -30s, or an RFC 3339 time [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub after: Option<At>,
    /// Begin with all current rows
    #[arg(long, conflicts_with = "after")]
    pub snapshot: bool,
    /// End after the changes up to this time, past or future
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub until: Option<At>,
    /// Of the changes that are read together, print only the last of each key, in key order
    #[arg(long)]
    pub coalesce: bool,
    /// Also print the value before each change
    #[arg(long)]
    pub previous: bool,
    /// Print no values
    #[arg(long)]
    pub keys_only: bool,
}

#[derive(Debug, ClapArgs)]
pub struct Undo {
    /// Undo the changes of the keys with this prefix
    #[arg(long)]
    pub prefix: String,
    /// Time to return to: a timestamp, an age such as -30s, or an RFC 3339 time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub to: At,
    /// Undo only the changes up to this time [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub until: Option<At>,
    /// Leave the keys that were written again later, and undo the others. That can take back half of a transaction. It also
    /// completes an interrupted undo
    #[arg(long)]
    pub partial: bool,
    /// Keep the keys that would have expired without the changes, such as renewed sessions
    #[arg(long)]
    pub keep_renewed: bool,
    /// Delete the keys that would have expired without the changes
    #[arg(long, conflicts_with = "keep_renewed")]
    pub delete_renewed: bool,
    /// Count the keys, show some of them, and write nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
}

#[derive(Debug, ClapArgs)]
pub struct Erase {
    /// Erase the deleted, replaced and expired values of the keys with this prefix, which must have no rows
    #[arg(long)]
    pub prefix: String,
    /// Go on although the prefix has rows; their current values stay
    #[arg(long)]
    pub keep_rows: bool,
    /// Erase only what was deleted before this time: a timestamp, an age such as -1h, or an RFC 3339 time [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub before: Option<At>,
    /// Show the retention, the backups and the absent nodes that it would wait for, and erase nothing
    #[arg(long)]
    pub dry_run: bool,
}
