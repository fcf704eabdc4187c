//! Temporary objects, one after the other in a file without a name.
//!
//! No other user can open such a file, and the system frees it however the process ends.

use super::Place;
use super::storage::{Entries, Storage};
use crate::{BackupError, Result};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::fs::File;
use std::io::{self, ErrorKind, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The offset and the length of each object.
type Index = BTreeMap<String, (u64, usize)>;

/// A storage in one temporary file. It has no folders, and frees no space before it is dropped.
#[derive(Debug, Clone)]
struct Scratch {
    directory: PathBuf,
    file: Arc<File>,
    index: Arc<Mutex<Index>>,
}

impl Place {
    /// A place for objects on the file system of `directory`. They vanish when its last clone is dropped.
    pub(crate) fn temporary(directory: &Path) -> Result<Self> {
        let file = tempfile::tempfile_in(directory).map_err(|error| BackupError::File {
            path: directory.display().to_string(),
            source: with_advice(error),
        })?;
        let scratch = Scratch {
            directory: directory.to_owned(),
            file: Arc::new(file),
            index: Arc::default(),
        };
        Ok(Self { storage: Arc::new(scratch) })
    }
}

/// Adds advice to an error, and replaces its kind, by which a missing directory would count as damage of the backup.
fn with_advice(error: io::Error) -> io::Error {
    io::Error::other(format!(
        "{error}; set TMPDIR to a writable directory with room for the changes"
    ))
}

impl Scratch {
    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Display for Scratch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.directory.display().fmt(f)
    }
}

impl Storage for Scratch {
    fn id(&self) -> String {
        format!("{:p}", self.file)
    }

    fn create(&self) -> io::Result<()> {
        Ok(())
    }

    fn lock(&self) -> io::Result<Option<File>> {
        Ok(None)
    }

    fn entries(&self) -> io::Result<Entries> {
        Ok(Entries { files: self.index().keys().cloned().collect(), folders: Vec::new() })
    }

    fn read(&self, name: &str, max: u64) -> io::Result<Vec<u8>> {
        let (offset, length) = *self.index().get(name).ok_or(ErrorKind::NotFound)?;
        if length as u64 > max {
            return Err(ErrorKind::FileTooLarge.into());
        }
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, offset).map(|()| bytes)
    }

    fn write(&self, name: &str, bytes: Vec<u8>, replaces: bool) -> io::Result<()> {
        let (mut index, mut file) = (self.index(), &*self.file);
        if !replaces && index.contains_key(name) {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let offset = file.stream_position()?;
        file.write_all(&bytes).map_err(with_advice)?;
        index.insert(name.to_owned(), (offset, bytes.len()));
        Ok(())
    }

    fn remove(&self, _: Vec<String>) -> io::Result<()> {
        self.check_removal()
    }

    fn check_removal(&self) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn canonical(&self) -> io::Result<Arc<dyn Storage>> {
        Ok(Arc::new(self.clone()))
    }

    fn parent(&self) -> io::Result<Arc<dyn Storage>> {
        Err(ErrorKind::Unsupported.into())
    }

    fn folder(&self, _: &str) -> Arc<dyn Storage> {
        Arc::new(self.clone())
    }

    fn sibling(&self, _: &str) -> io::Result<Arc<dyn Storage>> {
        self.parent()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn missing_temporary_directory_is_no_damage() {
        let parent = tempfile::tempdir().unwrap();
        let error = Place::temporary(&parent.path().join("missing")).unwrap_err();
        assert!(!error.is_damage() && error.to_string().contains("TMPDIR"), "{error}");
    }
}
