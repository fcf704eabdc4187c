//! A model of storage: rows with all their versions, and chunks with their patches. A clone is a snapshot.

use crate::{CacheBudget, DiskChunk, Image, Memo, RowSnapshot, RowVersion, SnapshotRow};
use isotherm_plan::batch::Field;
use isotherm_types::{Key, KeyRange, RowChange, Timestamp, ValueKind};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::ControlFlow;
use std::rc::Rc;

#[derive(Clone, Default)]
pub struct History {
    /// All changes of each key.
    pub rows: BTreeMap<Key, Vec<RowChange>>,
    /// Disjoint, in key order.
    pub files: Vec<File>,
    /// How often a chunk was discarded, in any snapshot.
    pub discards: Rc<Cell<usize>>,
}

#[derive(Clone)]
pub struct File {
    pub span: KeyRange,
    pub sections: Rc<Vec<Vec<u8>>>,
    pub patched: BTreeSet<Key>,
    pub memo: Rc<Memo>,
}

impl History {
    pub fn push(&mut self, change: RowChange) {
        if let Some(file) = self.files.iter_mut().find(|file| file.span.contains(&change.key)) {
            file.patched.insert(change.key.clone());
        }
        self.rows.entry(change.key.clone()).or_default().push(change);
    }

    /// Writes or deletes a string after the last change of its key, and returns that change.
    pub fn put(&mut self, key: impl Into<Key>, value: Option<String>) -> &mut RowChange {
        let (key, new, kind) = (key.into(), value.map(Into::into), ValueKind::String);
        let ts = self
            .rows
            .get(&key)
            .and_then(|all| all.last())
            .map_or(Timestamp::ZERO, |last| last.ts)
            .next();
        self.push(RowChange {
            key: key.clone(),
            ts,
            old: None,
            new,
            old_kind: kind,
            new_kind: kind,
            expires_at: None,
        });
        self.rows.get_mut(&key).and_then(|all| all.last_mut()).expect("it was added")
    }

    /// Covers `span` with new chunks.
    pub fn store(&mut self, span: &KeyRange, fields: &[Field], budget: &CacheBudget) {
        let mut left = Some(span.clone());
        while let Some(span) = left {
            let Ok(image) = Image::of_rows(self, &span, fields, budget);
            left = span.beyond(&image.span);
            self.add(image);
        }
    }

    pub fn merge(&mut self, file: usize, budget: &CacheBudget) {
        let images = Image::of_patches(&self.chunk(file), budget).expect("it can be read");
        images.into_iter().for_each(|image| self.add(image));
    }

    fn add(&mut self, Image { span, sections, .. }: Image) {
        self.files.retain(|file| !file.span.overlaps(&span));
        let at = self.files.partition_point(|file| file.span.start() < span.start());
        let (patched, memo) = Default::default();
        self.files.insert(at, File { span, sections: sections.into(), patched, memo });
    }

    pub fn chunk(&self, file: usize) -> impl DiskChunk {
        View { history: self, file: &self.files[file] }
    }
}

struct View<'a> {
    history: &'a History,
    file: &'a File,
}

impl DiskChunk for View<'_> {
    fn span(&self) -> &KeyRange {
        &self.file.span
    }

    fn may_have_patches(&self) -> bool {
        !self.file.patched.is_empty()
    }

    fn memo(&self) -> &Memo {
        &self.file.memo
    }

    fn section(&self, number: usize) -> Option<Vec<u8>> {
        self.file.sections.get(number).cloned()
    }

    fn patches(
        &self,
        part: &KeyRange,
        at: Timestamp,
        see: &mut dyn FnMut(SnapshotRow<'_>),
    ) -> Option<()> {
        let Ok(_) = self.history.visit(part, at, |row| {
            if self.file.patched.contains(row.key) {
                see(row);
            }
            ControlFlow::Continue(())
        });
        Some(())
    }

    fn discard(&self) {
        self.history.discards.update(|count| count + 1);
    }
}

fn version(change: &RowChange) -> Option<RowVersion<'_>> {
    Some(RowVersion {
        value: change.new.as_ref()?,
        kind: change.new_kind,
        expires_at: change.expires_at,
        written_at: change.ts,
    })
}

impl RowSnapshot for History {
    type Error = Infallible;

    fn visit(
        &self,
        span: &KeyRange,
        at: Timestamp,
        mut see: impl FnMut(SnapshotRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, Infallible> {
        let stopped =
            self.rows.iter().filter(|(key, _)| span.contains(key)).find(|(key, changes)| {
                let (then, last) =
                    (changes.iter().rfind(|change| change.ts <= at), &changes[changes.len() - 1]);
                let visible = then
                    .and_then(version)
                    .filter(|row| row.expires_at.is_none_or(|deadline| deadline > at));
                see(SnapshotRow {
                    key,
                    visible,
                    newest: version(last),
                    changed_at: last.ts,
                    cost: 1,
                })
                .is_break()
            });
        Ok(stopped.map(|(key, _)| key.clone()))
    }

    fn disk_chunk(&self, span: &KeyRange) -> Option<Box<dyn DiskChunk + '_>> {
        Some(Box::new(self.chunk(self.files.iter().position(|file| file.span.overlaps(span))?)))
    }
}
