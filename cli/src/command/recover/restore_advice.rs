//! The commands that fill the spans which a recovery has left empty.

use crate::args::Global;
use crate::command::client;
use crate::failure::Failure;
use crate::output;
use isotherm_recovery::ranges::Plan;
use isotherm_types::settings::HISTORY_BEGINS;
use isotherm_types::{HistoryProtection, Timestamp};
use std::collections::BTreeMap;

/// Stands for a directory that the cluster does not know.
const UNKNOWN_PLACE: &str = "BACKUPS";

/// What to do after a recovery.
#[derive(Default)]
pub struct RestoreAdvice {
    /// Lines for a shell.
    pub commands: Vec<String>,
    knows_place: bool,
}

impl RestoreAdvice {
    /// For a `plan` that was applied.
    pub async fn of(global: &Global, plan: &Plan) -> Result<Self, Failure> {
        if plan.emptied() == 0 {
            return Ok(Self::default());
        }
        let client = client(global)?;
        let settings = client.admin().settings_without_users().await?;
        let settings: BTreeMap<_, _> = settings.into_iter().map(|s| (s.name, s.value)).collect();
        let before = match HISTORY_BEGINS.get(&settings) {
            // The cluster version is too old to note the time, and so has no followers either.
            0 => client.timestamp().await?,
            begins => Timestamp(begins),
        };
        let known = followed_place(&settings);
        let place = known.as_deref().unwrap_or(UNKNOWN_PLACE);
        let empty: Vec<_> = plan.pieces.iter().filter(|piece| piece.survivor.is_none()).collect();
        let commands = empty
            .chunk_by(|left, right| left.span.end() == right.span.start())
            .map(|run| command(place, before, run[0].span.start(), run[run.len() - 1].span.end()));
        Ok(Self { commands: commands.collect(), knows_place: known.is_some() })
    }

    pub fn print(&self) -> Result<(), Failure> {
        if self.commands.is_empty() {
            return Ok(());
        }
        output::line("Fill the empty spans before clients write to them:")?;
        self.commands.iter().try_for_each(|command| output::line(&format!("  {command}")))?;
        if !self.knows_place {
            output::line(&format!("{UNKNOWN_PLACE} stands for the directory of your backups."))?;
        }
        output::line("Then check the data, and only then run `isotherm recover acknowledge`.")
    }
}

/// The directory of the only follower, unless its address may have been cut.
fn followed_place(settings: &BTreeMap<String, String>) -> Option<String> {
    let all =
        settings.iter().filter_map(|(name, value)| HistoryProtection::of_setting(name, value));
    let followers: Vec<_> = all.filter(|own| own.followed_place().is_some()).collect();
    let [only] = &followers[..] else { return None };
    let is_whole = only.owner.len() + char::MAX.len_utf8() <= HistoryProtection::OWNER_BYTES_MAX;
    only.followed_place().filter(|_| is_whole).map(str::to_owned)
}

fn command(place: &str, before: Timestamp, from: &[u8], to: &[u8]) -> String {
    let place = match is_plain(place.as_bytes()) {
        true => place.to_owned(),
        false => format!("'{}'", place.replace('\'', r"'\''")),
    };
    let mut line = format!("isotherm restore {place} --before {before}");
    let is_text = is_plain(from) && is_plain(to);
    for (flag, key) in [("--from", from), ("--to", to)] {
        if !key.is_empty() {
            let key = if is_text { key.escape_ascii().to_string() } else { hex::encode(key) };
            line += &format!(" {flag} {key}");
        }
    }
    if is_text { line } else { line + " --hex" }
}

/// Whether neither a shell nor the parser of flags gives `word` a meaning. Clients choose the keys at which ranges end.
fn is_plain(word: &[u8]) -> bool {
    !word.starts_with(b"-")
        && word.iter().all(|byte| byte.is_ascii_alphanumeric() || b"/:._-".contains(byte))
}
