//! `restore`: writes the rows of a backup as ordinary writes, into a cluster of any size.
//!
//! The span must be empty, or is emptied first. It is divided into ranges as it was when the backup was made. Writing
//! the same rows twice changes nothing, so an interrupted restore can simply be repeated. At the end the cluster
//! computes the digest of the span, which must be that of the backup.

use crate::args::{Global, Restore};
use crate::command::at::{ReadTime, time};
use crate::command::client;
use crate::command::data::confirm;
use crate::command::delete_span::delete_span;
use crate::command::import::{Lanes, bar, presplit};
use crate::command::signals::stop_signal;
use crate::failure::{CONDITION, Failure, INTERRUPTED, NOT_FOUND, UNEXPECTED, UNHEALTHY};
use crate::output::{self, Format};
use bytes::Bytes;
use isotherm_backup::{BackupError, Manifest, Place, Rows, StoredRow};
use isotherm_client::{Client, ErrorKind, ScanOptions};
use isotherm_copier::digest;
use isotherm_net::Policy;
use isotherm_types::{Key, KeyRange, Timestamp, limits};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Instant;
use tokio::sync::mpsc;

/// Capacity of the queue between the reader of the files and the writer, in rows.
const QUEUED_ROWS_MAX: usize = 2000;

/// Where the rows go.
struct Target {
    /// Length of the prefix that the keys lose.
    old: usize,
    /// Prefix that they get instead.
    new: Bytes,
    span: KeyRange,
}

impl Target {
    fn of(manifest: &Manifest, into: Option<Bytes>) -> Result<Self, Failure> {
        let prefix: Bytes = manifest.prefix().into();
        let span = manifest
            .span()
            .ok_or_else(|| Failure::new(UNHEALTHY, "the span of the backup is unreadable"))?;
        Ok(match into {
            None => Self { old: prefix.len(), new: prefix, span },
            Some(new) => Self { old: prefix.len(), span: KeyRange::prefix(&new), new },
        })
    }

    fn key(&self, key: &[u8]) -> Key {
        [&self.new, key.get(self.old..).unwrap_or_default()].concat().into()
    }
}

pub async fn restore(global: &Global, args: Restore) -> Result<(), Failure> {
    let (client, started) = (client(global)?, Instant::now());
    let place = Place::parse(&args.place)?;
    let chain = match ReadTime::resolve(&client, args.at).await?.at() {
        Some(at) => newest_until(&place, at)?.chain()?,
        None => place.chain()?,
    };
    let (chosen, manifest) = chain[0].clone();
    let into = args.into.as_deref().map(|prefix| global.encoding().parse(prefix)).transpose()?;
    let target = Target::of(&manifest, into)?;
    tokio::task::block_in_place(|| check_rows(&chain, &target))?;
    // Fails if a node does not know the digest yet.
    digest(&client, &[KeyRange::point(&target.new)], None, target.new.len()).await?;
    let is_empty = is_empty(&client, &target.span).await?;
    if !is_empty && !args.overwrite && !args.resume {
        let why = "there are rows where the backup would be restored to: remove them with --overwrite, choose another \
                   place with --into, or complete an interrupted restore with --resume";
        return Err(Failure::new(CONDITION, why));
    }
    if args.dry_run {
        return report(global, &chosen, &manifest, true, started);
    }
    let stop = stop_signal()?;
    if !is_empty && args.resume {
        confirm("write over rows that may be newer than the backup", args.yes)?;
    }
    if !is_empty && args.overwrite {
        confirm("remove all rows in the place of the restored ones", args.yes)?;
        if let Some(failure) = delete_span(&client, target.span.clone(), &stop).await.failure {
            return Err(failure);
        }
    }
    let restored = async {
        let bounds: Vec<Key> = manifest.range_bounds().iter().map(|key| target.key(key)).collect();
        let pieces = (bounds.len() + 1).min(limits::BOOTSTRAP_RANGES_MAX);
        // A digest of all ranges at once would delay other clients.
        let one_by_one = target.span.split_at(&bounds).filter(|_| args.speed.gentle);
        let spans = one_by_one.unwrap_or_else(|| vec![target.span.clone()]);
        presplit(&client, bounds, pieces).await?;
        write(Lanes::new(client.clone(), args.speed), &chain, &target).await?;
        Ok::<_, Failure>(digest(&client, &spans, None, target.new.len()).await?)
    };
    let Some(found) = stop.run_until_cancelled(restored).await else {
        return Err(Failure::new(INTERRUPTED, "interrupted: complete it with --resume"));
    };
    let (rows, digest) = found?;
    if rows != manifest.rows || digest.to_string() != manifest.digest {
        let why = format!(
            "the cluster has {rows} rows now, and the backup {}, or their content differs: another client has written these \
             keys meanwhile",
            manifest.rows
        );
        return Err(Failure::new(UNHEALTHY, why));
    }
    if args.settings {
        restore_settings(&client, &manifest).await?;
    }
    report(global, &chosen, &manifest, false, started)
}

/// The newest backup as of `at` or earlier: of those in the directory `place`, and of those that they are based on.
fn newest_until(place: &Place, at: Timestamp) -> Result<Place, Failure> {
    let mut found = if place.manifest().is_ok() {
        place.chain()?
    } else {
        // A backup that cannot be read may be the wanted one: an older one must not take its place.
        let mut all = place.backups()?;
        all.retain(|backup| !matches!(backup, Err(BackupError::Incomplete(_))));
        all.into_iter().collect::<Result<_, _>>()?
    };
    let sources: BTreeSet<_> =
        found.iter().map(|(_, manifest)| (&manifest.cluster, &manifest.prefix)).collect();
    if sources.len() > 1 {
        let why = format!(
            "{place} has backups of several clusters or prefixes: name one of those in `isotherm backup list`"
        );
        return Err(Failure::new(CONDITION, why));
    }
    let of = |manifest: &Manifest| Timestamp(manifest.at.parse().unwrap_or(u64::MAX));
    // `backup list` shows whole seconds, and such a time has to find its backup.
    let is_second = at == Timestamp::from_physical_ms(at.physical_ms() / 1000 * 1000);
    found.retain(|(_, manifest)| {
        of(manifest) <= at || is_second && manifest.time == time(at.physical_ms())
    });
    let newest = found.into_iter().max_by_key(|(_, manifest)| of(manifest));
    let none = || format!("{place} has no backup as of {} or earlier", time(at.physical_ms()));
    newest.map(|(place, _)| place).ok_or_else(|| Failure::new(NOT_FOUND, none()))
}

/// Reads all rows before the first one is written, so that a backup that cannot be restored changes nothing.
fn check_rows(chain: &[(Place, Manifest)], target: &Target) -> Result<(), Failure> {
    for row in Rows::new(chain, &KeyRange::all())? {
        let (bytes, max) = (target.key(&row?.key).len(), limits::KEY_BYTES_MAX);
        if !(1..=max).contains(&bytes) {
            return Err(Failure::usage(format!(
                "with --into a key would have {bytes} bytes: keys have 1 to {max}"
            )));
        }
    }
    Ok(())
}

/// Sets the settings of the backup. Reports those that this cluster refuses, such as the number of replicas, which is
/// chosen when a cluster is created.
async fn restore_settings(client: &Client, manifest: &Manifest) -> Result<(), Failure> {
    let mut settings = manifest.settings.clone();
    for current in client.admin().settings().await? {
        // What was revoked or audited after the backup stays so.
        if matches!(&*current.name, Policy::REVOKED | Policy::AUDITED)
            && let Some(value) = settings.get_mut(&current.name)
        {
            let both: BTreeSet<_> =
                Policy::items(value).chain(Policy::items(&current.value)).collect();
            *value = Vec::from_iter(both).join(",");
        }
    }
    for (name, value) in &settings {
        if let Some(user) = name.strip_prefix(isotherm_net::User::SETTING)
            && client.admin().user(user).await.is_ok()
        {
            output::stderr_line(&format!("the user {user} exists, and keeps its rights"));
            continue;
        }
        match client.admin().set_setting(name, value).await {
            Err(error) if matches!(error.kind, ErrorKind::Invalid | ErrorKind::Condition) => {
                output::stderr_line(&format!("the setting {name} was not restored: {error}"));
            }
            set => set?,
        }
    }
    Ok(())
}

async fn is_empty(client: &Client, span: &KeyRange) -> Result<bool, Failure> {
    let options = ScanOptions {
        span: span.clone(),
        limit: Some(1),
        keys_only: true,
        ..ScanOptions::default()
    };
    let mut scan = client.scan(options);
    while let Some(page) = scan.next_page().await? {
        if !page.rows.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Writes all rows of a chain of backups.
async fn write(
    mut lanes: Lanes,
    chain: &[(Place, Manifest)],
    target: &Target,
) -> Result<(), Failure> {
    let (rows, mut queue) = mpsc::channel::<StoredRow>(QUEUED_ROWS_MAX);
    let read = chain.to_vec();
    let reader = tokio::task::spawn_blocking(move || {
        for row in Rows::new(&read, &KeyRange::all())? {
            if rows.blocking_send(row?).is_err() {
                break;
            }
        }
        isotherm_backup::Result::Ok(())
    });
    let bar = bar(Some(chain[0].1.rows), "rows");
    let mut number = 0;
    let added = async {
        while let Some(StoredRow { key, value }) = queue.recv().await {
            number += 1;
            lanes.push(number, target.key(&key), value).await?;
            if number % 1000 == 0 {
                bar.set_position(lanes.rows());
            }
        }
        Ok::<_, Failure>(())
    };
    let added = added.await;
    drop(queue);
    let finished = lanes.finish(added.is_ok()).await;
    bar.finish_and_clear();
    reader.await.map_err(|error| Failure::new(UNEXPECTED, error))??;
    added?;
    Ok(finished?)
}

fn report(
    global: &Global,
    place: &Place,
    manifest: &Manifest,
    is_dry: bool,
    started: Instant,
) -> Result<(), Failure> {
    let seconds = started.elapsed().as_secs_f64();
    let (rows, bytes) = (manifest.rows, output::bytes(manifest.bytes));
    match global.format() {
        Format::Json => output::json(&json!({
            "place": place.to_string(),
            "at": manifest.at,
            "time": manifest.time,
            "rows": rows,
            "bytes": manifest.bytes,
            "digest": manifest.digest,
            "restored": !is_dry,
            "seconds": seconds,
        })),
        Format::Table if is_dry => {
            output::line(&format!("{rows} rows as of {}, {bytes}, can be restored", manifest.time))
        }
        Format::Table => output::line(&format!(
            "{rows} rows as of {}, {bytes} in {seconds:.1} s; the cluster has computed the same digest",
            manifest.time
        )),
    }
}
