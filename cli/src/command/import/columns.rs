//! How the columns of a file become rows. A row is either valid, and then imported byte for byte, or reported
//! with its line number.

use crate::args::FileFormat;
use crate::text::Encoding;
use bytes::Bytes;
use isotherm_client::SizeLimit;
use isotherm_types::Key;

/// A row (key and value) or an error, each with the number of its first line, from 1.
#[derive(Debug)]
pub enum Line {
    Row(u64, Key, Bytes),
    Bad(u64, String),
}

impl Line {
    /// Bytes of its key and value, or of its error.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Row(_, key, value) => key.len() + value.len(),
            Self::Bad(_, why) => why.len(),
        }
    }
}

/// How to read the key and the value of a row.
pub struct Columns {
    pub format: FileFormat,
    pub key: Option<String>,
    pub value: Option<String>,
    pub prefix: Bytes,
    pub encoding: Encoding,
}

impl Columns {
    /// Decodes key and value, and checks them.
    pub fn row(&self, number: u64, key: &[u8], value: &[u8]) -> Line {
        let parsed = || {
            let text = |bytes| {
                std::str::from_utf8(bytes)
                    .map_err(|_| "it is not UTF-8: use --hex or --base64".to_owned())
            };
            let parse = |bytes| self.encoding.parse(text(bytes)?).map_err(|f| f.message);
            Ok::<_, String>((parse(key)?, parse(value)?))
        };
        match parsed() {
            Ok((key, value)) => self.checked(number, &key, value),
            Err(why) => Line::Bad(number, why),
        }
    }

    /// Adds the prefix to a decoded key, and checks the sizes of key and value.
    pub fn checked(&self, number: u64, key: &[u8], value: Bytes) -> Line {
        let key = Key::from([&self.prefix[..], key].concat());
        if key.is_empty() {
            return Line::Bad(number, "the key is empty".to_owned());
        }
        let sizes = [(SizeLimit::KeyBytes, key.len()), (SizeLimit::ValueBytes, value.len())];
        match sizes.into_iter().try_for_each(|(limit, size)| limit.check(size)) {
            Ok(()) => Line::Row(number, key, value),
            Err(error) => Line::Bad(number, error.message),
        }
    }
}
