//! Definitions of indexes.

use isotherm_aggregate::{Function, Query, QueryText};
use isotherm_types::KeyRange;
use isotherm_types::limits::{KEY_BYTES_MAX, SETTING_BYTES_MAX};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// Longest name of an index, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// What an index covers and aggregates. The cluster stores it as a setting.
#[derive(Debug, Clone)]
pub struct IndexDefinition {
    text: DefinitionText,
    span: KeyRange,
    query: Arc<Query>,
}

/// The definition as it is stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DefinitionText {
    /// First key, as bytes in Latin-1.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    from: String,
    /// The first key behind the span; empty: none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    to: String,
    /// Functions, such as `count,sum`.
    #[serde(rename = "fn")]
    functions: String,
    /// How values become numbers.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    value: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    group_by: String,
}

/// A definition that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DefinitionError(String);

impl IndexDefinition {
    /// Prefix of the settings that define indexes; the name of the index follows.
    pub const SETTING: &str = "index.";

    /// Defines an index over the keys of `span`.
    pub fn new(
        span: KeyRange,
        functions: &str,
        value: &str,
        group_by: &str,
    ) -> Result<Self, DefinitionError> {
        let text = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect();
        let [functions, value, group_by] = [functions, value, group_by].map(str::to_owned);
        let (from, to) = (text(span.start()), text(span.end()));
        Self::checked(DefinitionText { from, to, functions, value, group_by })
    }

    fn checked(text: DefinitionText) -> Result<Self, DefinitionError> {
        let error = |why: String| DefinitionError(why);
        let bytes = |text: &str| {
            let bytes: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
            bytes.filter(|bytes| bytes.len() <= KEY_BYTES_MAX)
        };
        let bounds = bytes(&text.from).zip(bytes(&text.to));
        let (from, to) = bounds.ok_or_else(|| error("a bound is no key".to_owned()))?;
        let span = KeyRange::new(from, to).map_err(|e| error(e.to_string()))?;
        let query = Query::parse(&QueryText {
            functions: text.functions.clone(),
            value: text.value.clone(),
            group_by: text.group_by.clone(),
            ..QueryText::default()
        });
        let query = query.map_err(|e| error(e.to_string()))?;
        let needs_rows = |f: &Function| {
            matches!(f, Function::Distinct | Function::Digest(_) | Function::Quantile(_))
        };
        if let Some(function) = query.functions().iter().find(needs_rows) {
            let why = format!(
                "an index has no {function}: use count, sum, avg, min, max and stddev; `aggregate` computes \
                 {function} by a scan"
            );
            return Err(error(why));
        }
        let definition = Self { text, span, query: Arc::new(query) };
        if definition.to_string().len() > SETTING_BYTES_MAX {
            let why = format!("the definition is longer than {SETTING_BYTES_MAX} bytes");
            return Err(error(why));
        }
        Ok(definition)
    }

    /// Start and end in Latin-1, functions, kind of value and grouping in the text of a definition. The query is not
    /// checked, so all versions of the software return the same.
    pub fn fields_of(text: &str) -> Option<[String; 5]> {
        let text: DefinitionText = serde_json::from_str(text).ok()?;
        Some([text.from, text.to, text.functions, text.value, text.group_by])
    }

    /// The reverse of [`Self::fields_of`].
    pub fn text_of(fields: [&str; 5]) -> String {
        let [from, to, functions, value, group_by] = fields.map(str::to_owned);
        serde_json::to_string(&DefinitionText { from, to, functions, value, group_by })
            .expect("texts are JSON")
    }

    /// Checks the name of an index: letters, digits, `_` and `-`.
    pub fn check_name(name: &str) -> Result<(), DefinitionError> {
        let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
        if !name.is_empty() && name.len() <= NAME_BYTES_MAX && name.chars().all(is_valid) {
            return Ok(());
        }
        let why = format!(
            "the name of an index has letters, digits, '_' and '-', and at most {NAME_BYTES_MAX} of them"
        );
        Err(DefinitionError(why))
    }

    /// The keys that the index covers.
    pub fn span(&self) -> &KeyRange {
        &self.span
    }

    /// What it aggregates.
    pub fn query(&self) -> &Arc<Query> {
        &self.query
    }

    /// The functions, the kind of value and the grouping, as they were written.
    pub fn texts(&self) -> [&str; 3] {
        [&self.text.functions, &self.text.value, &self.text.group_by]
    }
}

impl PartialEq for IndexDefinition {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl FromStr for IndexDefinition {
    type Err = DefinitionError;

    fn from_str(text: &str) -> Result<Self, DefinitionError> {
        let parsed = serde_json::from_str(text);
        Self::checked(parsed.map_err(|e| DefinitionError(format!("not a definition: {e}")))?)
    }
}

impl fmt::Display for IndexDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(&self.text).map_err(|_| fmt::Error)?)
    }
}
