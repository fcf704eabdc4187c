//! A segment that is being written.

use crate::Result;
use bytes::Bytes;
use isotherm_backup::{ObjectRow, ObjectWriter, Place, Segment};
use isotherm_client::Entry;
use isotherm_client::aggregate::Digest;
use isotherm_task::blocking;
use isotherm_types::{Key, Timestamp, ValueKind};
use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;

/// Bytes of changes that are sorted in memory, and become one object.
const OBJECT_BYTES: usize = 16 << 20;

/// Gathers changes, and keeps the number of rows and the digest up to date. A call that fails or is dropped can be repeated.
pub(super) struct OpenSegment {
    folder: Place,
    segment: Segment,
    prefix_len: usize,
    digest: Digest,
    /// The random number in the names of the objects.
    writer: u32,
    changes: Vec<ObjectRow>,
    bytes: usize,
    /// The changes of the objects that are not written yet.
    sealed: VecDeque<Arc<Vec<ObjectRow>>>,
    buffer: Vec<u8>,
}

impl OpenSegment {
    /// Continues `segment`, which has no changes.
    pub fn new(folder: Place, segment: Segment) -> Self {
        Self {
            folder,
            prefix_len: segment.prefix().len(),
            digest: Digest(segment.digest.parse().unwrap_or_default()),
            segment,
            writer: rand::random(),
            changes: Vec::new(),
            bytes: 0,
            sealed: VecDeque::new(),
            buffer: Vec::new(),
        }
    }

    /// Adds the next changes with their previous rows, those of each key in order. Call [`Self::flush`] before adding more.
    pub fn add(&mut self, changes: Vec<isotherm_client::Change>) {
        for change in changes {
            if let Some(old) = &change.previous {
                let hash = self.hash(&change.key, old);
                self.digest.merge(Digest(hash.0.wrapping_neg()));
                self.segment.rows = self.segment.rows.saturating_sub(1);
            }
            let new = change.entry.as_ref();
            if let Some(new) = new {
                let hash = self.hash(&change.key, new);
                self.digest.merge(hash);
                self.segment.rows += 1;
            }
            self.bytes +=
                size_of::<ObjectRow>() + change.key.len() + new.map_or(0, |row| row.value.len());
            // Copies, because a small row would keep its whole response in memory.
            self.changes.push(ObjectRow {
                key: Key::copy_from_slice(&change.key),
                ts: change.ts,
                value: new.map(|row| Bytes::copy_from_slice(&row.value)),
                kind: new.map_or(ValueKind::String, |row| row.kind),
                expires_at: new.and_then(|row| row.expires_at),
            });
            if self.bytes >= OBJECT_BYTES {
                self.seal();
            }
        }
    }

    /// Whether it should end at the next resolved timestamp.
    pub fn is_full(&self) -> bool {
        !self.segment.objects.is_empty()
    }

    /// Writes the remaining changes, and returns the manifest. All changes up to `until` were added.
    pub async fn finish(&mut self, until: Timestamp) -> Result<Segment> {
        if !self.changes.is_empty() {
            self.seal();
        }
        self.flush().await?;
        Ok(Segment { until: until.get(), digest: self.digest.to_string(), ..self.segment.clone() })
    }

    fn hash(&mut self, key: &[u8], row: &Entry) -> Digest {
        let (mut hash, rest) = (Digest::default(), key.get(self.prefix_len..).unwrap_or_default());
        hash.add_typed(rest, &row.value, row.kind, row.expires_at, &mut self.buffer);
        hash
    }

    fn seal(&mut self) {
        self.sealed.push_back(Arc::new(mem::take(&mut self.changes)));
        self.bytes = 0;
    }

    /// Writes the objects that are full.
    pub async fn flush(&mut self) -> Result<()> {
        while let Some(changes) = self.sealed.front().cloned() {
            self.write_object(changes).await?;
            self.sealed.pop_front();
        }
        Ok(())
    }

    async fn write_object(&mut self, changes: Arc<Vec<ObjectRow>>) -> Result<()> {
        let (folder, name) = (self.folder.clone(), self.segment.next_object_name(self.writer));
        let write = move || {
            let mut changes = Vec::from_iter(changes.iter());
            // A stable sort keeps the changes of each key in the order of their timestamps.
            changes.sort_by(|a, b| a.key.cmp(&b.key));
            let mut writer = ObjectWriter::default();
            for row in changes {
                writer.push(&row.key, row.ts, row.value.as_deref(), row.kind, row.expires_at);
            }
            let (file, entry) = writer.finish(name, b"", b"");
            folder.create()?;
            folder.write_object(&entry.name, file).map(|()| entry)
        };
        let entry = blocking(write).await??;
        self.segment.objects.push(entry);
        Ok(())
    }
}
