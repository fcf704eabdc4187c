//! `backup` and `restore`.

use super::S;
use super::bulk::Speed;
use crate::numbers::{DAY, duration, number};
use crate::text::At;
use clap::{Args as ClapArgs, Subcommand};
use std::time::Duration;

// `backup`
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Copy all rows, or those with a prefix, as of one timestamp. Continues a copy that was interrupted
    Create(CreateBackup),
    /// Keep copying every change into a directory of backups, so that `restore --at` can restore any instant
    Follow(FollowBackup),
    /// List the backups in a directory, oldest first
    List {
        /// Directory with a backup in each of its subdirectories
        place: String,
    },
    /// Show what a backup contains
    Show {
        /// Directory of the backup
        place: String,
    },
    /// Read all files of a backup, and of those that it is based on, and compare them with their checksums
    Verify {
        /// Directory of the backup, or the directory of `backup follow` to check all its backups and segments
        place: String,
        /// Also decode every row, and compute the digest of all rows
        #[arg(long)]
        deep: bool,
    },
    /// Delete the oldest backups in a directory, except for those that others are based on
    Prune {
        /// Directory with a backup in each of its subdirectories
        place: String,
        /// Number of newest intact backups to keep of each cluster and prefix, from 1 to 100000
        #[arg(long, value_parser = number(1..=100_000_usize))]
        keep: usize,
        /// Count backups as intact without reading their files of rows, for example in an archive
        #[arg(long)]
        no_verify: bool,
        /// Check the backups, name those that would be deleted, and delete nothing
        #[arg(long)]
        dry_run: bool,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

/// `backup create`
#[derive(Debug, ClapArgs)]
pub struct CreateBackup {
    /// Directory of the new backup: a path, file:///PATH or s3://BUCKET/FOLDER. It is created, or must be empty
    pub place: String,
    /// Only write what differs from this earlier backup, which must be in the same directory as the new one
    #[arg(long, value_name = "BACKUP")]
    pub base: Option<String>,
    /// Only keys with this prefix
    #[arg(long)]
    pub prefix: Option<String>,
    /// Copy the rows as of a past time: a timestamp, an age such as -30s, or an RFC 3339 time
    #[arg(long, allow_hyphen_values = true)]
    pub at: Option<At>,
    /// Copy only two ranges at a time. This takes longer, and delays other clients less
    #[arg(long)]
    pub gentle: bool,
    /// Discard an interrupted copy in this directory and begin again
    #[arg(long)]
    pub restart: bool,
    /// How long the cluster keeps the history that an interrupted copy needs, from 1m to 30days
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = duration(60 * S..=30 * DAY))]
    pub keep_history: Duration,
}

/// `backup follow`
#[derive(Debug, ClapArgs)]
pub struct FollowBackup {
    /// Directory for the backups and the changes between them: a path, file:///PATH or s3://BUCKET/FOLDER
    pub place: String,
    /// Only keys with this prefix
    #[arg(long)]
    pub prefix: Option<String>,
    /// How often the changes are written, from 100ms to 1m
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration(Duration::from_millis(100)..=60 * S))]
    pub interval: Duration,
    /// Make a new backup when the newest one has this age, from 1m to 30days
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = duration(60 * S..=30 * DAY))]
    #[arg(default_value_if("compact", "true", None::<&str>))]
    pub base_interval: Option<Duration>,
    /// Merge old segments, and make a new backup when the changes are larger than the newest one, at most once a day.
    /// --base-interval then has no default
    #[arg(long)]
    pub compact: bool,
    /// Copy only two ranges at a time for a backup. This takes longer, and delays other clients less
    #[arg(long)]
    pub gentle: bool,
    /// How long the cluster keeps the changes that are not copied yet if this command stops, from 5m to 30days
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = duration(300 * S..=30 * DAY))]
    pub keep_history: Duration,
    /// Exit when all changes up to now are copied, or at the first failure
    #[arg(long)]
    pub once: bool,
    /// Accept an object store that ignores If-None-Match. No other follower may then use the directory, also not briefly
    #[arg(long)]
    pub single_follower: bool,
}

#[derive(Debug, ClapArgs)]
pub struct Restore {
    /// Directory of the backup: a path, file:///PATH or s3://BUCKET/FOLDER
    pub place: String,
    /// Restore the newest backup as of this time or earlier, of those in the directory: a timestamp, an age such as -2days,
    /// or an RFC 3339 time. In a directory of `backup follow`, restore exactly this instant
    #[arg(long, allow_hyphen_values = true)]
    pub at: Option<At>,
    /// Restore the latest instant that the directory has
    #[arg(long, conflicts_with = "at")]
    pub latest: bool,
    /// Restore the latest instant that the directory has before this time, such as that of a recovery
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, conflicts_with_all = ["at", "latest"])]
    pub before: Option<At>,
    /// Write the rows under this prefix, in place of the prefix that the backup was made with
    #[arg(long, value_name = "PREFIX")]
    pub into: Option<String>,
    /// Restore only the keys of the backup from this one on, and change no others
    #[arg(long, value_name = "KEY")]
    pub from: Option<String>,
    /// Restore only the keys of the backup before this one, and change no others
    #[arg(long, value_name = "KEY")]
    pub to: Option<String>,
    /// Check the backup, the cluster and your rights, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Remove the rows that are in the place of the restored ones
    #[arg(long, conflicts_with = "resume")]
    pub overwrite: bool,
    /// Complete a restore that was interrupted: its rows may exist already
    #[arg(long)]
    pub resume: bool,
    /// Also restore the settings of the cluster, its users and indexes, and all declared tables in place of those with the same names
    #[arg(long)]
    pub settings: bool,
    /// Do not declare the tables of the restored rows
    #[arg(long)]
    pub no_tables: bool,
    /// Do not revoke the certificates that the backup has revoked. They can then read the restored rows
    #[arg(long)]
    pub no_revocations: bool,
    #[command(flatten)]
    pub speed: Speed,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        follow: FollowBackup,
    }

    #[test]
    fn compact_removes_only_the_default_of_the_base_interval() {
        let hours = |line: &str| {
            let parsed = Line::try_parse_from(line.split(' ')).unwrap();
            parsed.follow.base_interval.map(|interval| interval.as_secs() / 3600)
        };
        assert_eq!(hours("follow b"), Some(24));
        assert_eq!(hours("follow b --compact"), None);
        assert_eq!(hours("follow b --compact --base-interval 48h"), Some(48));
    }
}
