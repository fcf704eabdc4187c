//! Shows the hashes that Redis clients have written, in the JSON form that `import` reads.

use crate::failure::Failure;
use crate::output;
use crate::text::{Encoding, escape_high_controls};
use isotherm_client::values::hash;
use isotherm_client::{Bytes, Client, Timestamp, ValueKind};
use isotherm_formats::HASH_FIELDS;
use serde_json::{Map, Value};
use tokio::time::{Instant, timeout_at};

/// The type of a `value` of `key` that a write at `ts` has returned. If the read for that fails or lasts beyond `deadline`, bytes
/// that encode a hash are taken for one.
pub async fn kind_of(
    client: &Client,
    key: &Bytes,
    value: &[u8],
    ts: Timestamp,
    deadline: Instant,
) -> ValueKind {
    match timeout_at(deadline, client.returned_kind(key, value, ts)).await {
        Ok(Ok(kind)) => kind.unwrap_or(ValueKind::String),
        _ => ValueKind::Hash,
    }
}

/// Adds the type to the JSON of a row unless it is a string, and the fields if `value` was read.
pub fn describe(
    object: &mut Map<String, Value>,
    encoding: Encoding,
    kind: ValueKind,
    value: Option<&[u8]>,
) {
    if kind == ValueKind::Hash {
        object.insert("type".to_owned(), kind.as_str().into());
        object.extend(value.map(|value| (HASH_FIELDS.to_owned(), fields(encoding, value))));
    }
}

/// The fields of an encoded hash. A list, because a name need not be UTF-8.
pub fn fields(encoding: Encoding, encoded: &[u8]) -> Value {
    let fields = hash::fields(encoded).map(|(name, value)| {
        let mut field = Map::new();
        encoding.field(&mut field, "name", name);
        encoding.field(&mut field, "value", value);
        Value::from(field)
    });
    fields.collect()
}

/// A hash on a line of text, in the place of a value.
pub fn shown(encoding: Encoding, encoded: &[u8]) -> String {
    format!("hash {}", escape_high_controls(&fields(encoding, encoded).to_string()))
}

/// Prints a key and its value, or the fields of its hash, on one line.
pub fn print_row(
    encoding: Encoding,
    key: &[u8],
    kind: ValueKind,
    value: &[u8],
) -> Result<(), Failure> {
    match kind {
        ValueKind::String => output::values(encoding, &[key, value]),
        ValueKind::Hash => {
            output::line(&format!("{}\t{}", encoding.show(key), shown(encoding, value)))
        }
    }
}
