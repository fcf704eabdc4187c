//! Looks at the first bytes of a stream that can be read only once.

use std::io::{self, BufRead, BufReader, Cursor, Read};

const BUFFER_BYTES: usize = 64 << 10;
const HEAD_BYTES_MAX: usize = 64 << 10;

pub type Input<'a> = Box<dyn BufRead + 'a>;

pub fn buffered<'a>(input: impl Read + 'a) -> Input<'a> {
    Box::new(BufReader::with_capacity(BUFFER_BYTES, input))
}

/// The first lines, until `is_enough` accepts them, and the whole stream again. The result does not depend on how
/// the bytes arrive.
pub fn peek<'a>(
    mut input: Input<'a>,
    is_enough: impl Fn(&[u8]) -> bool,
) -> io::Result<(Vec<u8>, Input<'a>)> {
    let mut head = Vec::new();
    while head.len() < HEAD_BYTES_MAX {
        let start = head.len();
        let mut limited = Read::take(&mut input, (HEAD_BYTES_MAX - start) as u64);
        if limited.read_until(b'\n', &mut head)? == 0 {
            // A terminal would wait for a second end of input.
            input = Box::new(io::empty());
            break;
        }
        if !head[start..].trim_ascii().is_empty() && is_enough(&head) {
            break;
        }
    }
    let whole: Input<'a> = Box::new(Cursor::new(head.clone()).chain(input));
    Ok((head, whole))
}
