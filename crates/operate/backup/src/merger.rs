//! Reduces any number of changes to the last one of each key, within a bounded memory.

use crate::{BackupPlan, BackupReader, Manifest, ObjectRow, ObjectWriter, Place, Result};
use bytes::Bytes;
use isotherm_types::{Key, KeyRange};
use std::collections::BTreeMap;
use std::{env, iter, mem};

/// Number of layers of one level that are merged into one layer of the next level.
const FAN_IN: usize = 8;
/// A reader keeps one object of each layer in memory.
const OBJECT_BYTES: u64 = 2 << 20;

/// Writes changes as temporary layers, which [`BackupReader`] reads like a chain of backups.
pub(crate) struct Merger {
    table: BTreeMap<Key, ObjectRow>,
    table_bytes: usize,
    table_bytes_max: usize,
    /// Oldest first, each with the number of merges that its changes have passed.
    layers: Vec<(u32, (Place, Manifest))>,
}

impl Merger {
    pub(crate) fn new(table_bytes_max: usize) -> Self {
        let (table, layers) = (BTreeMap::new(), Vec::new());
        Self { table, table_bytes: 0, table_bytes_max, layers }
    }

    /// Adds a change, which is later than all earlier ones of its key.
    pub(crate) fn push(&mut self, change: ObjectRow) -> Result<()> {
        let size = |change: &ObjectRow| {
            size_of::<(Key, ObjectRow)>()
                + change.key.len()
                + change.value.as_ref().map_or(0, Bytes::len)
        };
        // Copies, because a small row would keep its whole block in memory.
        let key = Key::copy_from_slice(&change.key);
        let value = change.value.as_deref().map(Bytes::copy_from_slice);
        let change = ObjectRow { key: key.clone(), value, ..change };
        self.table_bytes += size(&change);
        if let Some(replaced) = self.table.insert(key, change) {
            self.table_bytes -= size(&replaced);
        }
        if self.table_bytes >= self.table_bytes_max {
            self.spill()?;
        }
        Ok(())
    }

    /// The layers, newest first.
    pub(crate) fn finish(mut self) -> Result<Vec<(Place, Manifest)>> {
        if !self.table.is_empty() {
            self.spill()?;
        }
        Ok(self.layers.into_iter().rev().map(|(_, layer)| layer).collect())
    }

    fn spill(&mut self) -> Result<()> {
        self.table_bytes = 0;
        let table = mem::take(&mut self.table);
        let (mut level, mut layer) = (0, Self::write(table.into_values().map(Ok))?);
        loop {
            self.layers.push((level, layer));
            let first = self.layers.partition_point(|(own, _)| *own > level);
            if self.layers.len() - first < FAN_IN {
                return Ok(());
            }
            let merged: Vec<_> = self.layers.drain(first..).rev().map(|(_, own)| own).collect();
            let mut rows = BackupReader::new(&merged, &KeyRange::all())?;
            layer = Self::write(iter::from_fn(|| rows.next_change().transpose()))?;
            level += 1;
        }
    }

    /// Writes changes with ascending keys as one layer.
    fn write(changes: impl Iterator<Item = Result<ObjectRow>>) -> Result<(Place, Manifest)> {
        let place = Place::temporary(&env::temp_dir())?;
        let (mut objects, mut start) = (Vec::new(), Key::new());
        let mut end_object = |writer: ObjectWriter, end: Key| {
            let (file, entry) =
                writer.finish(BackupPlan::object_name(0, 0, objects.len()), &start, &end);
            let written = place.write_object(&entry.name, file);
            objects.push(entry);
            start = end;
            written
        };
        let mut writer = ObjectWriter::default();
        for change in changes {
            let ObjectRow { key, ts, value, kind, expires_at } = change?;
            if writer.bytes() >= OBJECT_BYTES {
                end_object(mem::take(&mut writer), key.clone())?;
            }
            writer.push(&key, ts, value.as_deref(), kind, expires_at);
        }
        end_object(writer, Key::new())?;
        Ok((place, Manifest { objects, ..Manifest::default() }))
    }
}
