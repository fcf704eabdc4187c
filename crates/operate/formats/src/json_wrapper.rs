//! JSON whose rows are in an array inside an object, as in the saved response of an API.

use crate::message::{listed, quoted};
use isotherm_types::limits::VALUE_BYTES_MAX;
use serde::Deserializer;
use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::fmt;

/// How many objects deep an array is searched for.
const DEPTH_MAX: usize = 4;
const LISTED_MAX: usize = 8;

pub const ADVICE: &str = "if the rows are in an array inside it, name its field with --rows-at";

/// The advice for an object that may only wrap the rows.
pub fn advice(object: &[u8]) -> Option<String> {
    if object.len() > VALUE_BYTES_MAX {
        return Some(ADVICE.to_owned());
    }
    let (_, path) = largest_array(str::from_utf8(object).ok()?, DEPTH_MAX)?;
    let is_plain =
        path.len() < 100 && path.chars().all(|c| c.is_alphanumeric() || "_.@".contains(c));
    Some(if is_plain {
        format!("--rows-at {path} imports the items of its array")
    } else {
        ADVICE.to_owned()
    })
}

/// The size and the path of the largest array of objects.
fn largest_array(object: &str, depth: usize) -> Option<(usize, String)> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(object).ok()?;
    let search = |(name, raw): (String, &RawValue)| match raw.get().strip_prefix('[') {
        Some(items) => items.trim_start().starts_with('{').then_some((items.len(), name)),
        None => {
            let (size, path) = largest_array(raw.get(), depth.checked_sub(1)?)?;
            Some((size, format!("{name}.{path}")))
        }
    };
    fields.into_iter().filter_map(search).max()
}

/// Calls `send` for the items of the array at `path`, until it returns `false`. An empty path is the value itself.
pub struct Items<'a, F> {
    pub path: &'a str,
    pub send: &'a mut F,
}

impl<'de, F: FnMut(&RawValue) -> bool> DeserializeSeed<'de> for Items<'_, F> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de, F: FnMut(&RawValue) -> bool> Visitor<'de> for Items<'_, F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    // The default would repeat all of the text.
    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        Err(E::custom(format!("{} is no array", quoted(text))))
    }

    fn visit_seq<S: SeqAccess<'de>>(self, mut items: S) -> Result<(), S::Error> {
        if !self.path.is_empty() {
            // An array of pages.
            while items.next_element_seed(Items { path: self.path, send: self.send })?.is_some() {}
            return Ok(());
        }
        while let Some(raw) = items.next_element::<Box<RawValue>>()? {
            if !(self.send)(&raw) {
                return Err(S::Error::custom("stopped"));
            }
        }
        Ok(())
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<(), M::Error> {
        let (mut is_found, mut others) = (false, Vec::new());
        while let Some(name) = map.next_key::<String>()? {
            let rest = self.path.strip_prefix(&name);
            if let Some(path) =
                rest.and_then(|it| it.strip_prefix('.').or(it.is_empty().then_some(it)))
            {
                map.next_value_seed(Items { path, send: self.send })?;
                is_found = true;
            } else {
                map.next_value::<IgnoredAny>()?;
                others.extend((!is_found && others.len() < LISTED_MAX).then_some(name));
            }
        }
        let why = || format!("it ends at an object with fields such as {}", listed(&others));
        if is_found { Ok(()) } else { Err(M::Error::custom(why())) }
    }
}
