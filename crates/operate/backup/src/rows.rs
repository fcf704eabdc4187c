//! The rows of a backup, whichever backups of a chain have them.

use crate::object::{ObjectReader, ObjectRow};
use crate::{Manifest, ObjectEntry, Place, Result};
use bytes::Bytes;
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind};

/// A row of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupRow {
    /// Key of the row.
    pub key: Key,
    /// Value of the row.
    pub value: Bytes,
    /// Type of the value.
    pub kind: ValueKind,
    /// Its deadline, which may have passed since the backup.
    pub expires_at: Option<Timestamp>,
}

/// Reads the rows of a span in key order: of each row the newest version in a chain of backups. Reading blocks the thread.
pub struct BackupReader {
    /// The newest backup first.
    layers: Vec<Layer>,
    has_failed: bool,
}

impl BackupReader {
    /// The rows in `span` of a chain that [`Place::chain`] has returned.
    pub fn new(chain: &[(Place, Manifest)], span: &KeyRange) -> Result<Self> {
        let layer = |(place, manifest): &(Place, Manifest)| Layer::new(place, manifest, span);
        let layers = chain.iter().map(layer).collect::<Result<_>>()?;
        Ok(Self { layers, has_failed: false })
    }

    /// The newest change of the next key, which can be a removal.
    pub(crate) fn next_change(&mut self) -> Result<Option<ObjectRow>> {
        let keys = self.layers.iter().filter_map(|layer| layer.next.as_ref());
        let Some(key) = keys.map(|change| &change.key).min().cloned() else { return Ok(None) };
        let mut newest = None;
        for layer in &mut self.layers {
            if let Some(change) = layer.next.take_if(|change| change.key == key) {
                newest = newest.or(Some(change));
                layer.advance()?;
            }
        }
        Ok(newest)
    }

    fn next_row(&mut self) -> Result<Option<BackupRow>> {
        while let Some(ObjectRow { key, value, kind, expires_at, .. }) = self.next_change()? {
            if let Some(value) = value {
                return Ok(Some(BackupRow { key, value, kind, expires_at }));
            }
        }
        Ok(None)
    }
}

impl Iterator for BackupReader {
    type Item = Result<BackupRow>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_failed {
            return None;
        }
        let row = self.next_row().transpose();
        self.has_failed = matches!(row, Some(Err(_)));
        row
    }
}

/// The changes in one backup of the chain.
struct Layer {
    place: Place,
    span: KeyRange,
    /// Objects that follow the current one.
    objects: std::vec::IntoIter<ObjectEntry>,
    current: Option<ObjectReader>,
    next: Option<ObjectRow>,
}

impl Layer {
    fn new(place: &Place, manifest: &Manifest, span: &KeyRange) -> Result<Self> {
        let overlaps = |object: &&ObjectEntry| object.span().is_some_and(|own| own.overlaps(span));
        let objects: Vec<_> = manifest.objects.iter().filter(overlaps).cloned().collect();
        let mut layer = Self {
            place: place.clone(),
            span: span.clone(),
            objects: objects.into_iter(),
            current: None,
            next: None,
        };
        layer.advance()?;
        Ok(layer)
    }

    /// Reads the next change.
    fn advance(&mut self) -> Result<()> {
        loop {
            while let Some(change) = self.current.as_mut().and_then(Iterator::next).transpose()? {
                if self.span.contains(&change.key) {
                    self.next = Some(change);
                    return Ok(());
                }
            }
            // Frees this object before the next one is read.
            self.current = None;
            let Some(object) = self.objects.next() else { return Ok(()) };
            self.current = Some(ObjectReader::new(&object, self.place.read_object(&object)?)?);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{BackupPlan, ObjectWriter, Piece};

    /// Writes a backup with one object.
    fn backup(place: &Place, base: Option<&Place>, changes: &[(&str, Option<&str>)]) {
        place.create().unwrap();
        let mut writer = ObjectWriter::default();
        for (key, value) in changes {
            writer.push(
                key.as_bytes(),
                Timestamp(1),
                value.map(str::as_bytes),
                ValueKind::String,
                None,
            );
        }
        let (file, object) = writer.finish(BackupPlan::object_name(1, 0, 0), b"", b"");
        place.write_object(&object.name, file).unwrap();
        let (rows, bytes) = (object.rows, object.bytes);
        let base = base.map(|base| place.base(base).unwrap());
        // Bases are found by their digest, so other rows need another one.
        let digest = crc32c::crc32c(object.sha256.as_bytes()).to_string();
        let mut manifest = Manifest { base, digest, ..Manifest::default() };
        manifest = manifest.of(Timestamp(1), &KeyRange::all(), b"");
        manifest.add(Piece {
            objects: vec![object],
            rows,
            bytes,
            digest: String::new(),
            is_extended: false,
        });
        place.complete(&manifest).unwrap();
    }

    #[test]
    fn backup_whose_base_was_deleted_is_not_completed() {
        let dir = tempfile::tempdir().unwrap();
        let [first, second] =
            ["1", "2"].map(|name| Place::parse(dir.path().join(name).to_str().unwrap()).unwrap());
        backup(&first, None, &[("a", Some("1"))]);
        second.create().unwrap();
        let base = Some(second.base(&first).unwrap());
        let manifest = Manifest { base, digest: "0".to_owned(), ..Manifest::default() };
        let manifest = manifest.of(Timestamp(2), &KeyRange::all(), b"");
        first.delete().unwrap();
        let refused = second.complete(&manifest).unwrap_err().to_string();
        assert!(refused.contains("--restart") && refused.contains("is missing"), "{refused}");
        assert!(matches!(second.manifest(), Err(crate::BackupError::Incomplete(_))));
    }

    #[test]
    fn newest_backup_of_a_chain_wins() {
        let dir = tempfile::tempdir().unwrap();
        let [first, second, third] = ["1", "2", "3"]
            .map(|name| Place::parse(dir.path().join(name).to_str().unwrap()).unwrap());
        backup(&first, None, &[("a", Some("1")), ("b", Some("1")), ("c", Some("1"))]);
        backup(&second, Some(&first), &[("a", None), ("b", Some("2")), ("d", Some("2"))]);
        backup(&third, Some(&second), &[("a", Some("3")), ("d", None)]);
        let read = |place: &Place, span: KeyRange| -> String {
            let rows = BackupReader::new(&place.chain().unwrap(), &span).unwrap();
            let text = |row: BackupRow| [&row.key[..], &row.value].concat();
            String::from_utf8(rows.map(|row| text(row.unwrap())).collect::<Vec<_>>().concat())
                .unwrap()
        };
        assert_eq!(read(&first, KeyRange::all()), "a1b1c1");
        assert_eq!(read(&second, KeyRange::all()), "b2c1d2");
        assert_eq!(read(&third, KeyRange::all()), "a3b2c1");
        assert_eq!(read(&third, KeyRange::new("b", "c").unwrap()), "b2");

        let elsewhere = Place::parse(dir.path().join("x/4").to_str().unwrap()).unwrap();
        elsewhere.create().unwrap();
        let refused = elsewhere.base(&third).unwrap_err().to_string();
        assert!(refused.contains("in the same directory"), "{refused}");
        second.delete().unwrap();
        let broken = third.chain().unwrap_err();
        assert!(broken.is_damage() && broken.to_string().contains("is missing"), "{broken}");
        backup(&second, None, &[]);
        let replaced = third.chain().unwrap_err().to_string();
        assert!(replaced.contains("another backup"), "{replaced}");
    }
}
