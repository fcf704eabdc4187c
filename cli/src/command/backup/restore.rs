//! `restore`: writes the rows of a backup as ordinary writes, into a cluster of any size.
//!
//! The span must be empty, or is emptied first. It is divided into ranges as it was when the backup was made. Writing
//! the same rows twice changes nothing, so an interrupted restore can simply be repeated. At the end the cluster
//! computes the digest of the span, which must be that of the backup.

use super::restore_plan::{RestorePlan, Target};
use super::{restore_settings, with_note};
use crate::args::{Global, Restore};
use crate::command::client;
use crate::command::data::confirm;
use crate::command::delete_span::delete_span;
use crate::command::import::{bar, presplit};
use crate::command::signals::stop_signal;
use crate::failure::{Failure, INTERRUPTED, UNEXPECTED, UNHEALTHY, UNREACHABLE};
use crate::output::{self, Format};
use bytes::Bytes;
use isotherm_backup::{Manifest, Place, Rows, StoredRow};
use isotherm_client::Client;
use isotherm_copier::bulk::{Lanes, row_queue};
use isotherm_copier::digest;
use isotherm_types::{KeyRange, limits};
use serde_json::json;
use std::time::Instant;
use tokio_util::sync::CancellationToken;

pub async fn restore(global: &Global, args: Restore) -> Result<(), Failure> {
    let (client, started) = (client(global)?, Instant::now());
    let plan = RestorePlan::check(&client, global.encoding(), &args).await;
    let plan = plan.map_err(|failure| match failure.code {
        UNREACHABLE => with_note(
            failure,
            "If a range has lost its quorum for good, restore into a new cluster.",
        ),
        _ => failure,
    })?;
    let (chosen, manifest) = &plan.chain[0];
    if args.dry_run {
        return report(global, chosen, manifest, true, started);
    }
    if plan.has_rows {
        let rows = match plan.target.new.is_empty() {
            true => "rows of the cluster".to_owned(),
            false => format!("rows with the prefix {}", global.encoding().show(&plan.target.new)),
        };
        let what = match args.overwrite {
            true => format!("remove all {rows}"),
            false => format!("write over {rows} that may be newer than the backup"),
        };
        confirm(&what, args.yes)?;
    }
    let stop = stop_signal()?;
    restore_rows(&client, &plan, &args, &stop).await?;
    if args.settings {
        let note = format!(
            "All rows are restored, but not all settings: repeat it for {chosen} with --resume --settings before any client \
             writes these keys."
        );
        step(&stop, restore_settings::write(&client, manifest), &note).await?;
    }
    report(global, chosen, manifest, false, started)
}

async fn restore_rows(
    client: &Client,
    plan: &RestorePlan,
    args: &Restore,
    stop: &CancellationToken,
) -> Result<(), Failure> {
    let RestorePlan { chain, target, bounds, .. } = plan;
    // Before the first deletion, because it can fail.
    if plan.is_admin {
        let pieces = (bounds.len() + 1).min(limits::BOOTSTRAP_RANGES_MAX);
        step(stop, presplit(client, bounds.clone(), pieces), "No row was changed.").await?;
    }
    let mut note =
        format!("The restore of {} is not complete: complete it with --resume.", chain[0].0);
    if plan.has_rows && args.overwrite {
        let outcome = delete_span(client, target.span.clone(), stop).await;
        let removed = outcome.removed;
        if let Some(failure) = outcome.failure {
            let note = format!(
                "{removed} rows were removed and none restored: run the same command again."
            );
            return Err(with_note(failure, &note));
        }
        note = format!("{removed} rows were removed. {note}");
    }
    let restored = async {
        // A digest of all ranges at once would delay other clients.
        let one_by_one = target.span.split_at(bounds).filter(|_| args.speed.gentle);
        let spans = one_by_one.unwrap_or_else(|| vec![target.span.clone()]);
        write(Lanes::new(client.clone(), args.speed.into()), chain, target).await?;
        Ok::<_, Failure>(digest(client, &spans, None, target.new.len()).await?)
    };
    let (rows, digest) = step(stop, restored, &note).await?;
    let manifest = &chain[0].1;
    if rows != manifest.rows || digest.to_string() != manifest.digest {
        let settings = if args.settings { "; no setting was restored" } else { "" };
        let why = format!(
            "the cluster has {rows} rows now, and the backup {}, or their content differs: another client has written these \
             keys meanwhile{settings}",
            manifest.rows
        );
        return Err(Failure::new(UNHEALTHY, why));
    }
    Ok(())
}

/// Runs a step until `stop`. If it does not succeed, `note` says in which state the cluster is.
async fn step<T>(
    stop: &CancellationToken,
    work: impl Future<Output = Result<T, Failure>>,
    note: &str,
) -> Result<T, Failure> {
    let done = stop.run_until_cancelled(Box::pin(work)).await;
    let done = done.unwrap_or_else(|| Err(Failure::new(INTERRUPTED, "interrupted")));
    done.map_err(|failure| with_note(failure, note))
}

/// Writes all rows of a chain of backups.
async fn write(
    mut lanes: Lanes,
    chain: &[(Place, Manifest)],
    target: &Target,
) -> Result<(), Failure> {
    let (rows, mut queue) = row_queue::channel::<StoredRow>(|row| row.key.len() + row.value.len());
    let read = chain.to_vec();
    let reader = tokio::task::spawn_blocking(move || {
        for row in Rows::new(&read, &KeyRange::all())? {
            let row = row?;
            // Copies, because a small row would keep its whole block in memory.
            let (key, value) =
                (Bytes::copy_from_slice(&row.key), Bytes::copy_from_slice(&row.value));
            if !rows.send(StoredRow { key, value }) {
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
