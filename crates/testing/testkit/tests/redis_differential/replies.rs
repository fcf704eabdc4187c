//! Takes replies apart, in either protocol version.

use super::request::{quote, shorten};
use isotherm_testkit::redis::Reply;

/// The elements as RESP2 lists them; none for a single value.
pub fn items(reply: &Reply) -> Vec<&Reply> {
    match reply {
        Reply::Array(all) | Reply::Set(all) => all.iter().collect(),
        Reply::Map(all) => all.iter().flat_map(|(name, value)| [name, value]).collect(),
        _ => Vec::new(),
    }
}

pub fn pairs(reply: &Reply) -> Vec<(&Reply, &Reply)> {
    items(reply).chunks(2).map(|pair| (pair[0], pair[pair.len() - 1])).collect()
}

/// The single values at any depth.
pub fn leaves(reply: &Reply) -> Vec<&Reply> {
    match reply {
        Reply::Array(_) | Reply::Set(_) | Reply::Map(_) => {
            items(reply).into_iter().flat_map(leaves).collect()
        }
        _ => vec![reply],
    }
}

pub fn sorted<T: Ord>(mut all: Vec<T>) -> Vec<T> {
    all.sort();
    all
}

/// Whether the types are equal, and no errors.
pub fn same_type(a: &Reply, b: &Reply) -> bool {
    std::mem::discriminant(a) == std::mem::discriminant(b) && !matches!(a, Reply::Error(_))
}

/// Whether types and numbers of elements are equal at every depth.
pub fn same_shape(a: &Reply, b: &Reply) -> bool {
    let (left, right) = (items(a), items(b));
    same_type(a, b)
        && left.len() == right.len()
        && left.into_iter().zip(right).all(|(a, b)| same_shape(a, b))
}

pub fn show(reply: &Reply) -> String {
    let inside = items(reply).into_iter().take(40).map(show).collect::<Vec<_>>().join(", ");
    shorten(match reply {
        Reply::Bulk(bytes) => quote(bytes),
        Reply::Text(bytes) => format!("Text({})", quote(bytes)),
        Reply::Array(_) => format!("[{inside}]"),
        Reply::Set(_) => format!("Set[{inside}]"),
        Reply::Map(_) => format!("Map[{inside}]"),
        other => format!("{other:?}"),
    })
}
