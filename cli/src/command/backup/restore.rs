//! `restore`: the question, the progress bars and the report around `isotherm_copier::restore`.

use super::segments::instant;
use super::{FOLLOWS_LOSS, restore_failure, warn, with_note};
use crate::args::{Global, Restore};
use crate::command::at::ReadTime;
use crate::command::bulk_client;
use crate::command::data::confirm;
use crate::command::import::bar;
use crate::command::signals::stop_signal;
use crate::command::table::{check_hides_nothing, wait_for_nodes};
use crate::failure::{CONDITION, Failure, UNREACHABLE};
use crate::output::{self, OutputFormat};
use crate::text::Encoding;
use indicatif::ProgressBar;
use isotherm_backup::{Manifest, Place};
use isotherm_client::Client;
use isotherm_copier::restore::{
    Additions, ChosenBackup, ExistingRows, Notice, RestoreEvent, RestoreOptions, RestorePlan,
    RestoreStage,
};
use isotherm_schema::Table;
use isotherm_types::KeyRange;
use serde_json::json;
use std::time::Instant;

/// Most names in a message. A backup can have thousands of revoked certificates.
const NAMES_SHOWN: usize = 10;

pub async fn restore(global: &Global, args: Restore) -> Result<(), Failure> {
    let (client, started) = (bulk_client(global)?, Instant::now());
    let checked = check(&client, global.encoding(), &args).await;
    let (backup, plan) = checked.map_err(|failure| match failure.code {
        UNREACHABLE => with_note(
            failure,
            "If a range has lost its quorum for good, run `isotherm recover plan` first, or restore into a new cluster.",
        ),
        _ => failure,
    })?;
    for warning in plan.warnings() {
        output::stderr_line(&warning.to_string());
    }
    announce(plan.additions());
    let declares = !plan.additions().tables.is_empty();
    let (chosen, mut manifest) = (backup.place(), backup.manifest().clone());
    let span = span(global.encoding(), &args)?;
    let is_part = span != KeyRange::all();
    if is_part {
        let content = plan.content();
        (manifest.rows, manifest.bytes) = (content.rows, content.bytes);
        manifest.digest = content.digest.to_string();
    }
    if args.dry_run {
        let expired = plan.expired_rows().await?;
        return report(global, chosen, &manifest, expired, true, started);
    }
    if plan.has_rows() {
        let rows = match plan.prefix().is_empty() {
            true => "rows of the cluster".to_owned(),
            false => format!("rows with the prefix {}", global.encoding().show(plan.prefix())),
        };
        let rows = if is_part { format!("{rows} in {}", plan.span()) } else { rows };
        let what = match args.overwrite {
            true => format!("remove all {rows}"),
            false => format!("write over {rows} that may be newer than the backup"),
        };
        confirm(&what, args.yes)?;
    }
    let stop = stop_signal()?;
    let mut shown = ProgressBar::hidden();
    let restored = plan.run(&stop, |event| show(event, &mut shown)).await;
    let restored = restored.map_err(|error| {
        let lacks_tables = declares && error.stage == RestoreStage::Comparing;
        let mut failure = restore_failure::of_run(error, chosen, args.settings);
        if lacks_tables {
            failure = with_note(failure, "The tables were not declared.");
        }
        if backup.is_instant() {
            let note = format!(
                "To get the same instant again, name {} with --at {}.",
                args.place, manifest.at
            );
            failure = with_note(failure, &note);
        }
        match is_part {
            true => with_note(failure, "Keep --from and --to, or other rows are written over."),
            false => failure,
        }
    })?;
    if declares {
        wait_for_nodes(&client).await?;
    }
    report(global, chosen, &manifest, restored.expired, false, started)
}

/// Says what the restore changes beside rows.
fn announce(Additions { tables, revoked }: &Additions) {
    let tables: Vec<_> = tables.iter().map(|(name, _)| name.clone()).collect();
    for (what, names) in [("declares the tables", &tables), ("revokes the certificates", revoked)] {
        let shown = names.iter().take(NAMES_SHOWN).map(|name| Encoding::Text.show(name.as_bytes()));
        let more = names.len().checked_sub(NAMES_SHOWN).filter(|more| *more > 0);
        let list: Vec<_> = shown.chain(more.map(|more| format!("and {more} more"))).collect();
        if !list.is_empty() {
            output::stderr_line(&format!("This restore {what} {}.", list.join(", ")));
        }
    }
}

/// The keys that `--from` and `--to` select.
fn span(encoding: Encoding, args: &Restore) -> Result<KeyRange, Failure> {
    let from = encoding.parse(args.from.as_deref().unwrap_or_default())?;
    let to = encoding.parse(args.to.as_deref().unwrap_or_default())?;
    KeyRange::new(from, to).map_err(Failure::usage)
}

async fn check(
    client: &Client,
    encoding: Encoding,
    args: &Restore,
) -> Result<(ChosenBackup, RestorePlan), Failure> {
    let place = Place::parse(&args.place)?;
    let at = ReadTime::resolve(client, args.at.clone().or(args.before.clone())).await?.at();
    let backup = match at {
        None if args.latest => ChosenBackup::latest(&place).await,
        Some(end) if args.before.is_some() => ChosenBackup::before(&place, end).await,
        at => ChosenBackup::find(&place, at).await,
    };
    let backup = backup.map_err(|error| restore_failure::of_find(error, &place))?;
    backup.notices().iter().for_each(|notice| warn(&describe(notice)));
    let options = RestoreOptions {
        into: args.into.as_deref().map(|prefix| encoding.parse(prefix)).transpose()?,
        span: span(encoding, args)?,
        existing: match (args.overwrite, args.resume) {
            (true, _) => ExistingRows::Remove,
            (false, true) => ExistingRows::Resume,
            (false, false) => ExistingRows::Refuse,
        },
        settings: args.settings,
        no_tables: args.no_tables,
        no_revocations: args.no_revocations,
        speed: args.speed.into(),
    };
    let plan = RestorePlan::check(client, &backup, options).await?;
    for (name, text) in plan.additions().tables.iter().filter(|_| !args.settings) {
        let Ok(table) = text.parse::<Table>() else { continue };
        check_hides_nothing(client, name, &table.key().prefix()).await.map_err(|failure| {
            let note = format!("Nothing was restored. --no-tables leaves out the table {name} of the backup, and --settings declares it anyway.");
            if failure.code == CONDITION { with_note(failure, &note) } else { failure }
        })?;
    }
    Ok((backup, plan))
}

fn describe(notice: &Notice) -> String {
    match notice {
        Notice::AfterRecovery { is_acknowledged, before } => {
            let state = match is_acknowledged {
                true => "follows a recovery whose possible loss was acknowledged",
                false => FOLLOWS_LOSS,
            };
            let advice = before.map(|at| {
                format!(". For the last rows before it, give --at the timestamp of {}", instant(at))
            });
            format!("this state {state}{}", advice.unwrap_or_default())
        }
        Notice::Damaged(why) => format!("a damaged backup is not used: {why}"),
        Notice::SegmentsBeside(directory) => {
            format!(
                "the segments beside this backup are not used: for the changes since, restore {directory}"
            )
        }
    }
}

/// Shows progress and warnings on stderr.
fn show(event: RestoreEvent, shown: &mut ProgressBar) {
    match event {
        RestoreEvent::Removing => *shown = bar(None, "keys removed"),
        RestoreEvent::Writing(rows) => *shown = bar(Some(rows), "rows"),
        RestoreEvent::Progress(rows) => shown.set_position(rows),
        RestoreEvent::Ended => shown.finish_and_clear(),
        RestoreEvent::Warning(warning) => output::stderr_line(&warning.to_string()),
    }
}

fn report(
    global: &Global,
    place: &Place,
    manifest: &Manifest,
    expired: u64,
    is_dry: bool,
    started: Instant,
) -> Result<(), Failure> {
    let seconds = started.elapsed().as_secs_f64();
    let (rows, bytes) = (manifest.rows, output::bytes(manifest.bytes));
    let live = rows.saturating_sub(expired);
    let note = match expired {
        0 => String::new(),
        _ => format!(", without {expired} more that expired"),
    };
    match global.format() {
        OutputFormat::Json => output::json(&json!({
            "place": place.to_string(),
            "at": manifest.at,
            "time": manifest.time,
            "rows": rows,
            "expired": expired,
            "bytes": manifest.bytes,
            "digest": manifest.digest,
            "restored": !is_dry,
            "seconds": seconds,
        })),
        OutputFormat::Table if is_dry => output::line(&format!(
            "{live} rows as of {}, {bytes}, can be restored{note}",
            manifest.time
        )),
        OutputFormat::Table => output::line(&format!(
            "{live} rows as of {}, {bytes} in {seconds:.1} s{note}; the cluster has computed the same digest",
            manifest.time
        )),
    }
}
