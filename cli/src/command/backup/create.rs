//! `backup create`: copies the rows of a span as of one timestamp.
//!
//! The cluster keeps the history of that timestamp while the command runs, and for some time after an interruption: a
//! setting of the cluster protects it, which is named after the plan. The ranges are copied piece by piece, by the nodes
//! that lead them, several at once. A piece that is complete is recorded, so that the same command, or the meta
//! service, can continue. At the end the cluster computes the digest of all rows at the same timestamp, which must be
//! that of the copied ones.
//!
//! With a base, only the rows that differ from it are written. All rows are read from the cluster all the same, so the
//! digest proves this backup and its base together.

use super::{size, warn_of_loss, with_note};
use crate::args::{CreateBackup, Global};
use crate::command::at::ReadTime;
use crate::command::client;
use crate::command::import::bar;
use crate::command::signals::stop_signal;
use crate::failure::{CONDITION, Failure, INTERRUPTED, REFUSED};
use crate::output::{self, OutputFormat};
use crate::text::When;
use indicatif::ProgressBar;
use isotherm_backup::{BackupPlan, BaseBackup, Manifest, Place};
use isotherm_client::{Client, ClientError, ErrorKind, ProtectedTimestamp};
use isotherm_copier::{
    BegunBackup, CopyError, CopyPace, Driver, PendingBackup, Pieces, digest, settings_to_copy,
};
use isotherm_types::{Key, KeyRange, Timestamp};
use serde_json::json;
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

pub async fn run(global: &Global, args: CreateBackup) -> Result<(), Failure> {
    let (client, started) = (client(global)?, Instant::now());
    let place = Place::parse(&args.place)?;
    let prefix = global.encoding().parse(args.prefix.as_deref().unwrap_or_default())?;
    // An age means another time when an interrupted copy is continued.
    let is_exact = args.at.as_ref().is_some_and(|at| !matches!(at.when, When::Before(_)));
    let read_time = ReadTime::resolve(&client, args.at).await?;
    let mut new = NewBackup::new(client, place, &prefix).await?;
    new.place.create()?;
    let _lock = new.place.lock()?;
    let begun = new.begun(args.restart)?;
    if let Some(address) = &args.base {
        new.base_on(address)?;
    }
    let at = match (begun.as_ref().and_then(BackupPlan::at), read_time.at()) {
        (Some(at), _) | (None, Some(at)) => at,
        (None, None) => new.client.timestamp().await?,
    };
    let is_continued = begun.is_some();
    let protected = new.protect(at, &read_time, is_continued).await?;
    let plan = match begun {
        Some(plan) => plan,
        None => new.plan(at).await?,
    };
    let backup = BegunBackup::new(new.place.clone(), plan, new.base.clone())?;
    if new.is_other(&backup) || is_exact && read_time.at() != Some(at) {
        let why = "an interrupted copy of other keys, as of another time or with another base is in this directory: \
                   discard it with --restart";
        return Err(Failure::new(CONDITION, why));
    }
    // Only now, so that a command with a wrong argument discards nothing.
    if args.restart {
        new.discard().await?;
    }
    // Before the plan is written, so that every copy that was begun can be continued.
    if let Err(failure) = new.keep_history(&backup, &args.place, args.keep_history).await {
        return Err(with_note(failure, &protection_note(&backup.plan)));
    }
    if !is_continued && let Err(error) = new.place.begin(&backup.plan) {
        return Err(give_up(&new.client, &backup, error.into()).await);
    }
    let pace = if args.gentle { CopyPace::Gentle } else { CopyPace::Fast };
    let (manifest, by_nodes) =
        copy(&new.client, Arc::new(backup), &absolute(&args.place), pace).await?;
    protected.release().await;
    warn_of_loss(&new.place, &manifest);
    report(global, &new.place, &manifest, by_nodes, started)
}

/// Copies the rows and completes the backup. Also returns the number of pieces that nodes have copied.
async fn copy(
    client: &Client,
    backup: Arc<BegunBackup>,
    address: &str,
    pace: CopyPace,
) -> Result<(Manifest, usize), Failure> {
    let terminal = Terminal { bar: bar(None, "rows copied"), reported: Once::new() };
    let pieces = Pieces::new(client, backup.clone(), address, &terminal);
    let copied = async { backup.complete(client, pieces.copy(pace).await?, pace).await };
    let copied = stop_signal()?.run_until_cancelled(copied).await;
    terminal.bar.finish_and_clear();
    let Some(manifest) = copied else {
        let why = format!(
            "interrupted: run the same command again to continue. Otherwise the cluster continues after a minute, if it \
             can write there; `isotherm config set {} \"\"` gives the backup up",
            PendingBackup::name(&backup.plan)
        );
        return Err(Failure::new(INTERRUPTED, why));
    };
    match manifest {
        Ok(manifest) => Ok((manifest, pieces.by_nodes())),
        Err(error) if error.is_permanent() => Err(give_up(client, &backup, error.into()).await),
        Err(error) => {
            let note = format!(
                "The unfinished copy stays in {}: run the same command again to continue, or add --restart.\n{}",
                backup.place,
                protection_note(&backup.plan)
            );
            Err(with_note(error.into(), &note))
        }
    }
}

/// Releases the history of a copy that cannot be continued, and adds to `failure` what is left of it.
async fn give_up(client: &Client, backup: &BegunBackup, failure: Failure) -> Failure {
    let note =
        format!("An unfinished copy may be left in {}: --restart discards it.", backup.place);
    let failure = with_note(failure, &note);
    match client.admin().set_setting(&PendingBackup::name(&backup.plan), "").await {
        Ok(()) => failure,
        Err(_) => with_note(failure, &protection_note(&backup.plan)),
    }
}

fn protection_note(plan: &BackupPlan) -> String {
    format!(
        "The cluster may keep history for this backup until --keep-history has passed: \
         `isotherm config set {} \"\"` releases it.",
        PendingBackup::name(plan)
    )
}

/// Shows the progress, and says once why this command copies rows itself.
struct Terminal {
    bar: ProgressBar,
    reported: Once,
}

impl Driver for Terminal {
    fn note_rows(&self, rows: i64) {
        self.bar.set_position(self.bar.position().saturating_add_signed(rows));
    }

    fn takes_over(&self, why: &CopyError) -> bool {
        let report =
            || output::stderr_line(&format!("this command copies rows itself, because {why}"));
        self.reported.call_once(|| self.bar.suspend(report));
        true
    }
}

/// A backup that is being made.
struct NewBackup {
    client: Client,
    place: Place,
    /// All keys with one prefix, which is the start of the span.
    span: KeyRange,
    /// What the manifest will say about the first backup in `base`.
    based_on: Option<BaseBackup>,
    /// The backups that it is based on.
    base: Vec<(Place, Manifest)>,
}

impl NewBackup {
    /// Fails if this client is no administrator, or if a node does not know the digest yet, because the whole copy would
    /// then be in vain.
    async fn new(client: Client, place: Place, prefix: &[u8]) -> Result<Self, Failure> {
        settings_to_copy(&client).await?;
        digest(&client, &[KeyRange::point(prefix)], None, prefix.len()).await?;
        Ok(Self { client, place, span: KeyRange::prefix(prefix), based_on: None, base: Vec::new() })
    }

    /// Makes the backup contain only what differs from the backup at `address`.
    fn base_on(&mut self, address: &str) -> Result<(), Failure> {
        let place = Place::parse(address)?;
        let base = self.place.base(&place)?;
        if place.manifest()?.span().as_ref() != Some(&self.span) {
            let why = format!(
                "{address} has other keys: give it the same --prefix, or make a complete backup"
            );
            return Err(Failure::new(CONDITION, why));
        }
        self.base = self.place.base_chain(&base, &self.span)?;
        self.based_on = Some(base);
        Ok(())
    }

    /// The copy that was begun in this directory; `None`: a new one can begin.
    fn begun(&self, restart: bool) -> Result<Option<BackupPlan>, Failure> {
        let place = &self.place;
        let names = place.names()?;
        if names.iter().any(|name| name == "manifest.json") {
            let why = format!("{place} contains a backup already: choose another directory");
            return Err(Failure::new(CONDITION, why));
        }
        if let Some(other) = names.iter().find(|name| !BackupPlan::is_name(name)) {
            return Err(Failure::new(CONDITION, format!("{place} is not empty: it has {other}")));
        }
        Ok(if restart { None } else { place.plan()? })
    }

    /// Removes the copy that was begun in this directory, if there is one.
    async fn discard(&self) -> Result<(), Failure> {
        // A bucket has no lock, so the cluster can have completed the copy meanwhile.
        self.begun(true)?;
        let is_released = match self.place.plan() {
            Ok(Some(plan)) => PendingBackup::remove(&self.client, &plan).await,
            Ok(None) => true,
            // The plan is damaged.
            Err(_) => false,
        };
        if !is_released {
            output::stderr_line(
                "the history of the discarded copy may stay protected: see protected.backup-* in `isotherm config show`",
            );
        }
        Ok(self.place.discard()?)
    }

    /// Makes the cluster keep the history of the timestamp of the copy while this command runs.
    async fn protect(
        &self,
        at: Timestamp,
        read_time: &ReadTime,
        is_continued: bool,
    ) -> Result<ProtectedTimestamp, Failure> {
        // The cluster would protect a timestamp in the future, but cannot read at it.
        if at > self.client.timestamp().await? {
            if is_continued {
                let why = "the interrupted copy is as of a time in the future: begin again with --restart";
                return Err(Failure::new(REFUSED, why));
            }
            let error = ClientError::new(ErrorKind::TsTooNew, "the time is in the future");
            return Err(read_time.failure(&self.client, error).await);
        }
        match self.client.hold(at).await {
            Ok(protected) => Ok(protected),
            Err(error) if error.kind == ErrorKind::SnapshotTooOld && is_continued => {
                let why = "the cluster has no history any more of the time of the interrupted copy: begin again with \
                           --restart, and give it more time with --keep-history";
                Err(with_note(Failure::new(REFUSED, why), &error.message))
            }
            Err(error) => Err(read_time.failure(&self.client, error).await),
        }
    }

    /// Makes the cluster keep the history of the copy for `keep` from now on, also without this command.
    async fn keep_history(
        &self,
        backup: &BegunBackup,
        address: &str,
        keep: Duration,
    ) -> Result<(), Failure> {
        let now_ms = self.client.timestamp().await?.physical_ms();
        let until = Timestamp::from_physical_ms(now_ms + keep.as_millis() as u64);
        let protection = PendingBackup::value(&absolute(address), backup.at, until);
        let name = PendingBackup::name(&backup.plan);
        match self.client.admin().set_setting(&name, &protection).await {
            // The cluster has an older version, or protects too many timestamps. A backup is possible all the same.
            Err(error) if matches!(error.kind, ErrorKind::Invalid | ErrorKind::Condition) => {
                output::stderr_line(&format!(
                    "this copy can only be continued after interruptions that are shorter than \
                     history.retention: {error}"
                ));
                Ok(())
            }
            set => Ok(set?),
        }
    }

    /// The plan of a new copy: each range is a piece.
    async fn plan(&self, at: Timestamp) -> Result<BackupPlan, Failure> {
        let cuts = cuts(&self.client, &self.span).await?;
        Ok(BackupPlan::new(rand::random(), at, &self.span, &cuts, self.based_on.clone()))
    }

    /// Whether an earlier command has begun `backup` with other keys or another base.
    fn is_other(&self, backup: &BegunBackup) -> bool {
        backup.spans.first().map(KeyRange::start) != Some(self.span.start())
            || backup.spans.last().map(KeyRange::end) != Some(self.span.end())
            || backup.plan.base().map(|base| (&base.at, &base.digest))
                != self.based_on.as_ref().map(|base| (&base.at, &base.digest))
    }
}

fn report(
    global: &Global,
    place: &Place,
    manifest: &Manifest,
    by_nodes: usize,
    started: Instant,
) -> Result<(), Failure> {
    let seconds = started.elapsed().as_secs_f64();
    let prefix = match &manifest.prefix()[..] {
        [] => String::new(),
        prefix => format!(" with the prefix {}", global.encoding().show(prefix)),
    };
    match global.format() {
        OutputFormat::Json => output::json(&json!({
            "place": place.to_string(),
            "at": manifest.at,
            "rows": manifest.rows,
            "bytes": manifest.bytes,
            "size": size(manifest),
            "objects": manifest.objects.len(),
            "by_nodes": by_nodes,
            "digest": manifest.digest,
            "seconds": seconds,
        })),
        OutputFormat::Table => output::line(&format!(
            "{} rows{prefix} as of {}, {}; {} written in {}, {seconds:.1} s",
            manifest.rows,
            manifest.time,
            output::bytes(manifest.bytes),
            output::bytes(size(manifest)),
            output::count(manifest.objects.len(), "object"),
        )),
    }
}

/// The bounds of the ranges inside of `span`.
async fn cuts(client: &Client, span: &KeyRange) -> Result<Vec<Key>, Failure> {
    let ranges = client.admin().ranges(span).await?;
    let starts = ranges.into_iter().map(|range| range.descriptor.span.start().clone());
    Ok(starts.filter(|start| start > span.start() && span.contains(start)).collect())
}

/// The same address for processes with another working directory.
pub(super) fn absolute(address: &str) -> String {
    if address.contains("://") {
        return address.to_owned();
    }
    let path = std::path::absolute(address).ok();
    // The nodes refuse a relative path, and this command says so.
    path.and_then(|path| path.to_str().map(str::to_owned)).unwrap_or_else(|| address.to_owned())
}
