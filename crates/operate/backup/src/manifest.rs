//! The manifest of a backup.

use crate::piece::{ObjectEntry, Piece, span};
use crate::{BackupError, Recovery};
use isotherm_types::{KeyRange, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// Name of its file.
pub(crate) const MANIFEST: &str = "manifest.json";

/// Format of complete backups.
const COMPLETE: u32 = 1;
/// Format of backups that are based on another one. Software that does not know them must not restore them alone.
const BASED: u32 = 2;
/// Format of backups with deadlines or hashes, complete or based. It only makes older software refuse them early: if that software
/// completes a backup that the nodes have copied, such objects get a manifest of an older format.
const EXTENDED: u32 = 3;

/// The field of the file with the SHA-256 of all other fields. The first backups had none. Later formats must compute
/// it in the same way, or this software reports them as damaged.
pub(crate) const CHECKSUM: &str = "checksum";

/// What a backup contains.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Version of this format.
    pub format: u32,
    /// Id of the cluster, in digits.
    pub cluster: String,
    /// Version of the software that made the backup.
    pub software: String,
    /// Timestamp of all rows, in digits.
    pub at: String,
    /// The same timestamp as a time, for people.
    pub time: String,
    /// First key of the span, as hexadecimal.
    pub start: String,
    /// End of the span, which is not part of it, as hexadecimal; empty: the end of the key space.
    pub end: String,
    /// Common prefix of the keys, if the span was given by one, as hexadecimal.
    pub prefix: String,
    /// Number of rows.
    pub rows: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
    /// Digest of the rows without the prefix of their keys (`isotherm_aggregate::Digest`), in digits.
    pub digest: String,
    /// Settings of the cluster that were changed, definitions of indexes among them.
    pub settings: BTreeMap<String, String>,
    /// The backup that the objects change. `None`: they have all rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<BaseBackup>,
    /// The last recovery before its timestamp. Older software ignores this field, and restores the same rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
    /// The objects, in key order.
    pub objects: Vec<ObjectEntry>,
}

/// The backup that another one is based on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaseBackup {
    /// Name of its directory, beside that of the other backup.
    pub name: String,
    /// Its timestamp, in digits.
    pub at: String,
    /// Its digest, in digits.
    pub digest: String,
}

impl BaseBackup {
    pub(crate) fn of(name: &str, manifest: &Manifest) -> Self {
        Self { name: name.to_owned(), at: manifest.at.clone(), digest: manifest.digest.clone() }
    }
}

/// Whether `name` is a plain name: one with a path would lead out of the place of the backup.
pub(crate) fn is_name(name: &str) -> bool {
    !name.contains('/') && !name.starts_with('.')
}

impl Manifest {
    /// Most bytes of the names and values of all settings in a new backup.
    pub const SETTINGS_BYTES_MAX: usize = 32 << 20;

    /// The same manifest for a copy of `span` at `at`, without objects. `prefix` is common to all keys.
    pub fn of(self, at: Timestamp, span: &KeyRange, prefix: &[u8]) -> Self {
        Self {
            format: if self.base.is_some() { BASED } else { COMPLETE },
            at: at.to_string(),
            start: hex::encode(span.start()),
            end: hex::encode(span.end()),
            prefix: hex::encode(prefix),
            ..self
        }
    }

    /// Adds a piece, which follows the earlier ones.
    pub fn add(&mut self, piece: Piece) {
        // The damaged record of a piece can have any numbers.
        self.rows = self.rows.saturating_add(piece.rows);
        self.bytes = self.bytes.saturating_add(piece.bytes);
        if piece.is_extended {
            self.format = EXTENDED;
        }
        self.objects.extend(piece.objects);
    }

    /// The timestamp of all rows; the largest one if it is unreadable.
    pub fn timestamp(&self) -> Timestamp {
        Timestamp(self.at.parse().unwrap_or(u64::MAX))
    }

    /// Whether its rows are of a time between a recovery and the acknowledgement of its possible loss.
    pub fn follows_loss(&self) -> bool {
        self.recovery.is_some_and(|recovery| recovery.is_open_at(self.timestamp()))
    }

    /// The common prefix of the keys.
    pub fn prefix(&self) -> Vec<u8> {
        hex::decode(&self.prefix).unwrap_or_default()
    }

    /// Bounds of the ranges that the backup was made from, except for the first.
    pub fn range_bounds(&self) -> Vec<Vec<u8>> {
        // Each range has a piece, whose first object has the number 0.
        let firsts = self.objects.iter().filter(|object| object.name.ends_with("-00000.rows"));
        firsts.skip(1).filter_map(|object| hex::decode(&object.start).ok()).collect()
    }

    /// The span of the backup.
    pub fn span(&self) -> Option<KeyRange> {
        span(&self.start, &self.end)
    }

    /// The content of the file.
    pub(crate) fn to_json(&self) -> Value {
        let mut json = serde_json::to_value(self).expect("texts and numbers");
        json[CHECKSUM] = checksum(&mut json);
        json
    }

    /// The manifest in the file of the backup at `place`. Fails if it is damaged or has a newer format.
    pub(crate) fn from_json(
        mut fields: Map<String, Value>,
        place: &str,
    ) -> Result<Self, BackupError> {
        let damaged = |why: String| BackupError::damaged(&format!("{place}/{MANIFEST}"), why);
        let (stored, mut json) = (fields.remove(CHECKSUM), Value::from(fields));
        if stored.is_some_and(|stored| stored != checksum(&mut json)) {
            return Err(damaged("its checksum does not match".to_owned()));
        }
        // A newer format can have other fields, so this check precedes decoding.
        if let Some(format) = json["format"].as_u64().filter(|format| *format > u64::from(EXTENDED))
        {
            return Err(BackupError::NewerFormat { place: place.to_owned(), format });
        }
        let manifest: Self =
            serde_json::from_value(json).map_err(|error| damaged(error.to_string()))?;
        manifest.check().map(|()| manifest).map_err(damaged)
    }

    /// Whether the objects cover the span without a gap, and all texts have the right form.
    fn check(&self) -> Result<(), String> {
        if ![COMPLETE, BASED, EXTENDED].contains(&self.format) {
            return Err(format!("unknown format {}", self.format));
        }
        let is_based = self.format == BASED || (self.format == EXTENDED && self.base.is_some());
        if is_based != self.base.as_ref().is_some_and(|base| is_name(&base.name)) {
            return Err("it does not name the backup that it is based on".to_owned());
        }
        let is_key = |text: &String| hex::decode(text).is_ok();
        if self.span().is_none() || !is_key(&self.prefix) || self.digest.parse::<u128>().is_err() {
            return Err("its span or its digest is unreadable".to_owned());
        }
        let mut next = &self.start;
        for object in &self.objects {
            if object.start != *next || object.span().is_none() {
                return Err(format!("{} does not continue the object before it", object.name));
            }
            // A name from elsewhere must not lead out of the directory.
            if !is_name(&object.name) {
                return Err(format!("{:?} is not the name of an object", object.name));
            }
            next = &object.end;
        }
        let sum =
            |of: fn(&ObjectEntry) -> u64| self.objects.iter().map(of).fold(0, u64::saturating_add);
        let has_all_rows =
            sum(|object| object.rows) == self.rows && sum(|object| object.bytes) == self.bytes;
        if !self.objects.is_empty() && *next != self.end
            || self.base.is_none() && !has_all_rows
            || sum(|object| object.size) == u64::MAX
        {
            return Err("objects are missing".to_owned());
        }
        Ok(())
    }
}

/// SHA-256 of `json` without spaces and with its fields in the order of their names.
pub(crate) fn checksum(json: &mut Value) -> Value {
    json.sort_all_objects();
    hex::encode(Sha256::digest(json.to_string())).into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn no_flipped_bit_gives_another_manifest() {
        let settings = [("history.retention".to_owned(), "10m".to_owned())].into();
        let manifest = Manifest { digest: "1234".to_owned(), settings, ..Manifest::default() };
        let manifest = manifest.of(Timestamp(77), &KeyRange::all(), b"");
        let read = |file: &[u8]| Manifest::from_json(serde_json::from_slice(file).ok()?, "").ok();
        assert_eq!(
            read(&serde_json::to_vec(&manifest).unwrap()).unwrap(),
            manifest,
            "without a checksum"
        );
        let file = serde_json::to_vec_pretty(&manifest.to_json()).unwrap();
        assert_eq!(read(&file).unwrap(), manifest);
        for bit in 0..8 * file.len() {
            let mut file = file.clone();
            file[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&file).is_none_or(|read| read == manifest), "{}", file.escape_ascii());
        }
    }
}
