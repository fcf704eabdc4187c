//! The settings of a cluster: the checks of a change, and the values in use. `isotherm_types::settings` declares them.
//!
//! The replicated state stores only settings that were changed. If a later release changes a default, it
//! therefore applies to all clusters that have not changed the setting.

use crate::request_error::{Reason, RequestError};
use crate::state::Founding;
use isotherm_index::IndexDefinition;
use isotherm_net::{Policy, Token, User};
use isotherm_schema::Table;
use isotherm_types::HistoryProtection;
use isotherm_types::limits::{CATALOG_VALUE_BYTES_MAX, TABLE_BYTES_MAX};
use isotherm_types::settings::{
    BACKUP_LAST, DEFINITIONS, DURATION_MAX, Definition, EXPIRY_DOWNTIME_MAX, EXPIRY_IN_USE,
    HEALTH_SLOW_ABOVE, HISTORY_BEGINS, HISTORY_BEGINS_ACKNOWLEDGED, HISTORY_RETENTION,
    REPLICA_COUNT,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

/// Maximum bytes of a name or a value: the response to every heartbeat contains all settings.
const TEXT_MAX: usize = isotherm_types::limits::SETTING_BYTES_MAX;

/// Settings that operators give a name: each defines something.
struct Kind {
    prefix: &'static str,
    /// Checks the rest of the name, and the value unless it is empty.
    check: fn(&str, &str) -> Result<(), String>,
}

static KINDS: [Kind; 5] = [
    Kind {
        prefix: IndexDefinition::SETTING,
        check: |name, value| {
            IndexDefinition::check_name(name).map_err(|e| e.to_string())?;
            let definition = (!value.is_empty()).then(|| value.parse::<IndexDefinition>());
            definition.transpose().map(drop).map_err(|e| e.to_string())
        },
    },
    Kind {
        prefix: Table::SETTING,
        check: |name, value| match value.len() {
            0 => Table::check_name(name),
            1..=TABLE_BYTES_MAX => Table::check_name(name).and(value.parse::<Table>().map(drop)),
            _ => Err(format!("a declaration has at most {TABLE_BYTES_MAX} bytes")),
        },
    },
    Kind {
        prefix: User::SETTING,
        check: |name, value| match value.is_empty() {
            true => User::check_name(name),
            false => User::parse(name, value).map(drop),
        },
    },
    Kind {
        prefix: Token::SETTING,
        check: |name, value| {
            User::check_name(name)?;
            let token = (!value.is_empty()).then(|| value.parse::<Token>());
            token.transpose().map(drop)
        },
    },
    Kind {
        prefix: HistoryProtection::SETTING,
        check: |name, value| {
            User::check_name(name)?;
            let protection = (!value.is_empty()).then(|| value.parse::<HistoryProtection>());
            protection.transpose().map(drop)
        },
    },
];

/// The kind of a setting with a name of its own, and this name.
fn kind_of(name: &str) -> Option<(&'static Kind, &str)> {
    KINDS.iter().find_map(|kind| Some((kind, name.strip_prefix(kind.prefix)?)))
}

/// Refuses unknown names and invalid values.
pub fn check(name: &str, value: &str) -> Result<(), RequestError> {
    let invalid = |why| RequestError::new(Reason::Invalid, why);
    let is_list = name == Policy::REVOKED
        || name.starts_with(User::SETTING)
        || name.starts_with(Table::SETTING);
    if name.len() > TEXT_MAX || (value.len() > TEXT_MAX && !is_list) {
        let why = format!("a setting has at most {TEXT_MAX} bytes, in its name and in its value");
        return Err(invalid(why));
    }
    if value.len() > CATALOG_VALUE_BYTES_MAX {
        return Err(invalid(format!("{name} has at most {CATALOG_VALUE_BYTES_MAX} bytes")));
    }
    if let Some((kind, own)) = kind_of(name) {
        return (kind.check)(own, value).map_err(invalid);
    }
    let Some(definition) = DEFINITIONS.iter().find(|d| d.name == name) else {
        let known: Vec<_> = DEFINITIONS.iter().map(|d| d.name).collect();
        let known = known.join(", ");
        return Err(invalid(format!("there is no setting {name:?}; there are: {known}")));
    };
    (definition.check)(value).map_err(|why| invalid(format!("setting {name}: {why}")))
}

/// Refuses a list of revoked names that lacks one of the `current` list, because that certificate would work again.
pub fn check_revocations(current: &str, new: &str) -> Result<(), RequestError> {
    let kept: BTreeSet<_> = Policy::items(new).collect();
    let Some(dropped) = Policy::items(current).find(|name| !kept.contains(name)) else {
        return Ok(());
    };
    let dropped = &dropped[..dropped.floor_char_boundary(TEXT_MAX)];
    let why = format!(
        "this value of {} lacks {dropped:?}, whose certificate would work again: add names with `isotherm cert revoke NAME`, \
         and take one back with `isotherm cert unrevoke NAME`",
        Policy::REVOKED
    );
    Err(RequestError::new(Reason::Condition, why))
}

/// The settings in use, parsed from the replicated state.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    /// How long older versions are kept.
    pub retention: Duration,
    pub scheduler: isotherm_scheduler::Settings,
    /// No faster link or disk counts as slow.
    pub slow_above: Duration,
    /// Time of the rows in the newest backup of all keys.
    pub last_backup: Option<SystemTime>,
    /// The settings that are not at their default, as they were written.
    changed: BTreeMap<String, String>,
    /// `None` before the cluster is founded.
    founding: Option<Founding>,
}

impl Settings {
    /// Parses `changed`, all settings that are not at their default. A value that another release accepted
    /// but this one does not is replaced by the default; for such a retention, history is kept as long as
    /// possible.
    pub fn parse(changed: &BTreeMap<String, String>, founding: Option<&Founding>) -> Self {
        let ranges_min = founding.map_or(1, |founding| founding.ranges.max(1));
        Self {
            retention: HISTORY_RETENTION.try_get(changed).unwrap_or(DURATION_MAX),
            scheduler: isotherm_scheduler::Settings::new(changed, ranges_min),
            slow_above: HEALTH_SLOW_ABOVE.get(changed),
            last_backup: BACKUP_LAST.get(changed),
            changed: changed.clone(),
            founding: founding.copied(),
        }
    }

    /// Whether [`Self::parse`] would return the same.
    pub fn is_current(
        &self,
        changed: &BTreeMap<String, String>,
        founding: Option<&Founding>,
    ) -> bool {
        self.changed == *changed && self.founding.as_ref() == founding
    }

    /// The settings with names of their own: indexes, users, tokens and protected timestamps.
    pub fn named(&self) -> impl Iterator<Item = (&String, &String)> {
        // Older versions store a dropped index with an empty value.
        self.changed.iter().filter(|(name, value)| kind_of(name).is_some() && !value.is_empty())
    }

    /// Refuses a change if the setting does not have the value that is `expected`, or if only the cluster may make it. Not
    /// for entries of the catalog, which has its own checks and limits.
    pub fn check_change(
        &self,
        name: &str,
        value: &str,
        expected: Option<&str>,
    ) -> Result<(), RequestError> {
        let refused = |why| Err(RequestError::new(Reason::Condition, why));
        let current = self.changed.get(name).map_or("", String::as_str);
        if expected.is_some_and(|expected| expected != current) {
            return refused(format!("{name} was changed at the same time: try again"));
        }
        if name == EXPIRY_IN_USE.name && current == "true" && value != current {
            return refused(format!(
                "rows may have deadlines: to trust every clock, run `isotherm config set {} off`",
                EXPIRY_DOWNTIME_MAX.name
            ));
        }
        if name == HISTORY_BEGINS.name {
            return refused(format!(
                "only the cluster sets {name}: to keep more history, raise history.retention"
            ));
        }
        if name == HISTORY_BEGINS_ACKNOWLEDGED.name {
            return refused(format!("only `isotherm recover acknowledge` sets {name}"));
        }
        Ok(())
    }

    /// Every setting with its value as it was written.
    pub fn iter(&self) -> impl Iterator<Item = (&'static Definition, String)> {
        let replicas = self.founding.map_or(0, |founding| founding.replicas);
        DEFINITIONS.iter().map(move |d| match self.changed.get(d.name) {
            None if d.name == REPLICA_COUNT.name => (d, replicas.to_string()),
            Some(value) => (d, value.clone()),
            None => (d, d.default.to_owned()),
        })
    }
}

#[cfg(test)]
#[path = "settings_reference_tests.rs"]
mod reference_tests;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const RETENTION_DEFAULT: Duration = Duration::from_secs(600);
    const FOUNDING: Founding = Founding { nodes: 3, ranges: 4, replicas: 3 };

    #[test]
    fn an_unknown_name_is_refused_with_the_known_ones() {
        let error = check("read.confrim", "lease").unwrap_err();
        assert_eq!(error.reason, Reason::Invalid);
        assert!(error.message.contains("read.confirm"));
    }

    #[test]
    fn invalid_values_are_refused() {
        let long = "1s ".repeat(1_000_000);
        assert!(check(HISTORY_RETENTION.name, &long).unwrap_err().message.len() < 200);
        assert!(check(&long, "1s").unwrap_err().message.len() < 200);
        assert!(check("read.confirm", "quorum").is_ok());
        assert!(check("read.confirm", "hope").is_err());
        for count in ["", "0", "2", "4", "7", "-1", "three"] {
            assert!(check(REPLICA_COUNT.name, count).is_err(), "{count}");
        }
    }

    #[test]
    fn indexes_are_settings_with_a_checked_definition() {
        let definition = IndexDefinition::new(isotherm_types::KeyRange::all(), "sum", "", "");
        let definition = definition.unwrap().to_string();
        assert!(check("index.total", &definition).is_ok());
        assert!(check("index.total", "").is_ok());
        for (name, value) in
            [("index.", &*definition), ("index.a b", &definition), ("index.total", "sum")]
        {
            assert_eq!(check(name, value).unwrap_err().reason, Reason::Invalid, "{name} {value}");
        }
    }

    #[test]
    fn users_and_tokens_are_checked() {
        let digest = isotherm_net::TokenDigest::of("secret");
        let expires = std::time::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let token = Token { user: "shop".into(), digest, expires }.to_string();
        let rights = "isotherm:limited/shop?read=a";
        assert!(check("user.shop", rights).is_ok() && check("token.1", &token).is_ok());
        for (name, value) in [("user.other", rights), ("user.shop", "all"), ("token.1", "secret")] {
            assert_eq!(check(name, value).unwrap_err().reason, Reason::Invalid, "{name} {value}");
        }
    }

    #[test]
    fn protected_timestamps_are_checked() {
        let value = |day: usize| format!("77 until 2026-01-{day}T12:00:00Z for the backup /b");
        assert!(check("protected.backup-1", &value(10)).is_ok());
        assert!(check("protected.backup-1", "").is_ok());
        for (name, value) in [("protected.", &*value(10)), ("protected.backup-1", "77")] {
            assert_eq!(check(name, value).unwrap_err().reason, Reason::Invalid, "{name} {value}");
        }
    }

    #[test]
    fn length_of_a_setting_is_limited() {
        let refused = |name: String, value: String| check(&name, &value).unwrap_err().message;
        let retention = |bytes: usize| format!("{}90s", " ".repeat(bytes - 3));
        assert!(check(HISTORY_RETENTION.name, &retention(TEXT_MAX)).is_ok());
        let long = refused(HISTORY_RETENTION.name.to_owned(), retention(TEXT_MAX + 1));
        assert!(long.contains("at most 256 bytes"), "{long}");
        assert!(refused("n".repeat(TEXT_MAX), "1s".to_owned()).contains("there is no setting"));
        assert!(refused("n".repeat(TEXT_MAX + 1), "1s".to_owned()).contains("at most 256 bytes"));
    }

    #[test]
    fn redis_settings_are_checked() {
        for (name, good, bad) in
            [("redis.prefixes", "0=a/", "0=redis/"), ("redis.scripts", "true", "on")]
        {
            assert!(check(name, good).is_ok() && check(name, bad).is_err(), "{name}");
        }
    }

    #[test]
    fn settings_of_the_scheduler_have_units() {
        for (name, good, bad) in [
            ("split.size", "1GiB", "1GB"),
            ("split.size", "300 MiB", "512KiB"),
            ("split.hot_cores", "0.5", "0"),
            ("split.hot_cores", "", "auto"),
            ("merge.after", "30s", "soon"),
            ("scheduler.enabled", "false", "no"),
        ] {
            assert!(check(name, good).is_ok(), "{name} {good}");
            assert!(check(name, bad).is_err(), "{name} {bad}");
        }
    }

    #[test]
    fn defaults_are_valid_and_are_those_of_the_parsed_settings() {
        for d in DEFINITIONS {
            assert!(check(d.name, d.default).is_ok(), "{}", d.name);
        }
        let all = DEFINITIONS.iter().map(|d| (d.name.to_owned(), d.default.to_owned()));
        let written = Settings::parse(&all.collect(), Some(&FOUNDING));
        let unchanged = Settings::parse(&BTreeMap::new(), Some(&FOUNDING));
        let scheduler = isotherm_scheduler::Settings { ranges_min: 4, ..Default::default() };
        let explicit = isotherm_scheduler::Settings {
            splits_by_threshold: true,
            splits_grow: false,
            merges_grow: false,
            ..scheduler.clone()
        };
        assert_eq!((written.retention, &written.scheduler), (RETENTION_DEFAULT, &explicit));
        assert_eq!((unchanged.retention, &unchanged.scheduler), (RETENTION_DEFAULT, &scheduler));
    }

    #[test]
    fn values_are_listed_as_written_and_unreadable_ones_are_replaced_in_use() {
        let changed = [(HISTORY_RETENTION.name, "90 s"), ("split.size", "1 disk")];
        let changed = changed.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let settings = Settings::parse(&changed, Some(&FOUNDING));
        assert_eq!(settings.retention, Duration::from_secs(90));
        assert_eq!(settings.scheduler.split_bytes, 256 << 20);
        let value = |name| settings.iter().find(|(d, _)| d.name == name).map(|(_, value)| value);
        assert_eq!(value(HISTORY_RETENTION.name).unwrap(), "90 s");
        assert_eq!(value("split.size").unwrap(), "1 disk");
        assert_eq!(value(REPLICA_COUNT.name).unwrap(), "3");
        let unreadable = [(HISTORY_RETENTION.name.to_owned(), "for ever".to_owned())].into();
        assert_eq!(Settings::parse(&unreadable, None).retention, DURATION_MAX);
    }
}
