//! Builds a hash from its JSON form: `[{"name":"a","value":"1"},…]`.

use crate::message::quoted;
use crate::options::CellEncoding;
use isotherm_types::limits::HASH_BYTES_MAX;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The field of a JSON row that makes it a hash. `type` would not do: many files have a field of that name.
pub const HASH_FIELDS: &str = "hash_fields";

/// Bounds the memory of parsing. The JSON of the largest hash is shorter, even if all its fields are tiny.
const JSON_BYTES_MAX: usize = 16 * HASH_BYTES_MAX;

#[derive(Deserialize)]
struct HashField {
    name: Option<Box<RawValue>>,
    name_base64: Option<String>,
    value: Option<Box<RawValue>>,
    value_base64: Option<String>,
}

/// The stored form of the hash.
pub fn parse(json: &str, cells: CellEncoding) -> Result<Vec<u8>, String> {
    let too_large = || format!("the hash has more than {HASH_BYTES_MAX} bytes");
    if json.len() > JSON_BYTES_MAX {
        return Err(too_large());
    }
    let malformed = || format!("{HASH_FIELDS} must list objects with a name and a value");
    let items = serde_json::from_str::<Vec<HashField>>(json).map_err(|_| malformed())?;
    let mut fields = BTreeMap::<Vec<u8>, Vec<u8>>::new();
    for (index, field) in items.into_iter().enumerate() {
        let located = |why: String| format!("item {} of {HASH_FIELDS}: {why}", index + 1);
        let name =
            part("name", field.name.as_deref(), field.name_base64, cells).map_err(located)?;
        let value =
            part("value", field.value.as_deref(), field.value_base64, cells).map_err(located)?;
        if fields.insert(name.clone(), value).is_some() {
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

/// The name or value of a field. As in a row, one that is not a string is taken as its JSON text.
fn part(
    what: &str,
    plain: Option<&RawValue>,
    base64: Option<String>,
    cells: CellEncoding,
) -> Result<Vec<u8>, String> {
    match (plain.map(RawValue::get), base64) {
        (Some(json), None) if json.starts_with('"') => {
            cells.decode(&serde_json::from_str::<String>(json).map_err(|error| error.to_string())?)
        }
        (Some(json), None) => Ok(json.as_bytes().to_vec()),
        (None, Some(base64)) => CellEncoding::Base64.decode(&base64),
        (None, None) => Err(format!("its {what} is missing or null")),
        (Some(_), Some(_)) => Err(format!("it has both {what} and {what}_base64")),
    }
}
