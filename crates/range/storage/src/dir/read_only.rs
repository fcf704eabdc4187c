//! A data directory without its process.

use super::damage::Damage;
use super::identity::Identity;
use super::last_start::LastStart;
use super::small_files;
use crate::{Result, StorageError};
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

/// A data directory that no process uses, opened to be looked at. Nothing in it is created or changed.
///
/// Several readers can have it open. Until all of them are done, no process can start on it.
#[derive(Debug)]
pub struct ReadOnlyDir {
    path: PathBuf,
    kind: String,
    /// Holds the shared lock; `None` for a copy without the file `LOCK`, which no process has used yet.
    _lock: Option<File>,
}

impl ReadOnlyDir {
    /// Opens the directory. Fails with [`StorageError::InUse`] while a process uses it, with
    /// [`StorageError::Incompatible`] if it is no data directory or belongs to newer software, and with
    /// [`StorageError::File`] if it does not exist.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self> {
        let path = path.into();
        let incompatible = |why: &str| {
            let (path, why) = (path.clone(), why.to_owned());
            StorageError::Incompatible { path, why }
        };
        if !fs::metadata(&path).map_err(StorageError::at(&path))?.is_dir() {
            return Err(incompatible("it is not a directory"));
        }
        let kind = small_files::kind(&path)?
            .ok_or_else(|| incompatible("it is not a data directory: it has no FORMAT file"))?;
        let lock_path = path.join("LOCK");
        let lock = match File::open(&lock_path) {
            Ok(lock) => Some(lock),
            Err(e) if e.kind() == io::ErrorKind::NotFound => None,
            Err(e) => return Err(StorageError::at(lock_path)(e)),
        };
        match lock.as_ref().map_or(Ok(()), File::try_lock_shared) {
            Ok(()) => Ok(Self { path, kind, _lock: lock }),
            Err(TryLockError::WouldBlock) => Err(StorageError::InUse { path }),
            Err(TryLockError::Error(e)) => Err(StorageError::at(lock_path)(e)),
        }
    }

    /// Path of the data directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Kind of its process: `node` or `meta`.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// Directory of the log engine.
    pub fn raft_dir(&self) -> PathBuf {
        self.path.join("raft")
    }

    /// Directory of the data engine.
    pub fn data_dir(&self) -> PathBuf {
        self.path.join("data")
    }

    /// Node or meta member that owns the directory; `None` if the cluster never admitted it.
    pub fn identity(&self) -> Result<Option<Identity>> {
        small_files::identity(&self.path)
    }

    /// The last start of a node. `None` if there was none, or if it cannot be read.
    pub fn last_start(&self) -> Result<Option<LastStart>> {
        small_files::last_start(&self.path)
    }

    /// The known damage, if any.
    pub fn damage(&self) -> Result<Option<Damage>> {
        small_files::damage(&self.path)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::DataDir;

    #[test]
    fn directory_of_a_process_is_refused_until_it_ends() {
        let tmp = tempfile::tempdir().unwrap();
        let running = DataDir::open(tmp.path(), "node").unwrap();
        assert!(matches!(ReadOnlyDir::open(tmp.path()), Err(StorageError::InUse { .. })));
        drop(running);
        let readers = [(); 2].map(|()| ReadOnlyDir::open(tmp.path()).unwrap());
        assert_eq!(readers[0].kind(), "node");
        assert!(matches!(DataDir::open(tmp.path(), "node"), Err(StorageError::InUse { .. })));
        drop(readers);
        DataDir::open(tmp.path(), "node").unwrap();
    }

    #[test]
    fn other_directories_are_refused_and_stay_unchanged() {
        let tmp = tempfile::tempdir().unwrap();
        let why = |path: &Path| match ReadOnlyDir::open(path) {
            Err(StorageError::Incompatible { why, .. }) => why,
            other => panic!("not refused as incompatible: {other:?}"),
        };
        assert!(why(tmp.path()).contains("no FORMAT file"));
        assert_eq!(fs::read_dir(tmp.path()).unwrap().count(), 0, "no file was created");
        let file = tmp.path().join("FORMAT");
        fs::write(&file, "isotherm node format 4\n").unwrap();
        assert!(why(tmp.path()).contains("newer release"));
        assert!(why(&file).contains("not a directory"));
        let missing = ReadOnlyDir::open(tmp.path().join("none"));
        assert!(matches!(missing, Err(StorageError::File { .. })));
    }
}
