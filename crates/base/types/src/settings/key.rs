//! Typed keys, which read a setting from its text.

use std::collections::{BTreeMap, HashMap};

/// The key of a setting whose values have the type `T`.
pub struct Setting<T> {
    /// The name that operators use.
    pub name: &'static str,
    pub(super) default: &'static str,
    pub(super) parse: fn(&str) -> Result<T, String>,
}

impl<T> Setting<T> {
    /// Parses a value. The error says what is wrong with it.
    pub fn parse(&self, value: &str) -> Result<T, String> {
        (self.parse)(value)
    }

    /// The value of a setting that was never changed.
    pub fn default_value(&self) -> T {
        self.parse(self.default).expect("a test parses every default")
    }

    /// The value in `values`. `None` if it is missing, or if only another release can parse it.
    pub fn given(&self, values: &impl Values) -> Option<T> {
        self.parse(values.text(self.name)?).ok()
    }

    /// The [given](Self::given) value, or else the default.
    pub fn get(&self, values: &impl Values) -> T {
        self.given(values).unwrap_or_else(|| self.default_value())
    }

    /// As [`Self::get`], but fails for a value that it cannot parse. For settings whose default could do harm then.
    pub fn try_get(&self, values: &impl Values) -> Result<T, String> {
        self.parse(values.text(self.name).unwrap_or(self.default))
    }
}

/// A setting without its type, for code that handles all of them.
pub struct Definition {
    /// The name that operators use.
    pub name: &'static str,
    /// The default, as an operator would write it.
    pub default: &'static str,
    /// The meaning and the allowed values, for `config show` and the reference in the book.
    pub help: &'static str,
    /// Refuses an invalid value, and says what is wrong with it.
    pub check: fn(&str) -> Result<(), String>,
}

/// Settings as text: those that the meta service stores, or those in the response to a heartbeat.
pub trait Values {
    /// The value of the setting `name`, as it was written.
    fn text(&self, name: &str) -> Option<&str>;
}

impl Values for BTreeMap<String, String> {
    fn text(&self, name: &str) -> Option<&str> {
        self.get(name).map(String::as_str)
    }
}

impl Values for HashMap<String, String> {
    fn text(&self, name: &str) -> Option<&str> {
        self.get(name).map(String::as_str)
    }
}
