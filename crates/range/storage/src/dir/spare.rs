//! The file `SPARE`: disk space that a process holds back for the time when other files have taken all the rest.
//!
//! Its blocks lie beyond its length of 0, so a copy of the directory does not grow by it.

use super::DataDir;
use crate::{Result, StorageError};
use rustix::fs::{FallocateFlags, fallocate};
use std::fs::{self, File};
use std::io;

const NAME: &str = "SPARE";

impl DataDir {
    /// Sets the size of the spare file that holds back disk space; 0 deletes it. Fails on a file system that cannot allocate in advance.
    pub fn set_spare_bytes(&self, bytes: u64) -> Result<()> {
        if isotherm_task::is_simulated() {
            return Ok(());
        }
        let path = self.path().join(NAME);
        let allocate = |file: File| Ok(fallocate(&file, FallocateFlags::KEEP_SIZE, 0, bytes)?);
        let done = match bytes {
            0 => fs::remove_file(&path),
            _ => File::create(&path).and_then(allocate),
        };
        match done {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            done => done.map_err(StorageError::at(path)),
        }
    }
}
