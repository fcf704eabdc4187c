//! Chooses the types of a file that can be read twice.

use crate::evidence::{Source, Survey};
use crate::lines::read;
use crate::options::Options;
use std::io::{self, Read, Seek};

/// Reads as far as the types need it, which for sorted dates can be more than fits into memory. The result is for
/// [`Options::survey`]. Afterwards the file is at its start again.
pub fn survey(file: &mut (impl Read + Seek), options: &Options) -> io::Result<Survey> {
    if !options.record {
        return Ok(Survey::default());
    }
    let options = Options { survey: Survey(Source::ThisReading), ..options.clone() };
    // The next reading meets the same problem, and reports it.
    let summary = read(&mut *file, &options, |_| false, |_| {}).unwrap_or_default();
    file.rewind()?;
    Ok(summary.survey)
}
