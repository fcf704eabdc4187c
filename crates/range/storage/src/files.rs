//! Limits for the files of a database.

use rocksdb::Options;
use rustix::process::{Resource, getrlimit};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

const TEXT_LOG_FILES: usize = 4;
const TEXT_LOG_FILE_BYTES: usize = 2 << 20;

/// What background work gives the disk at a time. A sync of the log waits for all writes that the disk has queued, and a whole
/// file would take tens of milliseconds.
const PIECE_BYTES: u64 = 256 << 10;

/// Writes a file to the disk piece by piece. Left to itself, the kernel writes all files of half a minute at once.
pub(crate) fn write_paced(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    content.chunks(PIECE_BYTES as usize).try_for_each(|piece| {
        file.write_all(piece)?;
        file.sync_data()
    })
}

/// Options with which flushes and compactions write piece by piece.
pub(crate) fn with_paced_writes() -> Options {
    let strict = Options::default().get_options_from_string("strict_bytes_per_sync=true");
    let mut options = strict.expect("RocksDB has this option");
    // A buffer is written before it is quite full.
    options.set_bytes_per_sync(PIECE_BYTES / 2);
    options.set_writable_file_max_buffer_size(PIECE_BYTES);
    options
}

/// Limits the text log of RocksDB. Without a size it begins a new file only when the database is opened.
pub(crate) fn limit_text_log(options: &mut Options) {
    options.set_keep_log_file_num(TEXT_LOG_FILES);
    options.set_max_log_file_size(TEXT_LOG_FILE_BYTES);
}

/// Returns `wanted`, or less if the process may open few files: tables get at most half of them, so that
/// connections and logs can always open files.
pub(crate) fn open_files_max(wanted: i32) -> i32 {
    let limit = getrlimit(Resource::Nofile).current;
    limit.map_or(wanted, |limit| wanted.min(i32::try_from(limit / 2).unwrap_or(wanted)).max(16))
}
