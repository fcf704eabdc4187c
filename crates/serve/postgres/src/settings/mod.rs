//! The values of the settings of a connection. `transaction` decides how long a change lasts.

mod known;

use isotherm_pgtypes::{PgError, SqlState, Zone};
pub(crate) use known::{ISOLATION_LEVELS, NAME_BYTES_MAX};
use known::{SETTINGS, Setting};
use std::collections::BTreeMap;
use std::time::Duration;

/// A value for each setting.
#[derive(Debug, Clone, Default)]
pub(crate) struct Settings {
    changed: BTreeMap<&'static str, String>,
    zone: Zone,
}

impl Settings {
    /// The settings that the startup message asks for.
    pub(crate) fn new(user: &str, startup: &BTreeMap<String, String>) -> Result<Self, PgError> {
        let mut settings = Self::default();
        settings.changed.insert("session_authorization", user.to_owned());
        if let Some(options) = startup.get("options") {
            settings.set_options(options)?;
        }
        for (name, value) in startup {
            match name.as_str() {
                "replication" if known::flag(value) != Some("off") => {
                    return Err(SqlState::FEATURE_NOT_SUPPORTED.error(
                        "replication is not supported: follow changes with `isotherm watch`",
                    ));
                }
                "user" | "database" | "options" | "replication" => {}
                // An extension of the protocol, which the login declines.
                _ if name.starts_with("_pq_.") => {}
                _ => settings.set(name, value)?,
            }
        }
        Ok(settings)
    }

    fn set_options(&mut self, options: &str) -> Result<(), PgError> {
        let mut rest = options;
        while let Some(word) = next_word(&mut rest) {
            let assignment = match word.split_at_checked(2) {
                Some(("-c", "")) => next_word(&mut rest).unwrap_or_default(),
                Some(("-c" | "--", assignment)) => assignment.to_owned(),
                _ => String::new(),
            };
            let (name, value) = assignment.split_once('=').ok_or_else(|| {
                SqlState::SYNTAX_ERROR
                    .error(format!("invalid options at \"{word:.63}\": write -c NAME=VALUE"))
            })?;
            self.set(&name.replace('-', "_"), value)?;
        }
        Ok(())
    }

    /// Changes one value, or nothing if it is refused.
    pub(crate) fn set(&mut self, name: &str, value: &str) -> Result<(), PgError> {
        let setting = Setting::named(name)?;
        let mut value =
            setting.check(value, self.value(setting), self.get("session_authorization"))?;
        if setting.name == "TimeZone" {
            self.zone = Zone::named(&value)?;
            value = self.zone.name().to_owned();
        }
        self.changed.insert(setting.name, value);
        Ok(())
    }

    fn value(&self, setting: &Setting) -> &str {
        self.changed.get(setting.name).map_or(setting.default, String::as_str)
    }

    /// PostgreSQL's spelling of the name, and the value.
    pub(crate) fn show(&self, name: &str) -> Result<(&'static str, &str), PgError> {
        Setting::named(name).map(|setting| (setting.name, self.value(setting)))
    }

    /// The value of a setting that is known to exist.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.show(name).map_or("", |(_, value)| value)
    }

    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        SETTINGS.iter().map(|setting| setting.name)
    }

    /// The changes to report to a client that knows the values of `told`.
    pub(crate) fn reports(&self, told: Option<&Self>) -> Vec<(String, String)> {
        SETTINGS
            .iter()
            .filter(|setting| {
                setting.is_reported
                    && told.is_none_or(|told| told.value(setting) != self.value(setting))
            })
            .map(|setting| (setting.name.to_owned(), self.value(setting).to_owned()))
            .collect()
    }

    pub(crate) fn zone(&self) -> &Zone {
        &self.zone
    }

    /// Whether a flag that is off by default is on.
    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.changed.get(name).is_some_and(|value| value == "on")
    }

    /// A time limit; `None` for 0, which is the default of all.
    pub(crate) fn timeout(&self, name: &str) -> Option<Duration> {
        let count = known::milliseconds(self.changed.get(name)?)?;
        (count > 0).then(|| Duration::from_millis(count))
    }

    /// An estimate of the memory, which counts the first node of the tree and half-empty further ones.
    pub(crate) fn size_bytes(&self) -> usize {
        512 + self.changed.values().map(|value| 80 + value.len()).sum::<usize>()
    }
}

/// Takes a word of `options`, in which a backslash protects the next character.
fn next_word(rest: &mut &str) -> Option<String> {
    let mut characters = rest.trim_ascii_start().chars();
    let mut word = String::new();
    while let Some(character) = characters.next().filter(|next| !next.is_ascii_whitespace()) {
        word.extend(if character == '\\' { characters.next() } else { Some(character) });
    }
    *rest = characters.as_str();
    (!word.is_empty()).then_some(word)
}
