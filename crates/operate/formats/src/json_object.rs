//! Builds a key and a value from a JSON object.
//!
//! A field that is not a string is imported as its JSON text, so that numbers keep all digits and objects the
//! order of their fields.

use crate::json_hash::{self, HASH_FIELDS};
use crate::json_wrapper;
use crate::message::{listed, quoted, utf8};
use crate::options::{CellEncoding, Options};
use crate::sink::{Sink, Typed};
use isotherm_types::{Timestamp, ValueKind};
use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fmt;

/// The error for a missing field lists the fields of objects up to this size.
const LISTED_BYTES_MAX: usize = 64 << 10;
/// The field in which `export`, `get` and `scan` print a deadline.
const DEADLINE: &str = "expires_at";

pub struct Objects<'a> {
    options: &'a Options,
    /// The names of the key and of the key in base64, or those of the template. Then, except for records, the names of
    /// the value and of the value in base64.
    names: Vec<String>,
    /// The position of [`HASH_FIELDS`] in `names`, before [`DEADLINE`] and the value. `None` if an option says what the
    /// value is.
    hash_at: Option<usize>,
    /// Whether the first record had a key. A later one that differs in this is a bad line.
    expects_keys: OnceCell<bool>,
}

impl<'a> Objects<'a> {
    pub fn new(options: &'a Options) -> Self {
        let pair = |name: &str| vec![name.to_owned(), format!("{name}_base64")];
        let mut names = match &options.key_template {
            Some(template) => template.columns().to_vec(),
            None => pair(options.key.as_deref().unwrap_or("key")),
        };
        let hash_at = (!options.record && options.value.is_none()).then_some(names.len());
        if hash_at.is_some() {
            names.extend([HASH_FIELDS.to_owned(), DEADLINE.to_owned()]);
        }
        if !options.record {
            names.extend(pair(options.value.as_deref().unwrap_or("value")));
        }
        Self { options, names, hash_at, expects_keys: OnceCell::new() }
    }

    pub fn row(&self, number: u64, text: &[u8], sink: &mut Sink<'_>) -> Typed {
        sink.row += 1;
        let row = self.key_and_value(text, sink);
        // An object that has the selected key is meant as a row, whatever arrays it has.
        if sink.row == 1
            && (row.is_err() || sink.summary.is_numbered)
            && self.options.rows_at.is_none()
        {
            if matches!(text.trim_ascii(), [b'{', .., b'[' | b'{' | b',']) {
                sink.refuse(
                    number,
                    text,
                    &format!("begins an object of several lines: {}", json_wrapper::ADVICE),
                );
            }
            sink.if_single = json_wrapper::advice(text);
        }
        row
    }

    fn key_and_value(&self, text: &[u8], sink: &mut Sink<'_>) -> Typed {
        if !text.trim_ascii_start().starts_with(b"{") {
            return Err(format!("not a JSON object: {}", quoted(text)));
        }
        if self.is_numbered(text)? {
            return Ok((sink.row_number().into_bytes(), compact(utf8(text)?), ValueKind::String));
        }
        let exact = self.parse(text, false, sink);
        if exact.is_ok() {
            return exact;
        }
        utf8(text)?;
        let Ok(row) = self.parse(text, true, sink) else { return exact };
        sink.recognized("names of fields in another letter case");
        Ok(row)
    }

    /// Whether the object is a record whose key is the number of its row.
    fn is_numbered(&self, text: &[u8]) -> Result<bool, String> {
        let is_open = self.options.key_template.is_none() && self.options.may_number_rows();
        if !is_open || self.expects_keys.get() == Some(&true) {
            return Ok(false);
        }
        let Ok(found) = self.find(text, true) else { return Ok(false) };
        let has_key = found.iter().any(Option::is_some);
        if *self.expects_keys.get_or_init(|| has_key) != has_key {
            let why = "it has a field \"key\", unlike the first record: use --key key, or \
                       --key-template '{}' to number all rows";
            return Err(why.to_owned());
        }
        Ok(!has_key)
    }

    /// The field of the object for each of `names`.
    fn find<'t>(
        &self,
        text: &'t [u8],
        ignores_case: bool,
    ) -> serde_json::Result<Vec<Option<&'t RawValue>>> {
        let mut parser = serde_json::Deserializer::from_slice(text);
        let found = NamedFields { names: &self.names, ignores_case }.deserialize(&mut parser)?;
        parser.end().map(|()| found)
    }

    fn parse(&self, text: &[u8], ignores_case: bool, sink: &mut Sink<'_>) -> Typed {
        let found = self.find(text, ignores_case).map_err(|error| {
            // The parser sees one line, so its line number is not that of the file.
            format!("not a JSON object: {error}").replace(" at line 1 column ", " at column ")
        })?;
        let cells = self.options.cells;
        let is_string = |raw: &RawValue| raw.get().starts_with('"');
        let part = |of: usize| -> Result<String, String> {
            match found[of] {
                Some(raw) if is_string(raw) => string(raw),
                Some(raw) if raw.get() != "null" => Ok(raw.get().to_owned()),
                Some(_) => Err(format!("the field {} is null", quoted(&self.names[of]))),
                None => Err(missing(&self.names[of], text)),
            }
        };
        // Tools for tables give every row all fields, with null for those that it lacks.
        let given = |of: usize| found[of].filter(|raw| raw.get() != "null");
        let bytes = |of: usize| -> Result<Vec<u8>, String> {
            match (given(of), found[of + 1]) {
                (Some(raw), _) if is_string(raw) => cells.decode(&string(raw)?),
                (None, Some(raw)) if is_string(raw) => CellEncoding::Base64.decode(&string(raw)?),
                _ => part(of).map(String::into_bytes),
            }
        };
        let key = match &self.options.key_template {
            Some(template) => cells.decode(&template.fill(part, || sink.row_number())?)?,
            None => bytes(0)?,
        };
        let expiry = self.hash_at.and_then(|at| given(at + 1));
        sink.deadline =
            expiry.filter(|_| !self.options.replaces_deadlines).map(deadline).transpose()?;
        if let Some(raw) = self.hash_at.and_then(given) {
            return Ok((key, json_hash::parse(raw.get(), cells)?, ValueKind::Hash));
        }
        match self.options.record {
            true => Ok((key, compact(utf8(text)?), ValueKind::String)),
            false => Ok((key, bytes(self.names.len() - 2)?, ValueKind::String)),
        }
    }
}

/// Parses a deadline in the form of an export. A Unix time is refused, because it would be read as a timestamp in 1970, and
/// its row would be left out as expired.
fn deadline(raw: &RawValue) -> Result<Timestamp, String> {
    const YEAR_2020_MS: u64 = 1_577_836_800_000;
    let at = string(raw).ok().and_then(|digits| digits.parse().ok()).map(Timestamp);
    at.filter(|at| at.physical_ms() >= YEAR_2020_MS).ok_or_else(|| {
        format!("{DEADLINE} is no timestamp of an export: --value value ignores it, and --ttl replaces it")
    })
}

fn missing(name: &str, object: &[u8]) -> String {
    let start = &object[..object.len().min(LISTED_BYTES_MAX)];
    let fields: BTreeMap<String, IgnoredAny> = serde_json::from_slice(start).unwrap_or_default();
    let names: Vec<_> = fields.into_keys().collect();
    let why = format!("there is no field {}", quoted(name));
    if names.is_empty() {
        return why;
    }
    format!("{why}; the fields are {} (see --key, --value and --record)", listed(&names))
}

/// Valid JSON without the white space between its parts. Parsing and printing it would change numbers.
pub fn compact(json: &str) -> Vec<u8> {
    let (mut in_string, mut is_escaped) = (false, false);
    let mut bytes = json.as_bytes().to_vec();
    bytes.retain(|byte| {
        in_string ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        in_string || !byte.is_ascii_whitespace()
    });
    bytes
}

fn string(raw: &RawValue) -> Result<String, String> {
    serde_json::from_str(raw.get()).map_err(|error| error.to_string())
}

/// Deserializes the fields with these names as raw JSON text.
struct NamedFields<'n> {
    names: &'n [String],
    ignores_case: bool,
}

impl<'de> DeserializeSeed<'de> for NamedFields<'_> {
    type Value = Vec<Option<&'de RawValue>>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        from.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for NamedFields<'_> {
    type Value = Vec<Option<&'de RawValue>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Self::Value, M::Error> {
        let mut found = vec![None; self.names.len()];
        while let Some(name) = map.next_key::<Name>()? {
            let is_it = |of: &String| {
                *of == name.0 || (self.ignores_case && of.eq_ignore_ascii_case(&name.0))
            };
            if !self.names.iter().any(is_it) {
                map.next_value::<IgnoredAny>()?;
                continue;
            }
            let raw = map.next_value::<&RawValue>()?;
            for (of, found) in self.names.iter().zip(&mut found) {
                if is_it(of) && found.replace(raw).is_some() {
                    return Err(M::Error::custom(format!("the field {of:?} occurs twice")));
                }
            }
        }
        Ok(found)
    }
}

#[derive(Deserialize)]
struct Name(String);
