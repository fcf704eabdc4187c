//! All JSON paths of a query, found in one pass over a value.

use crate::JsonPath;
use isotherm_plan::batch::{Extractor, Places, Records};
use isotherm_types::ValueKind;

/// JSON paths. Each has a slot.
#[derive(Debug, Clone, Default)]
pub(crate) struct JsonPaths {
    extractor: Extractor,
    by_slot: Vec<JsonPath>,
}

impl JsonPaths {
    /// Adds a path and returns its slot. Equal paths share a slot.
    pub fn add(&mut self, path: &JsonPath) -> usize {
        self.by_slot.iter().position(|known| known == path).unwrap_or_else(|| {
            self.by_slot.push(path.clone());
            self.extractor.add(&path.exact_steps(), Records::Json)
        })
    }

    /// Number of slots.
    pub fn count(&self) -> usize {
        self.by_slot.len()
    }

    /// The path in a slot.
    pub fn path(&self, slot: usize) -> &JsonPath {
        &self.by_slot[slot]
    }

    /// Calls `put` with the slot and the text of each path that exists in `value`. Finds nothing in a value
    /// that is not JSON. If a name occurs twice in an object, the first one counts.
    pub fn find<'v>(&self, value: &'v [u8], mut put: impl FnMut(usize, &'v str)) {
        let mut places = Places::default();
        self.extractor.find(value, ValueKind::String, &mut places);
        for slot in 0..self.count() {
            if let Some(Ok(text)) = self
                .extractor
                .cell(slot, value, ValueKind::String, &places)
                .bytes()
                .map(std::str::from_utf8)
            {
                put(slot, text);
            }
        }
    }
}

impl JsonPath {
    /// Returns the JSON text at the path; `None` if the value is not JSON or has nothing there. If a name
    /// occurs twice in an object, the first one counts.
    pub fn find<'a>(&self, value: &'a [u8]) -> Option<&'a str> {
        let (mut paths, mut found) = (JsonPaths::default(), None);
        paths.add(self);
        paths.find(value, |_, text| found = Some(text));
        found
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use proptest::prelude::*;
    use serde_json::Value;

    fn found(paths: &[&str], value: &str) -> Vec<Option<String>> {
        let mut all = JsonPaths::default();
        let slots: Vec<_> =
            paths.iter().map(|path| all.add(&JsonPath::parse(path).unwrap())).collect();
        let mut texts = vec![None; all.count()];
        all.find(value.as_bytes(), |slot, text| texts[slot] = Some(text.to_owned()));
        slots.into_iter().map(|slot| texts[slot].clone()).collect()
    }

    #[test]
    fn paths_with_a_common_prefix_are_all_found() {
        let value =
            r#" { "a" : { "b" : [ 1 , {"c": -1.50e2} , null ] , "b":2 } , "x\"y" : "p\"q" } "#;
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(
            found(&["a.b[1].c", "a.b[1]", "a.b[2]", "a.b[3]", "a.b.c", "a.b[0]", "a[0]"], value),
            [some("-1.50e2"), some(r#"{"c": -1.50e2}"#), some("null"), None, None, some("1"), None]
        );
        assert_eq!(found(&[r#"["x"y"]"#, "a", "a"], value)[0], some(r#""p\"q""#));
        assert_eq!(found(&["$"], " [1, 2] "), [some("[1, 2]")]);
        assert_eq!(found(&["a", "b"], r#"{"a":1,"b":2"#), [None, None], "not JSON");
    }

    fn json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            "[a-c\\\\\"\\[{}:, \u{e9}]{0,6}".prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 40, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::btree_map("[a-c\\\\]{1,2}", inner, 0..4)
                    .prop_map(|map| Value::Object(map.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn paths_find_the_same_values_as_a_parser(
            value in json(),
            is_pretty in any::<bool>(),
            paths in prop::collection::vec(prop::collection::vec((any::<bool>(), "[a-c\\\\]{1,2}", 0_usize..4), 0..4), 1..8),
        ) {
            let (mut all, mut expected) = (JsonPaths::default(), Vec::new());
            for path in &paths {
                let (mut text, mut place) = ("$".to_owned(), Some(&value));
                for (is_name, name, index) in path {
                    if *is_name {
                        text += &format!("[\"{name}\"]");
                        place = place.and_then(|place| place.get(name.as_str()));
                    } else {
                        text += &format!("[{index}]");
                        place = place.and_then(|place| place.get(*index));
                    }
                }
                expected.push((all.add(&JsonPath::parse(&text).unwrap()), place));
            }
            let text = if is_pretty {
                serde_json::to_string_pretty(&value).unwrap()
            } else {
                value.to_string()
            };
            let mut found: Vec<Option<Value>> = vec![None; all.count()];
            all.find(text.as_bytes(), |slot, text| {
                found[slot] = Some(serde_json::from_str(text).unwrap());
            });
            for (slot, place) in expected {
                prop_assert_eq!(found[slot].as_ref(), place);
            }
        }
    }
}
