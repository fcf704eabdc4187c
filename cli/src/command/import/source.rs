//! Opens the input of an import so that it can be read several times.

use crate::failure::{Failure, UNEXPECTED};
use crate::output;
use isotherm_formats::{ImportedType, Options, Summary, of_temporary};
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

const CHUNK_BYTES: usize = 256 << 10;

/// The size of the input. A pipe is read to its end, and `options` get its copy.
pub fn open(path: &Path, options: &mut Options) -> Result<u64, Failure> {
    let input: Box<dyn Read> = if path.as_os_str() == "-" {
        Box::new(io::stdin())
    } else if path.to_string_lossy().contains("://") && !path.exists() {
        // The message does not repeat the URL, because it may have a password.
        return Err(Failure::usage(
            "of all URLs, import reads only redis:// and rediss://, in lower case: download a file first",
        ));
    } else {
        let file = File::open(path)
            .map_err(|e| Failure::usage(format!("cannot read {}: {e}", path.display())))?;
        if options.path.is_some() {
            return Ok(file.metadata()?.len());
        }
        Box::new(file)
    };
    let copy = copied(input).map_err(|error| failure(&error))?;
    Ok(options.copy.insert(Arc::new(copy)).metadata()?.len())
}

/// Copies the input to a temporary file. Unlike `io::copy`, it tells a full disk from a failure of the input.
fn copied(mut input: impl Read) -> io::Result<File> {
    let (mut copy, mut chunk) = (tempfile::tempfile().map_err(of_temporary)?, Vec::new());
    while input.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk)? > 0 {
        copy.write_all(&chunk).map_err(of_temporary)?;
        // A terminal would wait for a second end of input.
        if chunk.len() < CHUNK_BYTES {
            break;
        }
        chunk.clear();
    }
    Ok(copy)
}

pub fn show_types(summary: &Summary) {
    if let Some(line) = ImportedType::line(&summary.columns) {
        output::stderr_line(&line);
    }
}

pub fn failure(error: &io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::InvalidData => Failure::new(UNEXPECTED, error),
        _ => Failure::new(UNEXPECTED, format!("reading the file failed: {error}")),
    }
}
