//! The manifest of a segment: all changes of a span between two timestamps.

use crate::manifest::{CHECKSUM, checksum, is_name};
use crate::{BackupError, Manifest, ObjectEntry, Recovery, Result};
use isotherm_types::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The name of saved settings does not begin with the number of a segment, because older software would delete the file with that segment.
pub(crate) const SETTINGS_PREFIX: &str = "settings-";

/// An object with a row for each setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedSettings {
    /// The settings were changed between this timestamp and the end of the segment that has stored them.
    pub after: u64,
    /// Their file, in the folder of the segments.
    pub object: ObjectEntry,
}

/// Settings that were read more than this after an instant can have the very mistake that a restore is meant to avoid.
const SETTINGS_LATER_MS_MAX: u64 = 60_000;

/// All changes above the timestamp `after` and up to `until`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    /// Version of this format.
    pub format: u32,
    /// Id of the cluster, in digits.
    pub cluster: String,
    /// Common prefix of the keys, which defines the span, as hexadecimal.
    pub prefix: String,
    /// Its number: the end of the segment before it, or 0. Only one file can have this name, so segments cannot fork.
    pub follows: u64,
    /// The timestamp at which it begins. It is above `follows` after a gap.
    pub after: u64,
    /// The timestamp at which it ends.
    pub until: u64,
    /// Number of rows in the span at `until`.
    pub rows: u64,
    /// Their digest, as in [`Manifest::digest`].
    pub digest: String,
    /// The changes, those of each key in the order of their timestamps. Unless it is merged, each object is sorted by key.
    pub objects: Vec<ObjectEntry>,
    /// The last recovery before it. Older software ignores this field and the next, and restores the same rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
    /// The settings at its beginning, and then those at its end if they differ.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<SavedSettings>,
}

impl Segment {
    const FORMAT: u32 = 1;
    /// Format of merged segments. Software that does not know under which number they are filed would call them damaged.
    const MERGED: u32 = 2;

    /// A segment without changes that begins with the rows of `backup`.
    pub fn after_backup(backup: &Manifest, follows: u64) -> Self {
        Self {
            format: Self::FORMAT,
            cluster: backup.cluster.clone(),
            prefix: backup.prefix.clone(),
            follows,
            after: backup.timestamp().get(),
            until: backup.timestamp().get(),
            rows: backup.rows,
            digest: backup.digest.clone(),
            objects: Vec::new(),
            recovery: backup.recovery,
            settings: Vec::new(),
        }
    }

    /// A segment without changes that continues this one.
    pub fn successor(&self) -> Self {
        let settings = Vec::from_iter(self.settings.last().cloned());
        Self {
            format: Self::FORMAT,
            follows: self.until,
            after: self.until,
            objects: Vec::new(),
            settings,
            ..self.clone()
        }
    }

    /// The segment from `first` to `last`, still without its objects.
    pub(crate) fn merged(first: &Self, last: &Self) -> Self {
        Self {
            format: Self::MERGED,
            follows: first.follows,
            after: first.after,
            objects: Vec::new(),
            ..last.clone()
        }
    }

    /// Whether one segment can stand for this one and `next`. Which settings and which recovery an instant has depends on
    /// the bounds of the segment in which they change, so that one stays.
    pub(crate) fn merges_with(&self, next: &Self) -> bool {
        [next.follows, next.after] == [self.until; 2]
            && (&next.cluster, &next.prefix) == (&self.cluster, &self.prefix)
            && next.recovery == self.recovery
            && next.settings == self.settings
            && self.settings.iter().all(|saved| saved.after < self.after)
    }

    /// Bytes of the keys and values of its changes.
    pub(crate) fn bytes(&self) -> u64 {
        self.objects.iter().map(|object| object.bytes).fold(0, u64::saturating_add)
    }

    /// The settings for the instant `at`, which lies in it. If they may have changed before `at`, also the timestamp until which
    /// they are known to have applied.
    pub fn settings_at(&self, at: Timestamp) -> Option<(&SavedSettings, Option<Timestamp>)> {
        let mut earlier = self.settings.iter().rev().filter(|saved| saved.after < at.get());
        let newest = earlier.next()?;
        if newest.after >= self.after && at < Timestamp(self.until).minus_ms(SETTINGS_LATER_MS_MAX)
        {
            return Some((earlier.next()?, Some(Timestamp(newest.after))));
        }
        Some((newest, None))
    }

    /// The common prefix of the keys.
    pub fn prefix(&self) -> Vec<u8> {
        hex::decode(&self.prefix).unwrap_or_default()
    }

    /// Whether `backup` is of the same cluster and keys.
    pub fn belongs_to(&self, backup: &Manifest) -> bool {
        self.cluster == backup.cluster && self.prefix == backup.prefix
    }

    /// Name of the next object. `writer` is another random number for every attempt to write the segment.
    pub fn next_object_name(&self, writer: u32) -> String {
        format!("{:020}-{writer:08x}-{:05}.rows", self.follows, self.objects.len())
    }

    /// The content of the file.
    pub(crate) fn to_json(&self) -> Value {
        let mut json = serde_json::to_value(self).expect("texts and numbers");
        json[CHECKSUM] = checksum(&mut json);
        json
    }

    /// The segment in the file `name`. Fails if it is damaged or has a newer format.
    pub(crate) fn from_json(mut fields: Map<String, Value>, name: &str) -> Result<Self> {
        let (stored, mut json) = (fields.remove(CHECKSUM), Value::from(fields));
        if stored != Some(checksum(&mut json)) {
            return Err(BackupError::damaged(name, "its checksum does not match"));
        }
        if let Some(format) = json["format"].as_u64().filter(|own| *own > u64::from(Self::MERGED)) {
            return Err(BackupError::NewerFormat { place: name.to_owned(), format });
        }
        let segment: Self = serde_json::from_value(json)
            .map_err(|error| BackupError::damaged(name, error.to_string()))?;
        let is_valid = [Self::FORMAT, Self::MERGED].contains(&segment.format)
            && segment.follows <= segment.after
            && segment.after < segment.until
            && hex::decode(&segment.prefix).is_ok()
            && segment.digest.parse::<u128>().is_ok()
            && segment.objects.iter().all(|object| is_name(&object.name))
            && segment.settings.iter().all(|saved| is_name(&saved.object.name));
        if !is_valid {
            return Err(BackupError::damaged(name, "one of its fields has an impossible value"));
        }
        Ok(segment)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn sample() -> Segment {
        let backup = Manifest { at: "7".into(), digest: "12".into(), ..Manifest::default() };
        Segment { until: 9, ..Segment::after_backup(&backup, 0) }
    }

    #[test]
    fn no_flipped_bit_gives_another_segment() {
        let read = |file: &[u8]| Segment::from_json(serde_json::from_slice(file).ok()?, "").ok();
        let file = serde_json::to_vec_pretty(&sample().to_json()).unwrap();
        assert_eq!(read(&file), Some(sample()));
        for bit in 0..8 * file.len() {
            let mut file = file.clone();
            file[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&file).is_none_or(|read| read == sample()), "{}", file.escape_ascii());
        }
    }

    #[test]
    fn instant_gets_no_settings_from_long_after_it() {
        let second = |number: u64| Timestamp::from_physical_ms(1000 * number);
        let object = crate::ObjectWriter::default().finish(String::new(), b"", b"").1;
        let [old, new] =
            [1, 200].map(|at| SavedSettings { after: second(at).get(), object: object.clone() });
        let (after, until) = (second(100).get(), second(900).get());
        let segment =
            Segment { after, until, settings: vec![old.clone(), new.clone()], ..sample() };
        assert_eq!(segment.settings_at(second(150)), Some((&old, None)));
        assert_eq!(segment.settings_at(second(500)), Some((&old, Some(second(200)))));
        assert_eq!(segment.settings_at(second(890)), Some((&new, None)));
    }

    #[test]
    fn segment_of_a_newer_format_is_not_called_damaged() {
        let newer = Segment { format: 3, ..sample() };
        let read = Segment::from_json(serde_json::from_value(newer.to_json()).unwrap(), "");
        assert!(matches!(read, Err(BackupError::NewerFormat { format: 3, .. })));
    }
}
