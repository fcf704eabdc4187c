//! Which instants a directory of backups and segments can restore.

use crate::place::RELISTINGS_MAX;
use crate::{Manifest, ObjectEntry, Place, Result, Segment, Segments};
use isotherm_types::Timestamp;
use std::collections::HashSet;

/// What the segments of a directory cover.
#[derive(Debug, Clone, Default)]
pub struct Coverage {
    /// The first and the last timestamp of each period that can be restored, oldest first. Between them are gaps.
    pub periods: Vec<(Timestamp, Timestamp)>,
    /// A sentence for each segment that is missing or damaged.
    pub damage: Vec<String>,
    /// Size of all objects in bytes.
    pub size: u64,
    /// One of the segments, which says what they belong to.
    source: Option<Segment>,
    /// The periods that intact segments have, whether or not a backup leads to them.
    covered: Vec<(u64, u64)>,
    /// The end of the last readable segment so far.
    end: u64,
    /// Whether the segment before the next one was readable, so that the next one has to follow `end`.
    knows_end: bool,
    seen_settings: HashSet<String>,
}

impl Coverage {
    /// Reads the manifests of all segments, and with `reads_objects` all their files. Blocks the thread.
    pub fn new(
        segments: &Segments,
        backups: &[(Place, Manifest)],
        reads_objects: bool,
    ) -> Result<Self> {
        let mut coverage = Self::default();
        coverage.walk(segments, reads_objects, RELISTINGS_MAX)?;
        let own = backups.iter().filter(|(_, manifest)| coverage.is_for(manifest));
        let mut starts: Vec<_> = own.map(|(_, manifest)| manifest.timestamp().get()).collect();
        starts.sort_unstable();
        // A prune keeps the segment in which the oldest backup lies.
        if let (Some(&start), Some(&first)) = (starts.first(), segments.numbers().first())
            && start < first
        {
            coverage.damage.push(segments.missing(start, first).to_string());
        }
        for start in starts {
            let around =
                coverage.covered.iter().find(|(after, until)| (*after..*until).contains(&start));
            let end = around.map_or(start, |(_, until)| *until);
            extend(&mut coverage.periods, Timestamp(start), Timestamp(end));
        }
        Ok(coverage)
    }

    /// The last instant that can be restored without a gap since `backup`; `None` if that is of another cluster or prefix.
    pub fn end_after(&self, backup: &Manifest) -> Option<Timestamp> {
        let at = backup.timestamp();
        let period = self.periods.iter().find(|(first, last)| (*first..=*last).contains(&at));
        period.filter(|_| self.is_for(backup)).map(|(_, last)| *last)
    }

    /// The last instant before each gap, and the first one after it.
    pub fn gaps(&self) -> Vec<(Timestamp, Timestamp)> {
        self.periods.windows(2).map(|pair| (pair[0].1, pair[1].0)).collect()
    }

    /// Adds the segments after the known ones. Reading all files can take hours, during which the newest ones are merged. So
    /// it continues with a new listing, at most `relistings` times.
    fn walk(
        &mut self,
        segments: &Segments,
        reads_objects: bool,
        mut relistings: usize,
    ) -> Result<()> {
        for batch in segments.since(self.end) {
            let before = (relistings > 0).then(|| self.clone());
            self.add(segments, batch, reads_objects)?;
            if let Some(before) = before.filter(|before| before.damage.len() < self.damage.len()) {
                relistings -= 1;
                if let Some(relisted) = segments.relisted()? {
                    *self = before;
                    return self.walk(&relisted, reads_objects, relistings);
                }
            }
        }
        Ok(())
    }

    fn add(
        &mut self,
        segments: &Segments,
        batch: Vec<Result<Segment>>,
        reads_objects: bool,
    ) -> Result<()> {
        let mut files = Vec::new();
        for segment in batch.iter().flatten() {
            let settings = segment.settings.iter().map(|saved| &saved.object);
            let settings = settings.filter(|object| self.seen_settings.insert(object.name.clone()));
            files.extend(segment.objects.iter().chain(settings).cloned());
        }
        self.size = files.iter().map(|file| file.size).fold(self.size, u64::saturating_add);
        files.retain(|file| reads_objects || !segments.has_file(&file.name));
        let damaged = self.damaged(segments.folder(), &files)?;
        for segment in batch {
            let Some(segment) = self.intact(segment)? else {
                self.knows_end = false;
                continue;
            };
            if self.knows_end && self.end < segment.follows {
                self.damage.push(segments.missing(self.end, segment.follows).to_string());
            }
            (self.end, self.knows_end) = (segment.until, true);
            // The rows can be restored without the settings.
            if !segment.objects.iter().any(|object| damaged.contains(&object.name)) {
                extend(&mut self.covered, segment.after, segment.until);
            }
            self.source.get_or_insert(segment);
        }
        Ok(())
    }

    fn is_for(&self, backup: &Manifest) -> bool {
        self.source.as_ref().is_none_or(|segment| segment.belongs_to(backup))
    }

    /// Reads `files`, and returns the names of the damaged ones.
    fn damaged(&mut self, folder: &Place, files: &[ObjectEntry]) -> Result<HashSet<String>> {
        let mut names = HashSet::new();
        for (file, read) in files.iter().zip(folder.read_objects(files)) {
            if self.intact(read)?.is_none() {
                names.insert(file.name.clone());
            }
        }
        Ok(names)
    }

    /// Records damage. Other errors are returned, because they leave it unknown what can be restored.
    fn intact<T>(&mut self, read: Result<T>) -> Result<Option<T>> {
        match read {
            Err(error) if error.is_damage() => {
                self.damage.push(error.to_string());
                Ok(None)
            }
            read => read.map(Some),
        }
    }
}

/// Adds a period that begins no earlier than the others, and joins it with the last one if they touch.
fn extend<T: Ord + Copy>(periods: &mut Vec<(T, T)>, first: T, last: T) {
    match periods.last_mut() {
        Some((_, end)) if first <= *end => *end = last.max(*end),
        _ => periods.push((first, last)),
    }
}
