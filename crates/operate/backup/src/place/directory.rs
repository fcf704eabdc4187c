//! A directory of a file system, local or mounted.

use super::storage::{Entries, Storage};
use crate::plan::LOCK;
use isotherm_file_modes::{create_dir, create_file, restrict_dir};
use rustix::fs::{Access, CWD, FlockOperation, RenameFlags, access, flock, renameat_with};
use rustix::io::Errno;
use std::fmt::{self, Display};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Files are synced in parts of this size. If the log of a node is on the same disk, its syncs wait for one part, and not
/// for a whole file.
const SYNC_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct Directory(pub(super) PathBuf);

impl Display for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.display().fmt(f)
    }
}

impl Storage for Directory {
    fn id(&self) -> String {
        self.to_string()
    }

    fn path(&self) -> Option<&Path> {
        Some(&self.0)
    }

    fn create(&self) -> io::Result<()> {
        create_dir(&self.0)
    }

    fn lock(&self) -> io::Result<Option<File>> {
        let file = match create_file(&self.0, LOCK) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                File::options().create(true).truncate(false).write(true).open(self.0.join(LOCK))?
            }
            created => created?,
        };
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => Err(ErrorKind::WouldBlock.into()),
            // Some network file systems have no locks.
            _ => Ok(Some(file)),
        }
    }

    fn entries(&self) -> io::Result<Entries> {
        let mut found = Entries::default();
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(found),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            // A link to a directory is a file here, because otherwise one backup would be found twice.
            let is_folder = entry.file_type().is_ok_and(|kind| kind.is_dir());
            let names = if is_folder { &mut found.folders } else { &mut found.files };
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
        Ok(found)
    }

    fn read(&self, name: &str, max: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(self.0.join(name))?.take(max.saturating_add(1)).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > max {
            return Err(ErrorKind::FileTooLarge.into());
        }
        Ok(bytes)
    }

    fn write(&self, name: &str, bytes: Vec<u8>, replaces: bool) -> io::Result<()> {
        // A new file: another attempt can write the same one, and a link would lead out of the directory.
        let partial_name = format!("{name}.{:08x}.partial", rand::random::<u32>());
        let (partial, path) = (self.0.join(&partial_name), self.0.join(name));
        // Not in `create`, which runs before a directory is known to be that of a backup. The mode of the file protects it
        // also in a directory of another owner.
        let _ = restrict_dir(&self.0);
        let write = || {
            let mut file = create_file(&self.0, &partial_name)?;
            for chunk in bytes.chunks(SYNC_BYTES) {
                file.write_all(chunk)?;
                if chunk.len() == SYNC_BYTES {
                    file.sync_data()?;
                }
            }
            file.sync_all()?;
            if replaces {
                fs::rename(&partial, &path)?;
            } else {
                rename_new(&partial, &path)?;
            }
            File::open(&self.0)?.sync_all()
        };
        write().inspect_err(|_| {
            let _ = fs::remove_file(&partial);
        })
    }

    fn remove(&self, names: Vec<String>) -> io::Result<()> {
        for name in names {
            match fs::remove_file(self.0.join(name)) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        // Fails if other files are in it.
        let _ = fs::remove_dir(&self.0);
        Ok(())
    }

    fn folder(&self, name: &str) -> Arc<dyn Storage> {
        Arc::new(Self(self.0.join(name)))
    }

    fn check_removal(&self) -> io::Result<()> {
        Ok(access(&self.0, Access::WRITE_OK | Access::EXEC_OK)?)
    }

    fn canonical(&self) -> io::Result<Arc<dyn Storage>> {
        Ok(Arc::new(Self(fs::canonicalize(&self.0)?)))
    }

    fn sibling(&self, name: &str) -> io::Result<Arc<dyn Storage>> {
        Ok(self.parent()?.folder(name))
    }

    fn parent(&self) -> io::Result<Arc<dyn Storage>> {
        // The path can be `.`, or a link.
        let path = fs::canonicalize(&self.0)?;
        Ok(Arc::new(Self(path.parent().unwrap_or(&path).to_owned())))
    }
}

/// Renames a file, unless the new name exists.
fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        // Network file systems cannot do both at once.
        Err(Errno::INVAL | Errno::NOSYS) => link_new(from, to),
        renamed => Ok(renamed?),
    }
}

/// Like [`rename_new`], but by a hard link, which never replaces a file, even on NFS.
fn link_new(from: &Path, to: &Path) -> io::Result<()> {
    match fs::hard_link(from, to) {
        Ok(()) => {
            // The file is in place, so a name that is left over is no failure.
            let _ = fs::remove_file(from);
            Ok(())
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(error),
        // Some file systems have no hard links either.
        Err(_) if to.exists() => Err(ErrorKind::AlreadyExists.into()),
        Err(_) => fs::rename(from, to),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn link_moves_a_file_and_replaces_none() {
        let directory = tempfile::tempdir().unwrap();
        let (from, to) = (directory.path().join("from"), directory.path().join("to"));
        fs::write(&from, "first").unwrap();
        link_new(&from, &to).unwrap();
        assert!(!from.exists());
        fs::write(&from, "second").unwrap();
        assert_eq!(link_new(&from, &to).unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(fs::read_to_string(&to).unwrap(), "first");
    }
}
