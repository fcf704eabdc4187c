//! Where a backup is: a directory, or a folder of a bucket.

#[cfg(feature = "s3")]
mod bucket;
mod chain;
mod directory;
mod listing;
mod merge;
#[cfg(test)]
mod merge_tests;
#[cfg(feature = "s3")]
mod s3_client;
mod scratch;
mod segments;
mod storage;

pub(crate) use segments::RELISTINGS_MAX;
pub use segments::Segments;

use crate::manifest::MANIFEST;
use crate::plan::{LOCK, PLAN};
use crate::{BackupError, BackupPlan, Manifest, ObjectEntry, ObjectReader, Piece, Result};
#[cfg(feature = "s3")]
use bucket::Bucket;
use directory::Directory;
use isotherm_types::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, HashSet};
use std::fmt::{self, Display};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use storage::Storage;

/// Largest manifest or plan: over a million objects.
const JSON_BYTES_MAX: u64 = 512 << 20;
/// Most files that are read at the same time, and most bytes of them unless there is only one.
const READS_AT_ONCE: usize = 32;
const READ_BYTES_AT_ONCE: u64 = 16 << 20;

/// The directory of a backup, or of several backups. All methods block the thread; for a bucket it must be one of a
/// runtime with several threads.
#[derive(Debug, Clone)]
pub struct Place {
    storage: Arc<dyn Storage>,
}

impl Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.storage.fmt(f)
    }
}

impl Place {
    /// The place with this address: a path, or a URL such as `file:///backups/monday` or `s3://bucket/backups/monday`.
    pub fn parse(address: &str) -> Result<Self> {
        let refused = |why: String| Err(BackupError::Address(why));
        let path = match address.split_once("://") {
            None => address,
            Some(("file", path)) if path.starts_with('/') => path,
            Some(("file", _)) => {
                return refused(format!(
                    "{address:?}: a file URL has three slashes, as in file:///backups"
                ));
            }
            #[cfg(not(feature = "s3"))]
            Some(("s3", _)) => {
                return refused("this program was built without the feature s3".to_owned());
            }
            #[cfg(feature = "s3")]
            Some(("s3", path)) => {
                let (bucket, folder) = path.split_once('/').unwrap_or((path, ""));
                if bucket.is_empty() {
                    return refused(format!("{address:?} has no bucket: s3://BUCKET/FOLDER"));
                }
                let store = s3_client::client(bucket)
                    .map_err(|why| BackupError::Address(format!("{address}: {why}")))?;
                let bucket = Bucket::open(Arc::new(store), bucket, folder)
                    .map_err(|source| BackupError::File { path: address.to_owned(), source })?;
                return Ok(Self { storage: Arc::new(bucket) });
            }
            Some((scheme, _)) => {
                return refused(format!(
                    "{scheme}:// is not supported: use s3://, or a directory, for example one that is mounted from there"
                ));
            }
        };
        if path.is_empty() {
            return refused("the address of a backup is empty".to_owned());
        }
        Ok(Self { storage: Arc::new(Directory(path.into())) })
    }

    fn at(&self, name: &str) -> impl FnOnce(io::Error) -> BackupError + use<> {
        let path = if name.is_empty() { self.to_string() } else { format!("{self}/{name}") };
        |source| BackupError::File { path, source }
    }

    /// Creates the directory if it does not exist.
    pub fn create(&self) -> Result<()> {
        self.storage.create().map_err(self.at(""))
    }

    /// Names of the files and directories in it, sorted; none if it does not exist.
    pub fn names(&self) -> Result<Vec<String>> {
        let found = self.storage.entries().map_err(self.at(""))?;
        let mut names = [found.files, found.folders].concat();
        // The root of a new file system has this directory.
        names.retain(|name| name != "lost+found");
        names.sort_unstable();
        Ok(names)
    }

    /// The backups in this directory: itself, or its subdirectories. An error for each that cannot be read, and for
    /// copies that were begun and are not complete. The manifests lack their settings.
    pub fn backups(&self) -> Result<Vec<Result<(Self, Manifest)>>> {
        let places = [self.clone()].into_iter().chain(self.folders()?);
        let found = places.map(|place| match place.manifest_of_rows() {
            Err(BackupError::Incomplete(_)) if place.plan().is_ok_and(|plan| plan.is_none()) => {
                None
            }
            manifest => Some(manifest.map(|manifest| (place, manifest))),
        });
        Ok(found.flatten().collect())
    }

    /// Like [`Self::backups`], without those that are unfinished or have a damaged manifest.
    pub fn readable_backups(&self) -> Result<Vec<(Self, Manifest)>> {
        let is_unusable =
            |error: &BackupError| error.is_damage() || matches!(error, BackupError::Incomplete(_));
        self.backups()?
            .into_iter()
            .filter(|found| !found.as_ref().is_err_and(is_unusable))
            .collect()
    }

    /// Closes the backups in this directory to other users, as far as this process owns them. The directory itself stays as it
    /// is, because it can contain other things.
    pub fn restrict_backups(&self) {
        if self.storage.path().is_none() {
            return;
        }
        for (backup, _) in self.backups().into_iter().flatten().flatten() {
            let _ = backup.storage.path().map(isotherm_file_modes::restrict_dir);
        }
    }

    /// The timestamps of the backups in this directory that were begun and can still be completed.
    pub fn unfinished_timestamps(&self) -> Result<Vec<Timestamp>> {
        let mut found = Vec::new();
        for place in [self.clone()].into_iter().chain(self.folders()?) {
            let plan = match place.plan() {
                Err(error) if error.is_damage() => None,
                plan => plan?,
            };
            // An interruption can leave the plan of a complete backup.
            if let Some(at) = plan.as_ref().and_then(BackupPlan::at)
                && !place.names()?.iter().any(|name| name == MANIFEST)
            {
                found.push(at);
            }
        }
        Ok(found)
    }

    /// The last part of its address.
    pub fn name(&self) -> String {
        self.to_string().trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned()
    }

    /// A text that no other place has.
    pub fn id(&self) -> String {
        self.storage.id()
    }

    /// The directory that contains it.
    pub fn parent(&self) -> Result<Self> {
        Ok(Self { storage: self.storage.parent().map_err(self.at(""))? })
    }

    /// Its subdirectories, sorted.
    fn folders(&self) -> Result<Vec<Self>> {
        let mut names = self.storage.entries().map_err(self.at(""))?.folders;
        // Only root can read this directory of a file system.
        names.retain(|name| name != "lost+found");
        names.sort_unstable();
        Ok(names.iter().map(|name| Self { storage: self.storage.folder(name) }).collect())
    }

    /// Keeps other commands from copying into this directory until the result is dropped. Buckets have no locks.
    pub fn lock(&self) -> Result<Option<File>> {
        match self.storage.lock() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                Err(BackupError::Busy(self.to_string()))
            }
            lock => lock.map_err(self.at(LOCK)),
        }
    }

    /// Removes the remains of copies that were begun here.
    pub fn discard(&self) -> Result<()> {
        let mut names = self.names()?;
        names.retain(|name| BackupPlan::is_name(name) && !matches!(&**name, LOCK | MANIFEST));
        self.storage.remove(names).map_err(self.at(""))
    }

    /// Reads an object. Fails if it has another size than `object` says.
    pub fn read_object(&self, object: &ObjectEntry) -> Result<Vec<u8>> {
        self.object_of(object, self.storage.read(&object.name, object.size))
    }

    /// Like [`Self::read_object`] for many objects, several at a time.
    pub(crate) fn read_objects<'a>(
        &'a self,
        objects: &'a [ObjectEntry],
    ) -> impl Iterator<Item = Result<ObjectReader>> + 'a {
        let batches = objects.chunks(READS_AT_ONCE).flat_map(|some| {
            let largest = some.iter().map(|object| object.size).fold(1, u64::max);
            some.chunks((READ_BYTES_AT_ONCE / largest).max(1) as usize)
        });
        batches.flat_map(move |batch| {
            let files: Vec<_> = batch.iter().map(|object| (&*object.name, object.size)).collect();
            let reads = batch.iter().zip(self.storage.read_all(&files));
            reads
                .map(move |(object, read)| ObjectReader::new(object, self.object_of(object, read)?))
        })
    }

    /// Reads objects, and fails at the first one that differs from its checksum.
    pub fn check_objects(&self, objects: &[ObjectEntry]) -> Result<()> {
        self.read_objects(objects).try_for_each(|read| read.map(drop))
    }

    fn object_of(&self, object: &ObjectEntry, read: io::Result<Vec<u8>>) -> Result<Vec<u8>> {
        let bytes = self.bytes_of(&object.name, object.size, read)?;
        if bytes.len() as u64 != object.size {
            let why = format!("it has {} bytes instead of {}", bytes.len(), object.size);
            return Err(BackupError::damaged(&object.name, why));
        }
        Ok(bytes)
    }

    /// Reads an object, and compares it with its checksum.
    pub fn check_object(&self, object: &ObjectEntry) -> Result<()> {
        ObjectReader::new(object, self.read_object(object)?).map(drop)
    }

    /// The result of reading a file of at most `max` bytes.
    fn bytes_of(&self, name: &str, max: u64, read: io::Result<Vec<u8>>) -> Result<Vec<u8>> {
        read.map_err(|error| match error.kind() {
            ErrorKind::FileTooLarge => {
                BackupError::damaged(name, format!("it has more than {max} bytes"))
            }
            _ => self.at(name)(error),
        })
    }

    /// Writes an object, which appears complete and durable or not at all.
    pub fn write_object(&self, name: &str, file: Vec<u8>) -> Result<()> {
        self.storage.write(name, file, true).map_err(self.at(name))
    }

    fn read_json<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        self.json_of(name, self.storage.read(name, JSON_BYTES_MAX))
    }

    fn json_of<T: DeserializeOwned>(
        &self,
        name: &str,
        read: io::Result<Vec<u8>>,
    ) -> Result<Option<T>> {
        let bytes = match self.bytes_of(name, JSON_BYTES_MAX, read) {
            Err(BackupError::File { source, .. })
                if matches!(source.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                return Ok(None);
            }
            bytes => bytes?,
        };
        let read = serde_json::from_slice(&bytes);
        read.map(Some)
            .map_err(|error| BackupError::damaged(&format!("{self}/{name}"), error.to_string()))
    }

    fn write_json(&self, name: &str, value: &impl Serialize, replaces: bool) -> Result<()> {
        let bytes = serde_json::to_vec_pretty(value).expect("texts and numbers");
        if bytes.len() as u64 > JSON_BYTES_MAX {
            // A larger file could not be read again.
            return Err(self.at(name)(ErrorKind::FileTooLarge.into()));
        }
        self.storage.write(name, bytes, replaces).map_err(self.at(name))
    }

    /// A piece of a backup that was begun, if it was copied already.
    pub fn piece(&self, plan: &BackupPlan, number: usize) -> Result<Option<Piece>> {
        self.read_json(&plan.piece_name(number))
    }

    /// Records that a piece was copied.
    pub fn finish_piece(&self, plan: &BackupPlan, number: usize, piece: &Piece) -> Result<()> {
        self.write_json(&plan.piece_name(number), piece, true)
    }

    /// The manifest of the backup. An error if there is no complete backup.
    pub fn manifest(&self) -> Result<Manifest> {
        let fields =
            self.read_json(MANIFEST)?.ok_or_else(|| BackupError::Incomplete(self.to_string()))?;
        Manifest::from_json(fields, &self.to_string())
    }

    /// The manifest without its settings, which are too large to keep for many backups.
    fn manifest_of_rows(&self) -> Result<Manifest> {
        Ok(Manifest { settings: BTreeMap::new(), ..self.manifest()? })
    }

    /// Completes a backup, and removes all files that were needed only to make it. Fails if an object or the backup that it is
    /// based on does not exist any more.
    pub fn complete(&self, manifest: &Manifest) -> Result<()> {
        if let (Some(base), Some(span)) = (&manifest.base, manifest.span()) {
            self.base_chain(base, &span).map_err(|error| match error.is_damage() {
                true => BackupError::BaseLost(error.to_string()),
                false => error,
            })?;
        }
        // Buckets have no locks, so another command can have begun anew in this place.
        let found: HashSet<_> = self.names()?.into_iter().collect();
        if let Some(lost) = manifest.objects.iter().find(|object| !found.contains(&object.name)) {
            let why = "another command has removed it: copy again with --restart";
            return Err(BackupError::damaged(&lost.name, why.to_owned()));
        }
        self.write_json(MANIFEST, &manifest.to_json(), false)?;
        // Attempts that were interrupted have left objects, too.
        let objects: HashSet<_> = manifest.objects.iter().map(|object| &object.name).collect();
        let mut names = self.names()?;
        names.retain(|name| {
            BackupPlan::is_name(name) && name != MANIFEST && !objects.contains(name)
        });
        self.storage.remove(names).map_err(self.at(""))
    }

    /// The plan of a backup that was begun and is not complete.
    pub fn plan(&self) -> Result<Option<BackupPlan>> {
        self.read_json(PLAN)
    }

    /// Begins a backup.
    pub fn begin(&self, plan: &BackupPlan) -> Result<()> {
        self.write_json(PLAN, plan, false)
    }

    /// Fails if this process may not delete the backup.
    pub fn check_deletion(&self) -> Result<()> {
        self.storage.check_removal().map_err(self.at(""))
    }

    /// Deletes the backup. The manifest is deleted first: without it, the remaining files are not a backup.
    pub fn delete(&self) -> Result<()> {
        self.storage.remove(vec![MANIFEST.to_owned()]).map_err(self.at(""))?;
        // Also the objects that late attempts have left.
        self.discard()
    }
}

#[cfg(all(test, feature = "s3"))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn address_is_a_path_or_a_url() {
        let shown = |address| Place::parse(address).map(|place| place.to_string());
        assert_eq!(shown("backups/a").unwrap(), "backups/a");
        assert_eq!(shown("file:///backups/a").unwrap(), "/backups/a");
        assert_eq!(shown("s3://bucket/backups/a/").unwrap(), "s3://bucket/backups/a");
        for (address, why) in [
            ("ftp://host/a", "not supported"),
            ("file://a", "three slashes"),
            ("s3:///a", "no bucket"),
            ("", "empty"),
        ] {
            assert!(shown(address).unwrap_err().to_string().contains(why), "{address}");
        }
    }
}
