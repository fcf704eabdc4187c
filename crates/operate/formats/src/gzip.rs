//! Reads the members of a gzip file. Unlike `MultiGzDecoder`, it accepts the zero bytes with which tapes and `dd` fill
//! their last block.

use flate2::bufread::GzDecoder;
use std::io::{self, BufRead, Read};

/// Most zero bytes after a member. More are an error, because a device may have no end.
const PADDING_BYTES_MAX: usize = 16 << 20;

/// The decoder of the current member; `None` after the last.
pub struct Members<R>(Option<GzDecoder<R>>);

impl<R: BufRead> Members<R> {
    pub fn new(input: R) -> Self {
        Self(Some(GzDecoder::new(input)))
    }
}

impl<R: BufRead> Read for Members<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.0 {
            let count = member.read(into)?;
            if count > 0 || into.is_empty() {
                return Ok(count);
            }
            let has_more = skip_padding(member.get_mut())?;
            let ended = self.0.take().filter(|_| has_more);
            self.0 = ended.map(|ended| GzDecoder::new(ended.into_inner()));
        }
        Ok(0)
    }
}

/// Skips zero bytes. Returns whether other bytes follow.
fn skip_padding(input: &mut impl BufRead) -> io::Result<bool> {
    let mut skipped = 0;
    while skipped <= PADDING_BYTES_MAX {
        let bytes = input.fill_buf()?;
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        if zeros == 0 {
            return Ok(!bytes.is_empty());
        }
        input.consume(zeros);
        skipped += zeros;
    }
    Err(io::Error::other(format!("more than {PADDING_BYTES_MAX} zero bytes follow it")))
}
