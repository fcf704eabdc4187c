//! A right of a client for a part of the data.

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use std::sync::Arc;

const READ: &str = "read";
const WRITE: &str = "write";

/// Allows a client to read all keys with a prefix, and perhaps to write them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// The prefix; empty: all keys.
    pub prefix: Vec<u8>,
    /// Whether the client may write the keys, too.
    pub may_write: bool,
}

impl Grant {
    /// Parses `read=PREFIX&write=PREFIX`. `None`: there is something else, which newer software may understand.
    pub(crate) fn parse_all(query: &str) -> Option<Arc<[Self]>> {
        let grant = |pair: &str| {
            let (kind, prefix) = pair.split_once('=')?;
            let may_write = match kind {
                READ => false,
                WRITE => true,
                _ => return None,
            };
            Some(Self { prefix: percent_decode_str(prefix).collect(), may_write })
        };
        query.split('&').filter(|pair| !pair.is_empty()).map(grant).collect()
    }

    pub(crate) fn format_all(grants: &[Self]) -> String {
        let pair = |grant: &Self| {
            let kind = if grant.may_write { WRITE } else { READ };
            format!("{kind}={}", percent_encode(&grant.prefix, NON_ALPHANUMERIC))
        };
        grants.iter().map(pair).collect::<Vec<_>>().join("&")
    }
}
