//! Shows the hashes that Redis clients have written, in the JSON form that `import` reads.

use crate::output;
use crate::text::Encoding;
use isotherm_client::ValueKind;
use isotherm_client::values::hash;
use isotherm_tables::HASH_FIELDS;
use serde_json::{Map, Value};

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

/// For output that has only the bytes of the hash under `key`.
pub fn warn(encoding: Encoding, key: &[u8]) {
    let key = encoding.show(key);
    output::stderr_line(&format!("warning: {key} is a hash: -o json shows its fields"));
}
