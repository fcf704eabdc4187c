//! Checks the backup, the cluster and the rights for a restore. This is all that a dry run does, and every restore
//! begins with it.

use super::additions::{self, Additions, Choice, TablesOfRows};
use super::chosen::ChosenBackup;
use super::empty::is_empty;
use super::error::RestoreError;
use super::event::RestoreWarning;
use super::options::{ExistingRows, RestoreOptions};
use super::settings::{self, Settings};
use crate::completion::time_of;
use crate::digest::digest;
use crate::tables::needs_write_by_table;
use bytes::Bytes;
use futures::{StreamExt, stream};
use isotherm_backup::{BackupError, BackupReader, Manifest, Place};
use isotherm_client::aggregate::Digest;
use isotherm_client::{Client, ErrorKind, Write};
use isotherm_task::blocking;
use isotherm_types::settings::REDIS_PREFIXES;
use isotherm_types::{Key, KeyRange, Timestamp, limits};
use tokio_util::sync::CancellationToken;

/// Trial writes that are in flight at once. The response to each can contain a value.
const PROBES_AT_ONCE: usize = 16;

/// Where the rows go.
#[derive(Clone)]
pub struct Target {
    /// Length of the prefix that the keys lose.
    old: usize,
    /// Prefix that they get instead.
    pub new: Bytes,
    pub span: KeyRange,
}

impl Target {
    fn of(manifest: &Manifest, into: Option<Bytes>) -> Result<Self, RestoreError> {
        let prefix: Bytes = manifest.prefix().into();
        let span = manifest.span().ok_or(RestoreError::UnreadableSpan)?;
        Ok(match into {
            None => Self { old: prefix.len(), new: prefix, span },
            Some(new) => Self { old: prefix.len(), span: KeyRange::prefix(&new), new },
        })
    }

    /// The target of those keys of the backup that are in `span`.
    fn part(&self, manifest: &Manifest, span: &KeyRange) -> Option<Self> {
        let all = manifest.span()?;
        let part = all.intersect(span)?;
        // The end of a prefix is the only bound that does not begin with it.
        let end =
            if part.end() == all.end() { self.span.end().clone() } else { self.key(part.end()) };
        Some(Self { span: KeyRange::new(self.key(part.start()), end).ok()?, ..self.clone() })
    }

    pub fn key(&self, key: &[u8]) -> Key {
        [&self.new, key.get(self.old..).unwrap_or_default()].concat().into()
    }
}

/// The rows of a backup that are restored.
#[derive(Debug, Clone, Copy, Default)]
pub struct RestoredRows {
    /// Their number.
    pub rows: u64,
    /// Size of their keys and values.
    pub bytes: u64,
    /// Their digest.
    pub digest: Digest,
    /// The earliest of their deadlines.
    pub first_deadline: Option<Timestamp>,
}

/// A restore whose preconditions hold. They held at the time of the check, so it should be run soon.
pub struct RestorePlan {
    pub(super) client: Client,
    pub(super) backup: ChosenBackup,
    pub(super) options: RestoreOptions,
    pub(super) target: Target,
    pub(super) content: RestoredRows,
    /// The settings to write.
    pub(super) settings: Settings,
    pub(super) additions: Additions,
    /// The keys of the target at which the ranges of the backup begin.
    pub(super) bounds: Vec<Key>,
    /// Whether the target has rows now.
    pub(super) has_rows: bool,
    /// Whether this client may split ranges.
    pub(super) is_admin: bool,
    /// The `redis.prefixes` of the backup, if the restored rows need it and the cluster will not have it.
    redis_prefixes: Option<String>,
}

impl RestorePlan {
    /// Changes no row, range or setting.
    pub async fn check(
        client: &Client,
        backup: &ChosenBackup,
        options: RestoreOptions,
    ) -> Result<Self, RestoreError> {
        let manifest = backup.manifest();
        let whole = Target::of(manifest, options.into.clone())?;
        let target = whole.part(manifest, &options.span).ok_or(RestoreError::OutsideBackup)?;
        let saved = match backup.settings().await {
            // The settings then only decide about a warning, which is no reason to fail the restore of the rows.
            Err(_) if !options.uses_settings() => manifest.settings.clone(),
            saved => saved.map_err(|error| RestoreError::UnreadableSettings(Box::new(error)))?,
        };
        let span = manifest.span().and_then(|all| all.intersect(&options.span));
        let tables = TablesOfRows::new(&saved, &span.ok_or(RestoreError::OutsideBackup)?);
        // First, because it can take hours, in which the cluster and the rights can change.
        let (content, tables) =
            check_rows_on_thread(backup.clone(), target.clone(), tables).await?;
        // Fails if a node does not know the digest yet.
        digest(client, &[KeyRange::point(&target.new)], None, target.new.len()).await?;
        let has_rows = !is_empty(client, &target.span).await?;
        if has_rows {
            check_options(&options, &target)?;
        }
        let is_admin = match client.admin().status().await {
            Err(error) if error.kind == ErrorKind::Condition => false,
            status => status.map(|_| true)?,
        };
        let choice = Choice { options: &options, manifest, tables, is_admin };
        let (settings, additions) = additions::choose(client, saved.clone(), choice).await?;
        // Trial writes prove a right only for a whole prefix, not for the keys between two bounds.
        check_writes(client, if is_admin { &target } else { &whole }, is_admin).await?;
        let mut bounds = backup.range_bounds();
        bounds.retain(|key| options.span.contains(key) && key != options.span.start());
        // A bound need not be the key of a row, so it can become too long although all rows fit.
        let bounds: Vec<Key> =
            bounds.iter().map(|key| target.key(key)).filter(|key| is_key(key)).collect();
        let sets_prefixes = options.settings && saved.contains_key(REDIS_PREFIXES.name);
        let redis_prefixes = match sets_prefixes || options.into.is_some() {
            true => None,
            false => settings::other_redis_prefixes(client, &saved, &target.span).await?,
        };
        let (client, backup) = (client.clone(), backup.clone());
        Ok(Self {
            client,
            backup,
            options,
            target,
            content,
            settings,
            additions,
            bounds,
            has_rows,
            is_admin,
            redis_prefixes,
        })
    }

    /// The rows that are restored.
    pub fn content(&self) -> RestoredRows {
        self.content
    }

    /// The tables and revocations that it adds to the cluster.
    pub fn additions(&self) -> &Additions {
        &self.additions
    }

    /// The prefix of the restored keys.
    pub fn prefix(&self) -> &Bytes {
        &self.target.new
    }

    /// The keys of the cluster that it can change.
    pub fn span(&self) -> &KeyRange {
        &self.target.span
    }

    /// Whether the target has rows, which the restore removes or writes over.
    pub fn has_rows(&self) -> bool {
        self.has_rows
    }

    /// What the restore will leave out, as far as that is known before it runs.
    pub fn warnings(&self) -> impl Iterator<Item = RestoreWarning> {
        let ranges =
            (!self.is_admin && !self.bounds.is_empty()).then_some(RestoreWarning::NotAdmin);
        let older =
            self.backup.older_settings.filter(|_| self.options.uses_settings()).map(time_of);
        ranges
            .into_iter()
            .chain(older.map(RestoreWarning::OlderSettings))
            .chain(self.redis_prefixes.clone().map(RestoreWarning::RedisPrefixes))
    }
}

fn is_key(key: &[u8]) -> bool {
    (1..=limits::KEY_BYTES_MAX).contains(&key.len())
}

/// Fails unless the options allow a restore into a target that has rows.
fn check_options(options: &RestoreOptions, target: &Target) -> Result<(), RestoreError> {
    match options.existing {
        ExistingRows::Refuse => Err(RestoreError::NotEmpty),
        // Most likely a variable of a script is not set.
        ExistingRows::Remove if target.new.is_empty() && options.into.is_some() => {
            Err(RestoreError::EmptyPrefix)
        }
        ExistingRows::Remove | ExistingRows::Resume => Ok(()),
    }
}

/// Sends every range of the target a write whose condition does not hold. It is refused like the restored rows would be:
/// without the right, without a quorum, or by a full disk, which still accepts deletions.
async fn check_writes(
    client: &Client,
    target: &Target,
    is_admin: bool,
) -> Result<(), RestoreError> {
    // Rights are granted for prefixes, so the right to write a key extends to all keys that begin with it.
    let mut keys = vec![target.new.clone()];
    if *target.span.start() != target.new {
        keys.push(target.span.start().clone());
    }
    if target.new.is_empty() {
        let last = if is_admin { 0 } else { u8::MAX };
        keys.extend((0..=last).map(|byte| Key::from(vec![byte])));
    }
    let ranges = client.admin().ranges(&target.span).await?;
    keys.extend(ranges.iter().map(|range| range.descriptor.span.start().clone()));
    keys.retain(|key| is_key(key) && target.span.contains(key));
    let value = Bytes::copy_from_slice(&rand::random::<u128>().to_be_bytes());
    let probe = |key: Key| {
        client.write_all(vec![Write::Cas {
            key,
            expected: Some(value.clone()),
            value: value.clone(),
        }])
    };
    let mut probes = stream::iter(keys).map(probe).buffer_unordered(PROBES_AT_ONCE);
    while let Some(outcome) = probes.next().await {
        // A table judges a write last, and takes the restored rows although it refuses this one.
        let outcome = outcome.err().filter(|error| {
            error.violation().is_none() || (!is_admin && needs_write_by_table(error))
        });
        if let Some(mut error) = outcome {
            // It changes nothing, even if it is applied.
            if error.kind == ErrorKind::Indeterminate {
                error.kind = ErrorKind::Unavailable;
            }
            error.message = format!("no row was changed, because a trial write failed: {error}");
            return Err(error.into());
        }
    }
    Ok(())
}

/// Runs [`check_rows`] on a thread, which ends if the future is dropped.
async fn check_rows_on_thread(
    backup: ChosenBackup,
    target: Target,
    mut tables: TablesOfRows,
) -> Result<(RestoredRows, TablesOfRows), RestoreError> {
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    blocking(move || {
        let content = check_rows(&backup.chain, &target, &mut tables, &stop)?;
        Ok((content, tables))
    })
    .await?
}

/// Reads all rows before the first one is written, so that a backup that cannot be restored changes nothing.
fn check_rows(
    chain: &[(Place, Manifest)],
    target: &Target,
    tables: &mut TablesOfRows,
    stop: &CancellationToken,
) -> Result<RestoredRows, RestoreError> {
    let mut content = RestoredRows::default();
    let (mut rows, mut sum, mut buffer) = (0_u64, Digest::default(), Vec::new());
    for row in BackupReader::new(chain, &KeyRange::all())? {
        if stop.is_cancelled() {
            return Err(RestoreError::Interrupted);
        }
        let row = row?;
        let key = target.key(&row.key);
        if !is_key(&key) && target.span.contains(&key) {
            return Err(RestoreError::KeyLength(key.len()));
        }
        rows += 1;
        sum.add_typed(&key[target.new.len()..], &row.value, row.kind, row.expires_at, &mut buffer);
        if target.span.contains(&key) {
            tables.note(&row.key, &row.value, row.kind);
            content.rows += 1;
            content.bytes += (row.key.len() + row.value.len()) as u64;
            content.first_deadline = content.first_deadline.into_iter().chain(row.expires_at).min();
            content.digest.add_typed(
                &key[target.new.len()..],
                &row.value,
                row.kind,
                row.expires_at,
                &mut buffer,
            );
        }
    }
    let (place, manifest) = &chain[0];
    if rows != manifest.rows || sum.to_string() != manifest.digest {
        let why = format!(
            "it has {rows} rows with the digest {sum}, but its manifest says {} with {}",
            manifest.rows, manifest.digest
        );
        return Err(BackupError::Damaged { name: place.to_string(), why }.into());
    }
    Ok(content)
}
