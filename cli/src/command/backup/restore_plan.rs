//! Checks the backup, the cluster and the rights for a restore. This is all that `--dry-run` does, and every restore
//! begins with it.

use super::restore_settings;
use crate::args::Restore;
use crate::command::at::{ReadTime, time};
use crate::failure::{CONDITION, Failure, NOT_FOUND, UNHEALTHY};
use crate::output;
use crate::text::Encoding;
use bytes::Bytes;
use futures::{StreamExt, stream};
use isotherm_backup::{BackupError, Manifest, Place, Rows};
use isotherm_client::aggregate::Digest;
use isotherm_client::{Client, ErrorKind, ScanOptions, Write};
use isotherm_copier::digest;
use isotherm_types::{Key, KeyRange, Timestamp, limits};
use std::collections::BTreeSet;

/// Trial writes that are in flight at once. The response to each can contain a value.
const PROBES_AT_ONCE: usize = 16;

/// Where the rows go.
pub struct Target {
    /// Length of the prefix that the keys lose.
    old: usize,
    /// Prefix that they get instead.
    pub new: Bytes,
    pub span: KeyRange,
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

    pub fn key(&self, key: &[u8]) -> Key {
        [&self.new, key.get(self.old..).unwrap_or_default()].concat().into()
    }
}

/// A restore whose preconditions hold.
pub struct RestorePlan {
    /// The chosen backup, and those that it is based on.
    pub chain: Vec<(Place, Manifest)>,
    pub target: Target,
    /// The keys of the target at which the ranges of the backup begin.
    pub bounds: Vec<Key>,
    /// Whether the target has rows now.
    pub has_rows: bool,
    /// Whether this client may split ranges.
    pub is_admin: bool,
}

impl RestorePlan {
    /// Changes no row, range or setting.
    pub async fn check(
        client: &Client,
        encoding: Encoding,
        args: &Restore,
    ) -> Result<Self, Failure> {
        let place = Place::parse(&args.place)?;
        let chain = match ReadTime::resolve(client, args.at.clone()).await?.at() {
            Some(at) => newest_until(&place, at)?.chain()?,
            None => place.chain()?,
        };
        let manifest = &chain[0].1;
        let into = args.into.as_deref().map(|prefix| encoding.parse(prefix)).transpose()?;
        let target = Target::of(manifest, into)?;
        // First, because it can take hours, in which the cluster and the rights can change.
        tokio::task::block_in_place(|| check_rows(&chain, &target))?;
        // Fails if a node does not know the digest yet.
        digest(client, &[KeyRange::point(&target.new)], None, target.new.len()).await?;
        let has_rows = !is_empty(client, &target.span).await?;
        if has_rows {
            check_flags(args, &target)?;
        }
        if args.settings {
            restore_settings::check(client, manifest).await?;
        }
        let is_admin = match client.admin().status().await {
            Err(error) if error.kind == ErrorKind::Condition => false,
            status => status.map(|_| true)?,
        };
        check_writes(client, &target, is_admin).await?;
        // A bound need not be the key of a row, so it can become too long although all rows fit.
        let mut bounds: Vec<Key> =
            manifest.range_bounds().iter().map(|key| target.key(key)).collect();
        bounds.retain(|key| is_key(key));
        if !is_admin && !bounds.is_empty() {
            output::stderr_line(
                "the ranges are not divided as in the backup: that needs the role admin",
            );
        }
        Ok(Self { chain, target, bounds, has_rows, is_admin })
    }
}

fn is_key(key: &[u8]) -> bool {
    (1..=limits::KEY_BYTES_MAX).contains(&key.len())
}

/// Fails unless the flags allow a restore into a target that has rows.
fn check_flags(args: &Restore, target: &Target) -> Result<(), Failure> {
    if !args.overwrite && !args.resume {
        let why = "there are rows where the backup would be restored to: remove them with --overwrite, choose another \
                   place with --into, or complete an interrupted restore with --resume";
        return Err(Failure::new(CONDITION, why));
    }
    // Most likely a variable of a script is not set.
    if args.overwrite && target.new.is_empty() && args.into.is_some() {
        return Err(Failure::usage(
            "with an empty --into, --overwrite would remove all rows of the cluster: name a prefix, leave out --into, \
             or run `isotherm delete --all` first",
        ));
    }
    Ok(())
}

/// Sends every range of the target a write whose condition does not hold. It is refused like the restored rows would be:
/// without the right, without a quorum, or by a full disk, which still accepts deletions.
async fn check_writes(client: &Client, target: &Target, is_admin: bool) -> Result<(), Failure> {
    // Rights are granted for prefixes, so the right to write a key extends to all keys that begin with it.
    let mut keys = vec![target.new.clone()];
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
        if let Err(mut error) = outcome {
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
    let (mut rows, mut sum, mut buffer) = (0_u64, Digest::default(), Vec::new());
    for row in Rows::new(chain, &KeyRange::all())? {
        let row = row?;
        let key = target.key(&row.key);
        if !is_key(&key) {
            let (bytes, max) = (key.len(), limits::KEY_BYTES_MAX);
            return Err(Failure::usage(format!(
                "with --into a key would have {bytes} bytes: keys have 1 to {max}"
            )));
        }
        rows += 1;
        sum.add(&key[target.new.len()..], &row.value, &mut buffer);
    }
    let (place, manifest) = &chain[0];
    if rows != manifest.rows || sum.to_string() != manifest.digest {
        let why = format!(
            "{place} is damaged: it has {rows} rows with the digest {sum}, but its manifest says {} with {}",
            manifest.rows, manifest.digest
        );
        return Err(Failure::new(UNHEALTHY, why));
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
