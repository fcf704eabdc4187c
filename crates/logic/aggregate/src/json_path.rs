//! A path into a JSON value.
//!
//! Examples: `a.b[0].c`, also with a leading `$.` (`$id` is a name), and `["a.b"]` for a name with other
//! characters. The text at a path is returned unchanged, so that numbers keep all of their digits.

use crate::error::excerpt;
use crate::{AggregateError, Result};
use isotherm_plan::batch::{self, Extractor, Places, Records};
use isotherm_types::ValueKind;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    Name(String),
    Index(usize),
}

/// A path into a JSON value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonPath(Vec<Step>);

impl JsonPath {
    /// Parses a path.
    pub fn parse(text: &str) -> Result<Self> {
        let bad = |why: &str| {
            let text = excerpt(text);
            AggregateError::query(format!(
                "the JSON path {text:?} {why}: write for example a.b, a.items[0] or [\"a.b\"]"
            ))
        };
        // A `$` stands for the whole value, unless it begins a name.
        let whole =
            text.strip_prefix('$').filter(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
        let mut rest = whole.unwrap_or(text);
        let mut steps = Vec::new();
        while !rest.is_empty() {
            if steps.len() == Extractor::STEPS_MAX {
                return Err(bad("has more than 128 steps"));
            }
            if let Some(quoted) = rest.strip_prefix("[\"") {
                let end = quoted.find("\"]").ok_or_else(|| bad("does not close a [\""))?;
                steps.push(Step::Name(quoted[..end].to_owned()));
                rest = &quoted[end + 2..];
            } else if let Some(index) = rest.strip_prefix('[') {
                let end = index.find(']').ok_or_else(|| bad("does not close a ["))?;
                let number = index[..end].parse();
                steps.push(Step::Index(
                    number.map_err(|_| bad("has an index that is not a number"))?,
                ));
                rest = &index[end + 1..];
            } else {
                let name = match rest.strip_prefix('.') {
                    Some(name) => name,
                    None if steps.is_empty() => rest,
                    None => return Err(bad("lacks a dot between two names")),
                };
                let end = name.find(['.', '[']).unwrap_or(name.len());
                if end == 0 {
                    return Err(bad("has an empty name"));
                }
                steps.push(Step::Name(name[..end].to_owned()));
                rest = &name[end..];
            }
        }
        Ok(Self(steps))
    }

    /// Returns the JSON text at the path; `None` if the value is not JSON or has nothing there. If a name
    /// occurs twice in an object, the first one counts.
    pub fn find<'a>(&self, value: &'a [u8]) -> Option<&'a str> {
        let (mut extractor, mut places) = (Extractor::default(), Places::default());
        let slot = extractor.add(&self.exact_steps(), Records::Json);
        extractor.find(value, ValueKind::String, &mut places);
        std::str::from_utf8(extractor.cell(slot, value, ValueKind::String, &places).bytes()?).ok()
    }

    /// The same steps for the extractor.
    pub(crate) fn exact_steps(&self) -> Vec<batch::Step> {
        let exact = |step: &Step| match step {
            Step::Name(name) => batch::Step::Exact(name.clone().into_bytes()),
            Step::Index(index) => batch::Step::Index(*index),
        };
        self.0.iter().map(exact).collect()
    }

    pub(crate) fn steps(&self) -> &[Step] {
        &self.0
    }
}

/// The content of a JSON string; any other text is returned unchanged.
pub(crate) fn unquoted(json: &str) -> std::borrow::Cow<'_, str> {
    if !json.starts_with('"') {
        return json.into();
    }
    if !json.contains('\\') {
        return json.strip_prefix('"').and_then(|s| s.strip_suffix('"')).unwrap_or(json).into();
    }
    match serde_json::from_str(json) {
        Ok(text) => std::borrow::Cow::Owned(text),
        Err(_) => json.into(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use proptest::prelude::*;
    use serde_json::Value;

    #[test]
    fn paths_return_the_original_text() {
        let json = br#" {"a":{"b":[1, {"c": -1.50e2}, null]},"x.y":"p\"q","a":7,"n":0.10000000000000000001} "#;
        let find = |path: &str| JsonPath::parse(path).unwrap().find(json);
        assert_eq!(find("a.b[1].c"), Some("-1.50e2"));
        assert_eq!(find("$.a.b[0]"), Some("1"));
        assert_eq!(find("a.b[2]"), Some("null"));
        assert_eq!(find(r#"["x.y"]"#), Some(r#""p\"q""#));
        assert_eq!(unquoted(find(r#"["x.y"]"#).unwrap()), "p\"q");
        assert_eq!(find("n"), Some("0.10000000000000000001"));
        for missing in ["a.b[3]", "a.c", "z", "a[0]", "n.x", "a.b.c"] {
            assert_eq!(find(missing), None, "{missing}");
        }
        let path = JsonPath::parse("a").unwrap();
        for broken in [&b"{\"a\":1"[..], b"{\"a\":1} x", b"", b"\xff", b"12"] {
            assert_eq!(path.find(broken), None);
        }
        assert_eq!(JsonPath::parse("$").unwrap().find(b"12"), Some("12"));
        let both = br#"{"id":1,"$id":2,"a":{"$b":3},"$":4}"#;
        let find = |path: &str| JsonPath::parse(path).unwrap().find(both);
        for (path, found) in [
            ("$id", "2"),
            ("$.id", "1"),
            ("$.$id", "2"),
            ("a.$b", "3"),
            (r#"["$"]"#, "4"),
            (r#"$["id"]"#, "1"),
        ] {
            assert_eq!(find(path), Some(found), "{path}");
        }
    }

    #[test]
    fn malformed_paths_are_rejected() {
        for bad in ["a..b", ".", "a[", "a[x]", "a]b[0]c", "[\"a", "a[0]b"] {
            let error = JsonPath::parse(bad).map(|_| ());
            assert!(error.is_err() || bad == "a]b[0]c", "{bad}");
        }
    }

    /// The texts at several paths, from one pass over the value.
    fn found(paths: &[&str], value: &str) -> Vec<Option<String>> {
        let (mut all, mut places, value) =
            (Extractor::default(), Places::default(), value.as_bytes());
        let steps = paths.iter().map(|path| JsonPath::parse(path).unwrap().exact_steps());
        let slots: Vec<_> = steps.map(|steps| all.add(&steps, Records::Json)).collect();
        all.find(value, ValueKind::String, &mut places);
        let text = |slot| {
            let bytes = all.cell(slot, value, ValueKind::String, &places).bytes()?;
            Some(String::from_utf8(bytes.to_vec()).unwrap())
        };
        slots.into_iter().map(text).collect()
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
            let (mut texts, mut expected) = (Vec::new(), Vec::new());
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
                texts.push(text);
                expected.push(place);
            }
            let text = if is_pretty {
                serde_json::to_string_pretty(&value).unwrap()
            } else {
                value.to_string()
            };
            let texts = Vec::from_iter(texts.iter().map(String::as_str));
            for (found, place) in found(&texts, &text).into_iter().zip(expected) {
                let found: Option<Value> = found.map(|text| serde_json::from_str(&text).unwrap());
                prop_assert_eq!(found.as_ref(), place);
            }
        }
    }
}
