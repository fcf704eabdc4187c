//! Opens the input of an import, and shows what its reader says.

use crate::failure::{Failure, UNEXPECTED};
use crate::output;
use isotherm_tables::{ColumnType, Options, Pipe, Summary};
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

pub type Input = Box<dyn Read + Send>;

/// Fails if the file cannot be opened. The inner error is a problem of its content, which is checked if the file can be
/// read twice. Then `options` also get the types of its columns.
pub fn open(path: &Path, options: &mut Options) -> Result<io::Result<Input>, Failure> {
    if path.as_os_str() == "-" {
        return Ok(Ok(pipe(io::stdin(), options)));
    }
    if path.to_string_lossy().contains("://") && !path.exists() {
        // The message does not repeat it, because it may have a password.
        return Err(Failure::usage(
            "of all URLs, import reads only redis:// and rediss://, in lower case: download a file first",
        ));
    }
    let mut file = File::open(path)
        .map_err(|e| Failure::usage(format!("cannot read {}: {e}", path.display())))?;
    if !path.is_file() {
        return Ok(Ok(pipe(file, options)));
    }
    options.survey = isotherm_tables::survey(&mut file, options)?;
    if let Err(error) = isotherm_tables::check(&mut file, options) {
        return Ok(Err(error));
    }
    Ok(Ok(Box::new(file)))
}

/// Only records wait for a sample.
fn pipe(input: impl Read + Send + 'static, options: &Options) -> Input {
    if options.record { Box::new(Pipe::new(input)) } else { Box::new(input) }
}

pub fn show_types(summary: &Summary) {
    if let Some(line) = ColumnType::line(&summary.columns) {
        output::stderr_line(&line);
    }
}

pub fn failure(error: &io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::InvalidData => Failure::new(UNEXPECTED, error),
        _ => Failure::new(UNEXPECTED, format!("reading the file failed: {error}")),
    }
}

/// Prints a warning, or what was recognized. On a terminal it replaces the line of the progress bar.
pub fn note(text: &str) {
    // Held for both writes, so that the bar is not drawn between them.
    let mut stderr = io::stderr().lock();
    if output::is_interactive() {
        let _ = write!(stderr, "\r\x1b[K");
    }
    output::stderr_line(text);
}
