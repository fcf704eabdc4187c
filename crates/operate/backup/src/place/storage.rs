//! What a backup needs of the storage that it is in.

use std::fmt::{Debug, Display};
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Names of what a folder contains.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Entries {
    pub(super) files: Vec<String>,
    pub(super) folders: Vec<String>,
}

/// A folder, whose text form is its address. All methods block the thread.
pub(super) trait Storage: Debug + Display + Send + Sync {
    /// A text that no other folder has.
    fn id(&self) -> String;

    /// Its path, if it is a directory of a file system.
    fn path(&self) -> Option<&Path> {
        None
    }

    /// Creates the folder if it does not exist.
    fn create(&self) -> io::Result<()>;

    /// Keeps other commands from copying into this folder until the result is dropped, if the storage has locks. The error
    /// `WouldBlock` means that another command does.
    fn lock(&self) -> io::Result<Option<File>>;

    /// What is in the folder; nothing if it does not exist.
    fn entries(&self) -> io::Result<Entries>;

    /// Reads a file. The error `FileTooLarge` means that it has more than `max` bytes.
    fn read(&self, name: &str, max: u64) -> io::Result<Vec<u8>>;

    /// Reads files, each with its `max`. A remote storage reads them at the same time.
    fn read_all(&self, files: &[(&str, u64)]) -> Vec<io::Result<Vec<u8>>> {
        files.iter().map(|(name, max)| self.read(name, *max)).collect()
    }

    /// Whether it replaces files although it is told not to. The test can leave a small file.
    fn ignores_conditions(&self) -> io::Result<bool> {
        Ok(false)
    }

    /// Writes a file, which appears complete and durable or not at all. `replaces`: an existing file is replaced; otherwise
    /// that is the error `AlreadyExists`.
    fn write(&self, name: &str, bytes: Vec<u8>, replaces: bool) -> io::Result<()>;

    /// Removes files, and then the folder if nothing is left in it. Files that do not exist are no error.
    fn remove(&self, names: Vec<String>) -> io::Result<()>;

    /// Fails if this process may not remove files here.
    fn check_removal(&self) -> io::Result<()>;

    /// The same folder, by an address without links.
    fn canonical(&self) -> io::Result<Arc<dyn Storage>>;

    /// The folder that contains this one.
    fn parent(&self) -> io::Result<Arc<dyn Storage>>;

    /// The folder in this one that is listed as `name`.
    fn folder(&self, name: &str) -> Arc<dyn Storage>;

    /// The folder `name` beside this one.
    fn sibling(&self, name: &str) -> io::Result<Arc<dyn Storage>>;
}
