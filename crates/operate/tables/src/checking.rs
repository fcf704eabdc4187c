//! Finds the problems of a whole file before any row of it is used.

use crate::json_stream::is_array;
use crate::lines::read;
use crate::message::{NOT_UTF8, problem};
use crate::options::Options;
use crate::sink::Line;
use std::io::{self, Read, Seek};

const CHUNK_BYTES: u64 = 256 << 10;
/// A file that begins with 64 MiB of UTF-8 is taken for plain text, so that a large one is not read twice.
const CHUNKS_MAX: usize = 256;

/// Fails for a file that is truncated, has an unknown encoding or lacks the selected columns; bad lines are no error.
/// Afterwards the file is at its start again.
///
/// Plain text is parsed up to its first row only. Other files can fail at their last byte, and are parsed to the end.
pub fn check(file: &mut (impl Read + Seek), options: &Options) -> io::Result<()> {
    let has_defaults = options.charset.is_none() && options.skip_lines.is_none();
    let is_plain = has_defaults && options.rows_at.is_none() && is_plain_text(file)?;
    file.rewind()?;
    let mut foreign = None;
    let send = |line: Line| match line {
        Line::Bad(number, why) if options.charset.is_none() && why == NOT_UTF8 => {
            foreign = Some(number);
            false
        }
        _ => !is_plain,
    };
    read(&mut *file, options, send, |_| {})?;
    match foreign {
        Some(number) => Err(problem(format!(
            "line {number} is not UTF-8: name the encoding of the file, such as --encoding \
             windows-1252 for Latin-1; --encoding utf-8 leaves out such lines"
        ))),
        None => file.rewind(),
    }
}

/// Whether the file consists of lines of UTF-8. Compressed files do not.
fn is_plain_text(file: &mut impl Read) -> io::Result<bool> {
    let mut chunk = Vec::new();
    for at in 0..CHUNKS_MAX {
        if Read::take(&mut *file, CHUNK_BYTES).read_to_end(&mut chunk)? == 0 {
            return Ok(chunk.is_empty());
        }
        if at == 0 {
            let text = chunk.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&chunk).trim_ascii_start();
            if crate::typed::begins(text)
                || is_array(text)
                || matches!(text, [b'{', b'\n' | b'\r', ..])
            {
                return Ok(false);
            }
        }
        let valid = encoding_rs::Encoding::utf8_valid_up_to(&chunk);
        chunk.drain(..valid);
        // Up to three bytes can be the start of a character that the next chunk completes.
        if chunk.len() > 3 {
            return Ok(false);
        }
    }
    Ok(true)
}
