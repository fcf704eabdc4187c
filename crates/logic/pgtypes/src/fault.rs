//! Why a value cannot be read or written. It becomes a message where the type and the value are known.

pub(crate) type Result<T, E = Fault> = std::result::Result<T, E>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The input is not a value of the type.
    Syntax,
    Range,
    /// Text that is not UTF-8, or has a zero byte.
    Encoding,
    /// NaN or an infinity.
    NotFinite,
    /// An array with several dimensions, or whose first index is not 1.
    Shape,
}

/// The start of a value, for a message.
pub(crate) fn excerpt(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 60;
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(BYTES_MAX)]);
    format!("{start:?}{}", if bytes.len() > BYTES_MAX { "..." } else { "" })
}
