//! Replaces the old segments of an hour by few that have the same changes.
//!
//! A merge writes its objects, compares them with the originals, and then creates its manifest. From then on listings leave
//! the originals out, so any follower can delete them in any order. No file is replaced, and a file is deleted only for a
//! verified segment that contains it. So an interruption or a second merge can waste work, but loses nothing.

use super::listing::{manifest_number, merged_from, merged_object_name, name_of, number_of};
use super::segments::HOUR_MS;
use super::{Place, READS_AT_ONCE, Segments};
use crate::{BackupError, ObjectEntry, ObjectRow, ObjectWriter, Result, Segment};
use isotherm_types::Timestamp;
use std::io::ErrorKind;
use std::mem;

/// Most segments, and most bytes of keys and values, in one merge. They bound the wait of a follower that is stopped, and
/// what a restore reads beyond its instant.
const RUN_SEGMENTS_MAX: usize = 1024;
const RUN_BYTES_MAX: u64 = 256 << 20;
/// A merged object ends with the row that reaches this size.
const OBJECT_BYTES: u64 = 32 << 20;

fn hour(at: u64) -> u64 {
    Timestamp(at).physical_ms() / HOUR_MS
}

impl Segments {
    /// Does the next merge of segments with numbers from `from` on, or completes an interrupted one, and advances `from`.
    /// Returns `false` if no segment is left whose hour has ended an hour before `now`. Damage leaves the originals in
    /// place and advances `from` too, so that it does not hold up later merges. It also returns `false` if the listing is
    /// outdated, because a prune or another follower was faster.
    ///
    /// A merge begins anew at each of the `backups`, so that a prune can delete the changes before it, and the values in them.
    pub fn merge_next(
        &self,
        from: &mut u64,
        now: Timestamp,
        backups: &[Timestamp],
    ) -> Result<bool> {
        // The newest segment is left out, because a follower continues it.
        let older = &self.numbers()[..self.numbers().len().saturating_sub(1)];
        let rest = &older[older.partition_point(|number| *number < *from)..];
        let Some(&first) = rest.first().filter(|first| hour(**first) + 2 <= hour(now.get())) else {
            return Ok(false);
        };
        let mut last = first;
        let done = match self.merged.get(&first) {
            Some(&filed) if self.originals(first, filed).any(|name| is_original(name, filed)) => {
                self.remove_originals(filed)
            }
            Some(_) => Ok(()),
            None => self.next_run(rest, backups).and_then(|run| {
                last = run.last().map_or(first, |segment| segment.follows);
                self.merge(&run)
            }),
        };
        if done.as_ref().is_err_and(BackupError::is_damage)
            && matches!(self.folder().segment(&self.name(first)), Ok(None))
        {
            // Finding out which of the later ones are gone too would take a batch of reads for each.
            *from = first + 1;
            return Ok(false);
        }
        if done.as_ref().err().is_none_or(BackupError::is_damage) {
            *from = last + 1;
        }
        done.map(|()| true)
    }

    /// The longest run at the start of the segments `numbers` that can become one segment. `numbers` is not empty.
    fn next_run(&self, numbers: &[u64], backups: &[Timestamp]) -> Result<Vec<Segment>> {
        let first = numbers[0];
        let fits =
            |number: &&u64| hour(**number) == hour(first) && !self.merged.contains_key(*number);
        let count = numbers.iter().take(RUN_SEGMENTS_MAX).take_while(fits).count();
        let (mut run, mut bytes) = (Vec::<Segment>::new(), 0_u64);
        for segment in self.since(first).flatten().take(count) {
            let segment = match segment {
                Err(error) if error.is_damage() && !run.is_empty() => break,
                segment => segment?,
            };
            bytes = bytes.saturating_add(segment.bytes());
            let begins_anew = bytes > RUN_BYTES_MAX
                || backups.iter().any(|at| (segment.follows..segment.until).contains(&at.get()));
            if run.last().is_some_and(|last| begins_anew || !last.merges_with(&segment)) {
                break;
            }
            run.push(segment);
        }
        // A segment of a single timestamp has the name that the merged one would need.
        while run.last().is_some_and(|last| last.follows + 1 == last.until) {
            run.pop();
        }
        Ok(run)
    }

    fn merge(&self, run: &[Segment]) -> Result<()> {
        let [first, .., last] = run else { return Ok(()) };
        // Otherwise merging would only add files.
        self.folder().check_deletion()?;
        let originals: Vec<_> = run.iter().flat_map(|own| &own.objects).cloned().collect();
        let (mut merged, filed) = (Segment::merged(first, last), last.until - 1);
        let copied = self.copy(&originals, &mut merged, filed);
        let compared = copied.and_then(|()| self.compare(&originals, &merged.objects));
        // A prune deletes the oldest manifest first and the objects last, so the comparison may not have noticed it.
        if let Err(error) = compared.and_then(|()| self.read(first.follows)) {
            // What is left goes with the originals.
            let _ = self.remove_objects(&merged);
            return Err(error);
        }
        match self.folder().write_json(&name_of(filed), &merged.to_json(), false) {
            Err(BackupError::File { source, .. }) if source.kind() == ErrorKind::AlreadyExists => {
                if self.folder().segment(&name_of(filed))?.is_some_and(|other| other != merged) {
                    self.remove_objects(&merged)?;
                }
            }
            // A write can take effect although it fails, so the objects stay.
            written => written?,
        }
        self.remove_originals(filed)
    }

    /// Writes the changes of `originals` in their order, which is all that a replay needs, as the objects of `merged`.
    fn copy(&self, originals: &[ObjectEntry], merged: &mut Segment, filed: u64) -> Result<()> {
        let attempt = rand::random::<u32>();
        let mut end_object = |writer: ObjectWriter| {
            let name = merged_object_name(filed, merged.follows, attempt, merged.objects.len());
            let (file, entry) = writer.finish(name, b"", b"");
            let written = self.folder().write_object(&entry.name, file);
            merged.objects.push(entry);
            written
        };
        let mut writer = ObjectWriter::default();
        for change in changes(self.folder(), originals) {
            let ObjectRow { key, ts, value, kind, expires_at } = change?;
            if writer.bytes() >= OBJECT_BYTES {
                end_object(mem::take(&mut writer))?;
            }
            writer.push(&key, ts, value.as_deref(), kind, expires_at);
        }
        end_object(writer)
    }

    /// Reads the originals and the copies from the storage, and fails unless they have the same changes in the same order.
    fn compare(&self, originals: &[ObjectEntry], copies: &[ObjectEntry]) -> Result<()> {
        let folder = self.folder();
        let (mut expected, mut found) = (changes(folder, originals), changes(folder, copies));
        loop {
            let change = expected.next().transpose()?;
            if found.next().transpose()? != change {
                let why = "a merged segment has other changes than its originals";
                return Err(BackupError::damaged(&folder.to_string(), why));
            }
            if change.is_none() {
                return Ok(());
            }
        }
    }

    /// The listed files that are filed within a merged segment, its own among them, except for the objects of a merge that
    /// begins earlier.
    fn originals(&self, follows: u64, filed: u64) -> impl Iterator<Item = &String> {
        let [start, end] = [follows, filed + 1].map(|number| {
            let bound = format!("{number:020}");
            self.files.partition_point(|name| *name < bound)
        });
        self.files[start..end.max(start)].iter().filter(move |name| {
            number_of(name).is_some() && merged_from(name).is_none_or(|from| from >= follows)
        })
    }

    /// Deletes what the merged segment that is filed under `filed` contains, if all its files are intact.
    fn remove_originals(&self, filed: u64) -> Result<()> {
        let (folder, own) = (self.folder(), name_of(filed));
        let damaged = |why: String| BackupError::damaged(&format!("{folder}/{own}"), why);
        let merged = folder.segment(&own)?.filter(|merged| merged.until - 1 == filed);
        let merged = merged.ok_or_else(|| damaged("it is not the merged segment".to_owned()))?;
        folder.check_objects(&merged.objects).map_err(|error| match error.is_damage() {
            true => damaged(format!(
                "{error}; to use the originals that are left, move this manifest out of the folder"
            )),
            false => error,
        })?;
        let is_own = |name: &String| {
            *name == own || merged.objects.iter().any(|object| object.name == *name)
        };
        let left = self.originals(merged.follows, filed).filter(|name| !is_own(name)).cloned();
        let (manifests, objects): (Vec<String>, Vec<String>) =
            left.partition(|name| manifest_number(name).is_some());
        let mut contained = Vec::new();
        for names in manifests.chunks(READS_AT_ONCE) {
            for (name, read) in names.iter().zip(folder.segments_named(names)) {
                // Another follower's merge can begin earlier than this one.
                if read?.is_some_and(|segment| segment.follows >= merged.follows) {
                    contained.push(name.clone());
                }
            }
        }
        // The manifests first, so that none names a missing object.
        folder.storage.remove(contained).map_err(folder.at(""))?;
        folder.storage.remove(objects).map_err(folder.at(""))
    }
}

/// Whether a file within the merged segment that is filed under `filed` belongs to another segment.
fn is_original(name: &str, filed: u64) -> bool {
    number_of(name) != Some(filed)
}

/// All changes of `objects`, in their order.
fn changes<'a>(
    folder: &'a Place,
    objects: &'a [ObjectEntry],
) -> impl Iterator<Item = Result<ObjectRow>> + 'a {
    folder.read_objects(objects).flat_map(|object| {
        let (reader, failure) = match object {
            Ok(reader) => (Some(reader), None),
            Err(error) => (None, Some(Err(error))),
        };
        reader.into_iter().flatten().chain(failure)
    })
}
