//! Converts a file to UTF-8. `encoding_rs_io` is not used, because it replaces invalid bytes without an error.

use crate::fields::SEPARATORS;
use crate::input::{Input, buffered, peek};
use crate::message::problem;
use crate::sink::Sink;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use std::io::{self, BufRead, Cursor, Read};

const CHUNK_BYTES: usize = 16 << 10;

/// The text of a file, without its byte order mark. UTF-8 passes unchecked: columns that are not imported may hold
/// any bytes.
pub fn decode<'a>(input: Input<'a>, sink: &mut Sink<'_>) -> io::Result<Input<'a>> {
    let (head, mut input) = peek(input, |_| true)?;
    if matches!(head[..], [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..]) {
        return Err(problem("the file is UTF-32: save it as UTF-8"));
    }
    let encoding = match (sink.options.charset, Encoding::for_bom(&head)) {
        (Some(named), Some((marked, _))) if named.0 != marked => {
            let name = marked.name();
            return Err(problem(format!("the file is marked as {name}: leave out --encoding")));
        }
        (_, Some((marked, bytes))) => {
            sink.recognized(&format!("{} with a byte order mark", marked.name()));
            input.read_exact(&mut [0; 3][..bytes])?;
            marked
        }
        (Some(named), None) => named.0,
        (None, None) => {
            refuse_unmarked_utf16(&head)?;
            UTF_8
        }
    };
    if encoding == UTF_8 {
        return Ok(input);
    }
    let decoder = Some(encoding.new_decoder_without_bom_handling());
    Ok(buffered(Decoded { input, decoder, text: Cursor::default(), line: 1 }))
}

/// Refuses UTF-16 without a byte order mark. Such a file is also valid UTF-8 with binary keys, so the user has to decide.
fn refuse_unmarked_utf16(head: &[u8]) -> io::Result<()> {
    let (units, _) = head.as_chunks::<2>();
    for (low, name) in [(0_usize, "utf-16le"), (1, "utf-16be")] {
        let is_ascii = |unit: &[u8; 2]| {
            unit[1 - low] == 0 && matches!(unit[low], b'\t' | b'\n' | b'\r' | b' '..=b'~')
        };
        let count = units.iter().filter(|unit| is_ascii(unit)).count();
        let has_wide_separator =
            units.iter().any(|unit| is_ascii(unit) && SEPARATORS.contains(&unit[low]));
        let is_row = head.contains(&b'\t') && !has_wide_separator;
        if !is_row && count >= 3 && 2 * count > units.len() && is_ascii(&units[0]) {
            return Err(problem(format!(
                "the file looks like UTF-16 without a byte order mark: use --encoding {name}, or \
                 --encoding utf-8 if its zero bytes are data"
            )));
        }
    }
    Ok(())
}

struct Decoded<R> {
    input: R,
    /// `None` after the end or an error: a decoder panics if it is used after its last bytes.
    decoder: Option<Decoder>,
    text: Cursor<Vec<u8>>,
    line: usize,
}

impl<R: BufRead> Read for Decoded<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.text.fill_buf()?.is_empty() {
            let Some(decoder) = &mut self.decoder else { break };
            let bytes = self.input.fill_buf()?;
            let (is_last, name) = (bytes.is_empty(), decoder.encoding().name());
            let mut text = vec![0; CHUNK_BYTES];
            let (result, read, written) =
                decoder.decode_to_utf8_without_replacement(bytes, &mut text, is_last);
            self.input.consume(read);
            text.truncate(written);
            self.line += memchr::memchr_iter(b'\n', &text).count();
            if matches!(result, DecoderResult::Malformed(..)) {
                self.decoder = None;
                return Err(problem(format!(
                    "line {} is not {name}: the file is truncated, or has another --encoding",
                    self.line
                )));
            }
            if is_last {
                self.decoder = None;
            }
            self.text = Cursor::new(text);
        }
        self.text.read(into)
    }
}
