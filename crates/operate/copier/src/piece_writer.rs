//! Writes the files of one piece.

use crate::BegunBackup;
use isotherm_backup::{
    BackupPlan, BackupReader, BackupRow, ObjectEntry, ObjectWriter, Piece, Result,
};
use isotherm_client::aggregate::Digest;
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind};
use std::iter::Peekable;
use std::mem;
use std::sync::Arc;

/// An object ends with the row that reaches this size. It is in memory until it is written.
const OBJECT_BYTES: u64 = 32 << 20;

/// A piece that is being written. All methods block the thread.
pub struct PieceWriter {
    backup: Arc<BegunBackup>,
    number: usize,
    span: KeyRange,
    /// Rows of the base that were not compared yet.
    old: Peekable<BackupReader>,
    /// The random number in the names of the objects ([`BackupPlan::object_name`]).
    id: u32,
    objects: Vec<ObjectEntry>,
    /// First key of the current object.
    start: Key,
    current: ObjectWriter,
    rows: u64,
    bytes: u64,
    digest: Digest,
    is_extended: bool,
    buffer: Vec<u8>,
}

impl PieceWriter {
    /// Begins to write the piece `number`, which has the rows of `span`.
    pub fn new(backup: Arc<BegunBackup>, number: usize, span: KeyRange) -> Result<Self> {
        Ok(Self {
            number,
            old: BackupReader::new(&backup.base, &span)?.peekable(),
            id: rand::random(),
            objects: Vec::new(),
            start: span.start().clone(),
            current: ObjectWriter::default(),
            rows: 0,
            bytes: 0,
            digest: Digest::default(),
            is_extended: false,
            buffer: Vec::new(),
            backup,
            span,
        })
    }

    /// Adds the next rows of the cluster, each with the timestamp of its last write. Rows that the base has with the same
    /// value, type and deadline are counted, but not written.
    pub fn add(mut self, rows: impl IntoIterator<Item = (BackupRow, Timestamp)>) -> Result<Self> {
        let prefix_len = self.backup.prefix_len();
        for (row, ts) in rows {
            let key = &row.key;
            self.is_extended |= row.expires_at.is_some() || row.kind != ValueKind::String;
            self.rows += 1;
            self.bytes += (key.len() + row.value.len()) as u64;
            let rest = key.get(prefix_len..).unwrap_or_default();
            self.digest.add_typed(rest, &row.value, row.kind, row.expires_at, &mut self.buffer);
            let mut before = None;
            while let Some(old) = self.next_old(Some(key))? {
                if old.key == *key {
                    before = Some(old);
                } else {
                    self.push(&old.key, self.backup.at, None)?;
                }
            }
            if before.is_none_or(|before| before != row) {
                self.push(key, ts, Some(&row))?;
            }
        }
        Ok(self)
    }

    /// Completes the piece after its last row, and records that.
    pub fn finish(mut self) -> Result<Piece> {
        while let Some(removed) = self.next_old(None)? {
            self.push(&removed.key, self.backup.at, None)?;
        }
        let end = self.span.end().clone();
        self.end_object(&end)?;
        let Self { objects, rows, bytes, digest, is_extended, .. } = self;
        let piece = Piece { objects, rows, bytes, digest: digest.to_string(), is_extended };
        self.backup.place.finish_piece(&self.backup.plan, self.number, &piece)?;
        Ok(piece)
    }

    /// Takes the next row of the base, if its key is not above `last`.
    fn next_old(&mut self, last: Option<&Key>) -> Result<Option<BackupRow>> {
        let is_next = |old: &Result<BackupRow>| match (old, last) {
            (Ok(old), Some(last)) => old.key <= *last,
            _ => true,
        };
        self.old.next_if(is_next).transpose()
    }

    fn push(&mut self, key: &Key, ts: Timestamp, row: Option<&BackupRow>) -> Result<()> {
        if self.current.bytes() >= OBJECT_BYTES {
            self.end_object(key)?;
        }
        self.current.push(
            key,
            ts,
            row.map(|row| &row.value[..]),
            row.map_or(ValueKind::String, |row| row.kind),
            row.and_then(|row| row.expires_at),
        );
        Ok(())
    }

    /// Writes the current object, which has the keys up to `end`.
    fn end_object(&mut self, end: &Key) -> Result<()> {
        let name = BackupPlan::object_name(self.id, self.number, self.objects.len());
        let start = mem::replace(&mut self.start, end.clone());
        let (file, entry) = mem::take(&mut self.current).finish(name, &start, end);
        self.backup.place.write_object(&entry.name, file)?;
        self.objects.push(entry);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_backup::{Manifest, Place};

    fn begin(place: &Place, base: Option<&Place>) -> Arc<BegunBackup> {
        place.create().unwrap();
        let base = base.map(|base| place.base(base).unwrap());
        let plan =
            BackupPlan::new(rand::random(), Timestamp(5), &KeyRange::prefix(b"k"), &[], base);
        place.begin(&plan).unwrap();
        let address = place.to_string();
        let id = plan.id().unwrap();
        assert!(BegunBackup::open(&address, id.wrapping_add(1), None).is_err());
        BegunBackup::open(&address, id, None).unwrap()
    }

    fn write(backup: &Arc<BegunBackup>, rows: &[(&str, &str)]) -> Piece {
        let row = |(key, value): &(&str, &str)| {
            let value = value.as_bytes().to_vec().into();
            (
                BackupRow {
                    key: Key::copy_from_slice(key.as_bytes()),
                    value,
                    kind: ValueKind::String,
                    expires_at: None,
                },
                Timestamp(4),
            )
        };
        let rows: Vec<_> = rows.iter().map(row).collect();
        let mut writer = PieceWriter::new(backup.clone(), 0, backup.spans[0].clone()).unwrap();
        for page in rows.chunks(2) {
            writer = writer.add(page.iter().cloned()).unwrap();
        }
        writer.finish().unwrap()
    }

    fn complete(backup: &BegunBackup, piece: Piece) {
        let base = backup.plan.base().cloned();
        let manifest = Manifest { base, digest: piece.digest.clone(), ..Manifest::default() };
        let mut manifest = manifest.of(backup.at, &KeyRange::prefix(b"k"), b"k");
        manifest.add(piece);
        backup.place.complete(&manifest).unwrap();
    }

    #[test]
    fn piece_has_what_differs_from_its_base() {
        let dir = tempfile::tempdir().unwrap();
        let [first, second] =
            ["1", "2"].map(|name| Place::parse(dir.path().join(name).to_str().unwrap()).unwrap());
        let backup = begin(&first, None);
        complete(&backup, write(&backup, &[("ka", "1"), ("kb", "1"), ("kc", "1"), ("ke", "1")]));
        let backup = begin(&second, Some(&first));
        let rows = [("kb", "1"), ("kc", "2"), ("kd", "2")];
        let late = PieceWriter::new(backup.clone(), 0, backup.spans[0].clone()).unwrap();
        let earlier = write(&backup, &rows);
        let piece = write(&backup, &rows);
        // Other attempts to copy the same piece do not change its objects.
        late.finish().unwrap();
        assert_ne!(earlier.objects[0].name, piece.objects[0].name);
        // Two were removed, one was changed, and one is new.
        assert_eq!((piece.rows, piece.objects[0].rows), (3, 4));
        assert_eq!(piece.digest, earlier.digest);
        complete(&backup, piece);
        assert_eq!(second.names().unwrap().len(), 2, "the manifest and one object");
        let read = BackupReader::new(&second.chain().unwrap(), &KeyRange::all()).unwrap();
        let read: Vec<_> = read.map(|row| row.unwrap()).collect();
        let text = read.iter().flat_map(|row| [&row.key[..], &row.value]).collect::<Vec<_>>();
        assert_eq!(text.concat(), b"kb1kc2kd2");
    }
}
