//! Parquet and xlsx, whose cells have types and whose table of contents is at the end.

mod damage;
mod parquet;
mod rows;
mod value;
mod xlsx;

pub use self::parquet::{ParquetExport, ParquetValue, ParquetWriter};
pub use damage::of_temporary;

use crate::compression::is_row;
use crate::input::Input;
use crate::message::problem;
use crate::options::Options;
use crate::sink::Sink;
use crate::type_flags::Kind;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

/// Size limit of the temporary copy of a compressed file.
const COPY_BYTES_MAX: u64 = 16 << 30;
const WORKBOOK: &[u8] = b"PK\x03\x04";

/// Whether a file with this first line has one of these formats. In Parquet, a page, the footer or the
/// description of an empty column follows the signature.
pub fn begins(head: &[u8]) -> bool {
    (head.starts_with(WORKBOOK) || head.starts_with(b"PAR1\x15") || head.starts_with(b"PAR1\x26"))
        && !is_row(head)
}

/// The extension, if it promises one of these formats. A failed export leaves such a file empty.
pub fn extension(options: &Options) -> Option<&str> {
    let extension = options.path.as_ref()?.extension()?.to_str()?;
    (options.format.is_none() && matches!(extension, "parquet" | "xlsx")).then_some(extension)
}

/// Sends every row of a file that [`begins`] has accepted, until the sink closes.
pub fn read(head: &[u8], input: Input<'_>, sink: &mut Sink<'_>) -> io::Result<()> {
    // A whole value keeps the type that it has in the file.
    if sink.profile.is_some() && !sink.options.record {
        return Ok(());
    }
    let is_workbook = head.starts_with(WORKBOOK);
    let name = if is_workbook { "an xlsx workbook" } else { "Parquet" };
    if let Some(flag) = useless_flag(sink.options, is_workbook) {
        return Err(problem(format!("the file is {name}: leave out {flag}")));
    }
    let file = seekable(head, input, sink.options)?;
    if is_workbook { xlsx::read(file, sink) } else { parquet::read(file, sink) }
}

fn useless_flag(options: &Options, is_workbook: bool) -> Option<&'static str> {
    let converts = options.types.iter().any(|named| named.kind == Kind::Number);
    let flags = [
        ("--format", options.format.is_some()),
        ("--encoding", options.charset.is_some()),
        ("--line-ends", options.line_ends.is_some()),
        ("--separator", options.separator.is_some()),
        ("--quotes and --no-quotes", options.quotes.is_some()),
        ("--decimal, or add --type COLUMN=number", !converts && options.decimal.is_some()),
        ("--thousands, or add --type COLUMN=number", !converts && options.thousands.is_some()),
        ("--rows-at", options.rows_at.is_some()),
        ("--sheet", !is_workbook && options.sheet.is_some()),
        ("--skip-lines", !is_workbook && options.skip_lines.is_some()),
        ("--no-header", !is_workbook && options.header == Some(false)),
        ("--total-row", !is_workbook && options.skip_total.is_some()),
    ];
    flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
}

fn seekable(head: &[u8], input: Input<'_>, options: &Options) -> io::Result<File> {
    if let Some(file) = options.open() {
        let (file, mut start) = (file?, [0; 4]);
        file.read_exact_at(&mut start, 0)?;
        // A compressed file begins otherwise than its content.
        if head.starts_with(&start) {
            return Ok(file);
        }
    }
    let mut copy = tempfile::tempfile().map_err(damage::of_temporary)?;
    match io::copy(&mut input.take(COPY_BYTES_MAX), &mut copy) {
        Ok(COPY_BYTES_MAX) => Err(problem("the input reaches 16 GiB: import it from a plain file")),
        Ok(_) => Ok(copy),
        Err(error) if error.kind() == io::ErrorKind::StorageFull => {
            Err(damage::of_temporary(error))
        }
        Err(error) => Err(error),
    }
}
