//! The files of the segments in a directory of backups.
//!
//! Their folder has neither `manifest.json` nor `plan.json`, so software that knows no segments ignores it.

use super::listing::{manifest_number, name_of, number_of, segments_in};
use super::{JSON_BYTES_MAX, Place, READS_AT_ONCE};
use crate::segment::SETTINGS_PREFIX;
use crate::{BackupError, Manifest, ObjectEntry, Result, Segment};
use isotherm_types::Timestamp;
use std::collections::{BTreeMap, HashSet};
use std::io::{self, ErrorKind};
use std::time::{SystemTime, UNIX_EPOCH};

/// The segments of each hour are merged.
pub(super) const HOUR_MS: u64 = 3_600_000;

const FOLDER: &str = "segments";
/// A segment without changes after the newest one. It is replaced, so that an idle cluster adds no files.
const IDLE: &str = "idle.json";
/// How often a reader lists the segments again, because merges have deleted files under it.
pub(crate) const RELISTINGS_MAX: usize = 8;
/// Least age of a backup before a new one is worth its cost. However small the rows are, a prune that keeps some backups
/// must keep as many days.
const BACKUP_AGE_MIN_MS: u64 = 24 * 3_600_000;

/// The segments that a directory had when it was listed. All methods block the thread.
#[derive(Debug)]
pub struct Segments {
    folder: Place,
    /// Sorted names of all files.
    pub(super) files: Vec<String>,
    /// Sorted numbers of the segments.
    numbers: Vec<u64>,
    /// For the number of each merged segment, the one that it is filed under.
    pub(super) merged: BTreeMap<u64, u64>,
    idle: Option<Segment>,
}

impl Place {
    /// Lists the segments in this directory of backups.
    pub fn segments(&self) -> Result<Segments> {
        Segments::list(Self { storage: self.storage.folder(FOLDER) })
    }

    /// Whether its store replaces a file that it is told to write only if it is absent, so that two followers could fork.
    pub fn ignores_conditions(&self) -> Result<bool> {
        self.storage.folder(FOLDER).ignores_conditions().map_err(self.at(FOLDER))
    }

    pub(super) fn segment(&self, name: &str) -> Result<Option<Segment>> {
        self.segment_of(name, self.storage.read(name, JSON_BYTES_MAX))
    }

    /// Reads several manifests at the same time.
    pub(super) fn segments_named(&self, names: &[String]) -> Vec<Result<Option<Segment>>> {
        let files: Vec<_> = names.iter().map(|name| (&**name, JSON_BYTES_MAX)).collect();
        let reads = names.iter().zip(self.storage.read_all(&files));
        reads.map(|(name, read)| self.segment_of(name, read)).collect()
    }

    fn segment_of(&self, name: &str, read: io::Result<Vec<u8>>) -> Result<Option<Segment>> {
        let fields = self.json_of(name, read)?;
        fields.map(|fields| Segment::from_json(fields, &format!("{self}/{name}"))).transpose()
    }
}

impl Segments {
    fn list(folder: Place) -> Result<Self> {
        // Before the listing, which then has all segments that precede it.
        let idle = match folder.segment(IDLE) {
            // The idle segment has no changes, and a follower replaces a damaged one.
            Err(error) if error.is_damage() => None,
            idle => idle?,
        };
        let files = match folder.names() {
            Err(BackupError::File { source, .. }) if source.kind() == ErrorKind::NotADirectory => {
                Vec::new()
            }
            files => files?,
        };
        let (numbers, merged) = segments_in(&folder, &files)?;
        let idle = idle.filter(|idle| numbers.last().is_some_and(|last| *last < idle.follows));
        Ok(Self { folder, files, numbers, merged, idle })
    }

    /// A new listing, if a merge or a prune has changed the segments of this one.
    pub(crate) fn relisted(&self) -> Result<Option<Self>> {
        let new = Self::list(self.folder.clone())?;
        let is_same = new.numbers.starts_with(&self.numbers) && new.merged == self.merged;
        Ok((!is_same).then_some(new))
    }

    /// Calls `read`, and again with a new listing if what looks like damage can be the work of a merge.
    pub fn despite_merges<T>(&self, mut read: impl FnMut(&Self) -> Result<T>) -> Result<T> {
        let (mut result, mut relisted) = (read(self), None::<Self>);
        for _ in 0..RELISTINGS_MAX {
            if !result.as_ref().is_err_and(BackupError::is_damage) {
                break;
            }
            let Some(new) = relisted.as_ref().unwrap_or(self).relisted()? else { break };
            result = read(&new);
            relisted = Some(new);
        }
        result
    }

    /// The folder with the objects of the segments.
    pub fn folder(&self) -> &Place {
        &self.folder
    }

    /// The numbers of the segments ([`Segment::follows`]), ascending.
    pub fn numbers(&self) -> &[u64] {
        &self.numbers
    }

    /// The time without changes after the newest segment.
    pub fn idle(&self) -> Option<&Segment> {
        self.idle.as_ref()
    }

    /// The newest segment, or the time without changes after it.
    pub fn newest(&self) -> Result<Option<Segment>> {
        match &self.idle {
            Some(idle) => Ok(Some(idle.clone())),
            None => self.last(),
        }
    }

    /// The newest segment that has a number.
    pub fn last(&self) -> Result<Option<Segment>> {
        self.numbers.last().map(|number| self.read(*number)).transpose()
    }

    /// The newest segment that begins before `at`. Fails if a missing one may be newer.
    pub fn newest_before(&self, at: Timestamp) -> Result<Option<Segment>> {
        let idle = self.idle.as_ref().map(|idle| idle.follows);
        // Where the segment before a later one has to end.
        let mut end = self.numbers.iter().copied().chain(idle).find(|number| *number >= at.get());
        for segment in self.newest_first(at) {
            let segment = segment?;
            if segment.after < at.get() {
                return match end.filter(|end| segment.until < at.get().min(*end)) {
                    Some(end) => Err(self.missing(segment.until, end)),
                    None => Ok(Some(segment)),
                };
            }
            end = end.into_iter().chain([segment.follows]).min();
        }
        match end.filter(|end| *end >= at.get()) {
            Some(end) => Err(self.missing(at.get(), end)),
            None => Ok(None),
        }
    }

    /// An intact segment, which says of which cluster and prefix they all are.
    pub fn source(&self) -> Result<Option<Segment>> {
        let mut found = self.newest_first(Timestamp::MAX);
        found.find(|read| !read.as_ref().is_err_and(BackupError::is_damage)).transpose()
    }

    fn newest_first(&self, below: Timestamp) -> impl Iterator<Item = Result<Segment>> {
        let numbers = self.numbers.iter().rev().skip_while(move |number| **number >= below.get());
        self.idle.clone().map(Ok).into_iter().chain(numbers.map(|number| self.read(*number)))
    }

    /// The name of the manifest of a segment.
    pub(super) fn name(&self, number: u64) -> String {
        name_of(self.merged.get(&number).copied().unwrap_or(number))
    }

    pub(super) fn read(&self, number: u64) -> Result<Segment> {
        self.numbered(number, self.folder.segment(&self.name(number)))
    }

    fn numbered(&self, number: u64, read: Result<Option<Segment>>) -> Result<Segment> {
        let name = self.name(number);
        let damaged = |why: &str| BackupError::damaged(&format!("{}/{name}", self.folder), why);
        match read? {
            Some(segment) if segment.follows == number => Ok(segment),
            Some(_) => Err(damaged("it is another segment than its name says")),
            None => Err(damaged("it was removed meanwhile")),
        }
    }

    /// Reads the segments that can have changes above `after`, oldest first and several at a time.
    pub(crate) fn since(&self, after: u64) -> impl Iterator<Item = Vec<Result<Segment>>> {
        let read = move |numbers: &[u64]| {
            let names: Vec<_> = numbers.iter().map(|number| self.name(*number)).collect();
            let reads = numbers.iter().zip(self.folder.segments_named(&names));
            reads.map(|(number, read)| self.numbered(*number, read)).collect::<Vec<_>>()
        };
        let is_idle = self.idle.as_ref().is_some_and(|idle| idle.follows <= after);
        let first = if is_idle { self.numbers.len() } else { self.count_before(after) };
        let batches = self.numbers[first..].chunks(READS_AT_ONCE);
        batches.map(read).chain(self.idle.clone().map(|idle| vec![Ok(idle)]))
    }

    /// The objects of the segments from `backup` to the later timestamp `at`, and the last of these segments. `None` if they
    /// end before it, or have a gap.
    pub fn between(
        &self,
        backup: &Manifest,
        at: Timestamp,
    ) -> Result<Option<(Vec<ObjectEntry>, Segment)>> {
        let (mut objects, mut reached) = (Vec::new(), backup.timestamp().get());
        for segment in self.since(reached).flatten() {
            let segment = segment?;
            if segment.until <= reached {
                continue;
            }
            if segment.follows > reached {
                return Err(self.missing(reached, segment.follows));
            }
            if segment.after > reached || !segment.belongs_to(backup) {
                return Ok(None);
            }
            objects.extend_from_slice(&segment.objects);
            reached = segment.until;
            if reached >= at.get() {
                return Ok(Some((objects, segment)));
            }
        }
        Ok(None)
    }

    /// Whether a new backup is worth its cost at `now`: `backup` is a day old, and the changes since are larger than its rows.
    /// The new one then has less than twice the bytes of these changes, however large the table is.
    pub fn outweigh(&self, backup: &Manifest, now: Timestamp) -> Result<bool> {
        let (at, mut bytes) = (backup.timestamp(), 0_u64);
        if at > now.minus_ms(BACKUP_AGE_MIN_MS) {
            return Ok(false);
        }
        for segment in self.since(at.get()).flatten() {
            let segment = segment?;
            if segment.until > at.get() {
                bytes = bytes.saturating_add(segment.bytes());
            }
            if bytes > backup.bytes {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the listing has this file.
    pub fn has_file(&self, name: &str) -> bool {
        self.files.binary_search_by(|file| file.as_str().cmp(name)).is_ok()
    }

    /// The error for a segment that should be between two timestamps.
    pub(crate) fn missing(&self, after: u64, until: u64) -> BackupError {
        let why = format!("a segment is missing between the timestamps {after} and {until}");
        BackupError::damaged(&self.folder.to_string(), why)
    }

    /// Number of the oldest segments that end at the timestamp `at` or earlier. The newest never counts, because a follower
    /// continues it.
    pub fn count_before(&self, at: u64) -> usize {
        self.numbers.partition_point(|number| *number <= at).saturating_sub(1)
    }

    /// Deletes the segments that [`Self::count_before`] counts, and what interrupted attempts to write them have left.
    pub fn delete_before(&self, at: u64) -> Result<()> {
        let Some(&first_kept) = self.numbers.get(self.count_before(at)) else { return Ok(()) };
        self.delete_listed_before(at)?;
        // What was merged since the listing would stay in front of a hole.
        Self::list(self.folder.clone())?.delete_listed_before(first_kept.min(at))
    }

    fn delete_listed_before(&self, at: u64) -> Result<()> {
        // A listing beside a merge can miss the manifests around `at`, and yet have objects of the merged one.
        let first_kept = self.numbers.get(self.count_before(at)).filter(|first| **first <= at);
        let Some(first_kept) = first_kept else { return Ok(()) };
        let remove = |names| self.folder.storage.remove(names).map_err(self.folder.at(""));
        // Oldest first and before the objects, so that an interruption leaves no hole.
        let filed = self.files.iter().map(String::as_str).filter_map(manifest_number);
        for number in filed.take_while(|number| number < first_kept) {
            remove(vec![name_of(number)])?;
        }
        let settings_number = |name: &str| number_of(name.strip_prefix(SETTINGS_PREFIX)?);
        // Segments refer to the settings that an earlier one has stored. If it is unknown to which, all stay.
        let first_settings = self.read(*first_kept).map_or(0, |kept| match kept.settings.first() {
            Some(saved) => settings_number(&saved.object.name).unwrap_or(0),
            None => *first_kept,
        });
        let is_left = |name: &&String| {
            settings_number(name).is_some_and(|number| number < first_settings)
                || number_of(name)
                    .is_some_and(|number| number < *first_kept && name_of(number) != **name)
        };
        remove(self.files.iter().filter(is_left).cloned().collect())
    }

    /// Completes a segment whose objects are written. `previous` is the number of the newest one that the caller knows.
    /// Returns `false` if another follower was faster.
    pub fn append(&self, segment: &Segment, previous: Option<u64>) -> Result<bool> {
        let is_current = self.is_current(segment.follows, previous);
        if !matches!(is_current, Ok(true)) {
            // The next attempt writes its own objects.
            let removed = self.remove_objects(segment);
            return is_current.and(removed).map(|()| false);
        }
        self.folder.create()?;
        let name = name_of(segment.follows);
        match self.folder.write_json(&name, &segment.to_json(), false) {
            Err(BackupError::File { source, .. }) if source.kind() == ErrorKind::AlreadyExists => {
                // A write can take effect although it fails, and then its objects are needed.
                if self.read(segment.follows)? == *segment {
                    return Ok(true);
                }
                self.remove_objects(segment)?;
                Ok(false)
            }
            written => {
                written?;
                self.remove_other_attempts(segment);
                Ok(true)
            }
        }
    }

    /// Removes the objects of other attempts at `segment`. A follower that ended in a backlog can have left many, and no
    /// manifest can name them once `segment` has its own.
    fn remove_other_attempts(&self, segment: &Segment) {
        let number = format!("{:020}-", segment.follows);
        let own: HashSet<_> = segment.objects.iter().map(|object| &object.name).collect();
        let later = self.files[self.files.partition_point(|name| *name < number)..].iter();
        let left =
            later.take_while(|name| name.starts_with(&number)).filter(|name| !own.contains(name));
        let left: Vec<_> = left.cloned().collect();
        if !left.is_empty() {
            // Without the right to delete, they stay until a prune deletes this segment.
            let _ = self.folder.storage.remove(left);
        }
    }

    /// After a long pause the name of a segment can be free again, because of a prune. That deletes `previous` first.
    /// A merge can leave `previous` in place, so then only a listing shows that there are later segments.
    fn is_current(&self, follows: u64, previous: Option<u64>) -> Result<bool> {
        let Some(previous) = previous else {
            return Ok(self.folder.names()?.iter().all(|name| manifest_number(name).is_none()));
        };
        if self.folder.segment(&self.name(previous))?.is_none() {
            return Ok(false);
        }
        let names = if may_be_merged(follows) { self.folder.names()? } else { Vec::new() };
        let mut filed = names.iter().map(String::as_str).filter_map(manifest_number);
        let next = filed.find(|number| *number >= follows);
        Ok(next.is_none_or(|number| number == follows))
    }

    pub(super) fn remove_objects(&self, segment: &Segment) -> Result<()> {
        let objects = segment.objects.iter().map(|object| object.name.clone()).collect();
        self.folder.storage.remove(objects).map_err(self.folder.at(""))
    }

    /// Records a segment without changes, until a longer one replaces it.
    pub fn set_idle(&self, segment: &Segment) -> Result<()> {
        self.folder.write_json(IDLE, &segment.to_json(), true)
    }
}

/// Whether a segment with this number can have been merged. That takes an hour, of which half allows for a wrong clock.
fn may_be_merged(number: u64) -> bool {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now.as_millis() > u128::from(Timestamp(number).physical_ms() + HOUR_MS / 2)
}
