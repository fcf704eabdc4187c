//! The settings of the cluster for its Redis ports.

use bytes::Bytes;
use percent_encoding::percent_decode_str;
use std::str::FromStr;

pub const DATABASES: usize = 16;

/// Who may run Lua scripts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ScriptAccess {
    /// No client. A cluster of an earlier release has this value unless it was changed.
    #[default]
    Off,
    /// Clients that may write all data. A new cluster stores this value, and earlier releases take it for `Off`.
    FullRights,
    /// Every client with a grant.
    On,
}

impl ScriptAccess {
    /// The value of the setting.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Off => "false",
            Self::FullRights => "full-rights",
            Self::On => "true",
        }
    }
}

impl FromStr for ScriptAccess {
    type Err = String;

    fn from_str(value: &str) -> Result<Self, String> {
        let found = [Self::Off, Self::FullRights, Self::On]
            .into_iter()
            .find(|access| access.as_str() == value);
        found.ok_or_else(|| format!("{value:?} is none of true, false, full-rights"))
    }
}

/// The settings of the cluster for its Redis ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisSettings {
    /// The prefix of the rows of each database. None begins with another.
    pub prefixes: [Bytes; DATABASES],
    /// Who may run Lua scripts.
    pub scripts: ScriptAccess,
}

impl Default for RedisSettings {
    fn default() -> Self {
        Self {
            prefixes: std::array::from_fn(|db| Bytes::from(format!("redis/{db}/"))),
            scripts: ScriptAccess::Off,
        }
    }
}

impl RedisSettings {
    /// Parses `prefixes`, such as `0=cache/,1=quota/`. The error says what is wrong.
    pub fn parse(prefixes: &str, scripts: ScriptAccess) -> Result<Self, String> {
        let mut settings = Self { scripts, ..Self::default() };
        let mut is_given = [false; DATABASES];
        for item in prefixes.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let wrong = || format!("{item:?} is not DATABASE=PREFIX with a database from 0 to 15");
            let (db, prefix) = item.split_once('=').ok_or_else(wrong)?;
            let db =
                db.trim().parse::<usize>().ok().filter(|db| *db < DATABASES).ok_or_else(wrong)?;
            if std::mem::replace(&mut is_given[db], true) {
                return Err(format!("database {db} is named twice"));
            }
            settings.prefixes[db] = percent_decode_str(prefix.trim()).collect();
        }
        for (outer, short) in settings.prefixes.iter().enumerate() {
            for (inner, long) in settings.prefixes.iter().enumerate() {
                if inner != outer && long.starts_with(short) {
                    return Err(format!(
                        "the prefixes \"{}\" of database {outer} and \"{}\" of database {inner} overlap: \
                         none may begin with another",
                        short.escape_ascii(),
                        long.escape_ascii()
                    ));
                }
            }
        }
        Ok(settings)
    }

    /// The prefix of the rows of database `db`.
    ///
    /// # Panics
    /// If `db` is above 15.
    pub fn prefix(&self, db: u8) -> Bytes {
        self.prefixes[usize::from(db)].clone()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn databases_that_are_not_named_keep_their_prefix() {
        assert_eq!(RedisSettings::parse("", ScriptAccess::Off), Ok(RedisSettings::default()));
        let settings = RedisSettings::parse("0=a=%2C%FF, 15=redis/0/", ScriptAccess::Off).unwrap();
        assert_eq!(settings.prefix(0), Bytes::from_static(b"a=,\xff"));
        assert_eq!(settings.prefix(1), "redis/1/");
        assert_eq!(settings.prefix(15), "redis/0/");
    }

    #[test]
    fn overlapping_and_malformed_prefixes_are_refused() {
        let refusal = |text| RedisSettings::parse(text, ScriptAccess::Off).unwrap_err();
        for text in ["0=a,1=ab", "0=ab,1=a", "0=a,1=%61", "0=", "0=r", "0=redis/1/x", "1=redis/1"] {
            assert!(refusal(text).contains("overlap"), "{text}");
        }
        for text in ["a/", "16=a", "-1=a", "=a"] {
            assert!(refusal(text).contains("DATABASE=PREFIX"), "{text}");
        }
        assert!(refusal("0=a,0=b").contains("twice"));
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..Default::default()
        })]

        #[test]
        fn no_accepted_text_puts_a_key_into_two_databases(text in "([0-2]{1,2}=[abr%61é =]{0,4},){0,4}") {
            if let Ok(RedisSettings { mut prefixes, .. }) = RedisSettings::parse(&text, ScriptAccess::Off) {
                prefixes.sort();
                assert!(prefixes.windows(2).all(|pair| !pair[1].starts_with(&pair[0])));
            }
        }
    }
}
