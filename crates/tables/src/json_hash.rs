//! Builds a hash from its JSON form: `[{"name":"a","value":"1"},…]`.

use crate::message::quoted;
use crate::options::CellEncoding;
use isotherm_types::limits::HASH_BYTES_MAX;
use serde::Deserialize;
use std::collections::BTreeMap;

/// The field of a JSON row that makes it a hash. `type` would not do: many files have a field of that name.
pub const HASH_FIELDS: &str = "hash_fields";

/// Bounds the memory of parsing. The JSON of the largest hash is shorter, even if all its fields are tiny.
const JSON_BYTES_MAX: usize = 16 * HASH_BYTES_MAX;

#[derive(Deserialize)]
struct Field {
    name: Option<String>,
    name_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
}

/// The stored form of the hash.
pub fn parse(json: &str, cells: CellEncoding) -> Result<Vec<u8>, String> {
    let too_large = || format!("the hash has more than {HASH_BYTES_MAX} bytes");
    if json.len() > JSON_BYTES_MAX {
        return Err(too_large());
    }
    let malformed = || format!("{HASH_FIELDS} must list objects with the strings name and value");
    let bytes = |text: Option<String>, base64: Option<String>| match (text, base64) {
        (Some(text), None) => cells.decode(&text),
        (None, Some(base64)) => CellEncoding::Base64.decode(&base64),
        _ => Err(malformed()),
    };
    let mut fields = BTreeMap::<Vec<u8>, Vec<u8>>::new();
    for field in serde_json::from_str::<Vec<Field>>(json).map_err(|_| malformed())? {
        let name = bytes(field.name, field.name_base64)?;
        if fields.insert(name.clone(), bytes(field.value, field.value_base64)?).is_some() {
            return Err(format!("the hash has the field {} twice", quoted(&name)));
        }
    }
    if fields.is_empty() {
        return Err("the hash has no fields".to_owned());
    }
    let hash =
        isotherm_values::hash::encode(fields.iter().map(|(name, value)| (&name[..], &value[..])));
    if hash.len() > HASH_BYTES_MAX {
        return Err(too_large());
    }
    Ok(hash.to_vec())
}
