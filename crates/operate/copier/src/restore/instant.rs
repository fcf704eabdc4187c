//! The rows at an instant after a backup, and their proof.

use crate::completion::time_of;
use isotherm_backup::{BackupError, BackupReader, Manifest, Place, Replay, Result};
use isotherm_client::aggregate::Digest;
use isotherm_types::{KeyRange, Timestamp};

/// The chain with the rows at `at`, of the chain of a backup and the changes since. Its first manifest describes these rows,
/// and has no objects. Blocks the thread.
///
/// Only the end of a segment has a digest. So this fails unless the same files, with the rest of the last segment, give that.
pub fn chain_at(
    backup: Vec<(Place, Manifest)>,
    replay: &Replay,
    at: Timestamp,
) -> Result<Vec<(Place, Manifest)>> {
    let (place, manifest) = backup[0].clone();
    let prefix_len = manifest.prefix().len();
    let mut chain = replay.layers.clone();
    chain.extend(backup);
    let mut found = totals(&[&replay.rest[..], &chain[..]].concat(), prefix_len)?;
    let last = &replay.last;
    if found.rows != last.rows || found.digest.to_string() != last.digest {
        let name = format!("a segment between {place} and timestamp {}", last.until);
        let why = format!(
            "they give {} rows with the digest {}, but the last one says {} with {}",
            found.rows, found.digest, last.rows, last.digest
        );
        return Err(BackupError::Damaged { name, why });
    }
    if !replay.rest.is_empty() {
        found = totals(&chain, prefix_len)?;
    }
    let manifest = Manifest {
        at: at.to_string(),
        time: time_of(at),
        rows: found.rows,
        bytes: found.bytes,
        digest: found.digest.to_string(),
        objects: Vec::new(),
        recovery: last.recovery.or(manifest.recovery),
        ..manifest
    };
    chain.insert(0, (place, manifest));
    Ok(chain)
}

#[derive(Default)]
struct Totals {
    rows: u64,
    bytes: u64,
    digest: Digest,
}

fn totals(chain: &[(Place, Manifest)], prefix_len: usize) -> Result<Totals> {
    let (mut totals, mut buffer) = (Totals::default(), Vec::new());
    for row in BackupReader::new(chain, &KeyRange::all())? {
        let row = row?;
        totals.rows += 1;
        totals.bytes += (row.key.len() + row.value.len()) as u64;
        let rest = row.key.get(prefix_len..).unwrap_or_default();
        totals.digest.add_typed(rest, &row.value, row.kind, row.expires_at, &mut buffer);
    }
    Ok(totals)
}
