//! `backup` and `restore`.
//!
//! | file | what |
//! |---|---|
//! | `create.rs` | makes a backup of the rows of a span as of one timestamp |
//! | `follow.rs` | keeps copying the changes of a span |
//! | `prune.rs` | deletes old backups |
//! | `restore.rs` | writes the rows of a backup |
//! | `restore_failure.rs` | the exit codes and the advice of a restore that fails |
//! | `segments.rs` | describes segments and their gaps |
//! | `verify.rs` | reads the files of a backup |

mod create;
mod follow;
mod prune;
mod restore;
mod restore_failure;
mod segments;
mod verify;

pub use restore::restore;

use crate::args::{BackupCommand, Global};
use crate::failure::{CONDITION, Failure, NOT_FOUND, UNEXPECTED, UNHEALTHY, USAGE};
use crate::output::{self, OutputFormat};
use crate::text::Encoding;
use isotherm_backup::{BackupError, Coverage, Manifest, Place};
use isotherm_copier::CopyError;
use isotherm_types::limits;
use serde_json::{Value, json};
use std::collections::HashSet;

/// What the commands say of a backup or an instant between a recovery and its acknowledgement.
const FOLLOWS_LOSS: &str =
    "may lack rows, because it lies after a recovery and before `isotherm recover acknowledge`";

pub async fn run(global: &Global, command: BackupCommand) -> Result<(), Failure> {
    match command {
        BackupCommand::Create(args) => create::run(global, args).await,
        BackupCommand::Follow(args) => Box::pin(follow::run(global, args)).await,
        BackupCommand::List { place } => list(global, &Place::parse(&place)?),
        BackupCommand::Show { place } => show(global, &Place::parse(&place)?),
        BackupCommand::Verify { place, deep } => verify::run(global, &Place::parse(&place)?, deep),
        BackupCommand::Prune { place, keep, no_verify, dry_run, yes } => {
            prune::run(global, &Place::parse(&place)?, keep, no_verify, dry_run, yes)
        }
    }
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        let code = match &error {
            BackupError::Address(_) => USAGE,
            BackupError::Incomplete(_) => NOT_FOUND,
            BackupError::Busy(_) | BackupError::BaseLost(_) | BackupError::NewerFormat { .. } => {
                CONDITION
            }
            error if error.is_damage() => UNHEALTHY,
            _ => UNEXPECTED,
        };
        Self::new(code, error)
    }
}

impl From<CopyError> for Failure {
    fn from(error: CopyError) -> Self {
        match error {
            CopyError::Backup(error) => error.into(),
            CopyError::Client(error) => error.into(),
            CopyError::Differs(_) => Self::new(UNHEALTHY, error),
            error => Self::new(UNEXPECTED, error),
        }
    }
}

/// Adds a line to a failure, which says what the command has left behind.
fn with_note(failure: Failure, note: &str) -> Failure {
    Failure::new(failure.code, format!("{}\n{note}", failure.message))
}

fn warn(text: &str) {
    output::stderr_line(&format!("warning: {text}"));
}

fn warn_of_loss(place: &Place, manifest: &Manifest) {
    if manifest.follows_loss() {
        warn(&format!("{place} {FOLLOWS_LOSS}"));
    }
}

/// The main facts of a backup, for JSON.
fn facts(place: &Place, manifest: &Manifest) -> Value {
    json!({
        "place": place.to_string(),
        "base": manifest.base.as_ref().map(|base| &base.name),
        "at": manifest.at,
        "time": manifest.time,
        "rows": manifest.rows,
        "bytes": manifest.bytes,
        "size": size(manifest),
        "objects": manifest.objects.len(),
        "digest": manifest.digest,
        "cluster_id": manifest.cluster,
        "software": manifest.software,
        "follows_loss": manifest.follows_loss(),
    })
}

/// Size of all objects in bytes.
fn size(manifest: &Manifest) -> u64 {
    manifest.objects.iter().map(|object| object.size).sum()
}

/// The backups in a directory, oldest first. Reports what cannot be read.
fn backups(place: &Place) -> Result<Vec<(Place, Manifest)>, Failure> {
    let mut found = Vec::new();
    for backup in place.backups()? {
        match backup {
            Ok(backup) => found.push(backup),
            Err(error) => output::stderr_line(&error.to_string()),
        }
    }
    if found.is_empty() {
        let why = format!("there is no complete backup in {place}");
        return Err(Failure::new(NOT_FOUND, why));
    }
    found.sort_by_key(|(_, manifest)| manifest.at.parse::<u64>().unwrap_or_default());
    Ok(found)
}

/// Reports the backups that lack their base, or a base of that one.
fn warn_of_missing_bases(found: &[(Place, Manifest)]) {
    let listed: HashSet<_> =
        found.iter().map(|(_, m)| (&m.at, &m.digest, &m.start, &m.end)).collect();
    // A backup as of the same timestamp as its base would find itself.
    let has_listed_bases = found.iter().all(|(_, m)| {
        m.base.as_ref().is_none_or(|base| {
            base.at != m.at && listed.contains(&(&base.at, &base.digest, &m.start, &m.end))
        })
    });
    // Following a chain reads its manifests again, which in a bucket takes a request for each.
    if has_listed_bases {
        return;
    }
    for (place, _) in found.iter().filter(|(_, manifest)| manifest.base.is_some()) {
        if let Err(error) = place.chain() {
            output::stderr_line(&format!("{place} cannot be restored: {error}"));
        }
    }
}

fn list(global: &Global, place: &Place) -> Result<(), Failure> {
    let found = backups(place)?;
    warn_of_missing_bases(&found);
    found.iter().for_each(|(place, manifest)| warn_of_loss(place, manifest));
    let changes = place.segments()?;
    let has_segments = !changes.numbers().is_empty();
    let coverage = has_segments.then(|| Coverage::new(&changes, &found, false)).transpose()?;
    for line in coverage
        .iter()
        .flat_map(|coverage| [coverage.damage.clone(), segments::gaps(coverage)])
        .flatten()
    {
        output::stderr_line(&line);
    }
    if global.format() == OutputFormat::Json {
        return found.iter().try_for_each(|(place, manifest)| {
            let mut object = facts(place, manifest);
            if let Some(end) = coverage.as_ref().and_then(|coverage| coverage.end_after(manifest)) {
                object["restorable_until"] = end.to_string().into();
            }
            output::json(&object)
        });
    }
    let row = |(place, manifest): &(Place, Manifest)| {
        vec![
            place.to_string(),
            manifest.time.clone(),
            manifest.rows.to_string(),
            output::bytes(manifest.bytes),
            output::bytes(size(manifest)),
            manifest.base.as_ref().map_or_else(String::new, |base| base.name.clone()),
        ]
    };
    let header = ["BACKUP", "AS OF", "ROWS", "DATA", "ON DISK", "BASED ON"];
    output::table(&header, found.iter().map(row).collect())?;
    let mut summary = coverage.iter().flat_map(|coverage| segments::summary(&changes, coverage));
    summary.try_for_each(|line| output::line(&line))
}

fn show(global: &Global, place: &Place) -> Result<(), Failure> {
    let manifest = place.manifest()?;
    warn_of_loss(place, &manifest);
    let encoding = global.encoding();
    let prefix = manifest.prefix();
    if global.format() == OutputFormat::Json {
        let mut object = facts(place, &manifest);
        if let Value::Object(object) = &mut object {
            encoding.field(object, "prefix", &prefix);
            object.insert("settings".to_owned(), json!(manifest.settings));
        }
        return output::json(&object);
    }
    let mut rows = vec![
        vec!["as of".to_owned(), format!("{} (timestamp {})", manifest.time, manifest.at)],
        vec![
            "keys".to_owned(),
            match prefix.is_empty() {
                true => "all".to_owned(),
                false => format!("with the prefix {}", encoding.show(&prefix)),
            },
        ],
        vec!["rows".to_owned(), manifest.rows.to_string()],
        vec!["data".to_owned(), output::bytes(manifest.bytes)],
        vec!["on disk".to_owned(), output::bytes(size(&manifest))],
        vec![
            "based on".to_owned(),
            manifest.base.as_ref().map_or_else(|| "nothing".to_owned(), |base| base.name.clone()),
        ],
        vec!["objects".to_owned(), manifest.objects.len().to_string()],
        vec!["digest".to_owned(), manifest.digest.clone()],
        vec!["cluster".to_owned(), manifest.cluster.clone()],
        vec!["software".to_owned(), manifest.software.clone()],
    ];
    for (name, mut value) in manifest.settings {
        // Every row of a table is as wide as the widest.
        limits::cut_to(&mut value, limits::SHOWN_TEXT_BYTES_MAX);
        rows.push(vec![name, Encoding::Text.show(value.as_bytes())]);
    }
    output::table(&["BACKUP", "VALUE"], rows)
}
