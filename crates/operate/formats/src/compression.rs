//! Decompresses gzip and zstd, and refuses files of other formats.

use crate::gzip::Members;
use crate::input::{Input, buffered, peek};
use crate::message::problem;
use crate::options::Compression;
use crate::sink::Sink;
use std::io::{self, Read};

/// A zstd frame says how much memory it needs. 128 MiB is also the limit of `zstd -d`, and suffices for `--long`.
const WINDOW_LOG_MAX: u32 = 27;

/// Recognizes a file of an unsupported format, and returns what it is, with advice.
fn foreign(head: &[u8]) -> Option<&'static str> {
    // Some signatures are three letters, with which a header can begin too.
    if !head.contains(&0) && std::str::from_utf8(head).is_ok() {
        return None;
    }
    Some(match infer::get(head)?.extension() {
        // These formats share one container, and `infer` does not look into it.
        "doc" | "xls" | "msi" => "an old (xls) or encrypted workbook: save it as plain xlsx",
        "xz" => "compressed with xz: unpack it, or use gzip or zstd",
        "bz2" => "compressed with bzip2: unpack it, or use gzip or zstd",
        "gz" => "still compressed with gzip: unpack it",
        "sqlite" => "an SQLite database: export a table as CSV",
        "tar" => "a tar archive: unpack it",
        _ => return None,
    })
}

const RDB: &str = "the file is a Redis dump (RDB): load it with `redis-server --port 6390 --dir FOLDER --dbfilename NAME`, \
                   and run `isotherm import redis://127.0.0.1:6390`";

/// Whether it is a dump of Redis or Valkey: a name and a version of nine bytes together, and then an opcode that no text
/// has.
fn is_rdb(head: &[u8]) -> bool {
    (head.starts_with(b"REDIS0") || head.starts_with(b"VALKEY0"))
        && head.get(9).is_some_and(|opcode| *opcode >= 0xf5)
}

/// Whether the first line is a row of a TSV file, whose key may begin like a signature.
pub fn is_row(line: &[u8]) -> bool {
    line.contains(&b'\t') && !line.contains(&0) && std::str::from_utf8(line).is_ok()
}

/// The content of a file that may be compressed.
pub fn unpack<'a>(input: Input<'a>, sink: &mut Sink<'_>) -> io::Result<Input<'a>> {
    let (head, input) = peek(input, |_| true)?;
    let found = match head.as_slice() {
        line if is_row(line) => Compression::None,
        [0x1f, 0x8b, ..] => Compression::Gzip,
        // The second signature is a skippable frame, which parallel compressors write first.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Compression::Zstd,
        _ => Compression::None,
    };
    let input = match sink.options.compression.unwrap_or(found) {
        Compression::None => input,
        Compression::Gzip => {
            sink.recognized("gzip (--compression)");
            buffered(Explained { name: "gzip", inner: Members::new(input) })
        }
        Compression::Zstd => {
            sink.recognized("zstd (--compression)");
            let mut inner = zstd::stream::read::Decoder::with_buffer(input)?;
            inner.window_log_max(WINDOW_LOG_MAX)?;
            buffered(Explained { name: "zstd", inner })
        }
    };
    let (head, input) = peek(input, |_| true)?;
    if is_row(&head) {
        return Ok(input);
    }
    if is_rdb(&head) {
        return Err(problem(RDB));
    }
    match foreign(&head) {
        Some(what) => Err(problem(format!("the file is {what}"))),
        None => Ok(input),
    }
}

/// Says what the errors of a decompressor mean.
struct Explained<R> {
    name: &'static str,
    inner: R,
}

impl<R: Read> Read for Explained<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let name = self.name;
        self.inner.read(into).map_err(|error| {
            if error.raw_os_error().is_some() || error.kind() == io::ErrorKind::Interrupted {
                error
            } else if error.to_string().contains("too much memory") {
                problem("the zstd window is above 128 MiB: unpack the file with zstd -d --long=31")
            } else {
                problem(format!("the {name} data is truncated or damaged ({error})"))
            }
        })
    }
}
