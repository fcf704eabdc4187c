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
use isotherm_types::limits::{
    CATALOG_VALUE_BYTES_MAX, INDEXES_MAX, PROTECTIONS_MAX, TABLE_BYTES_MAX, TABLES_MAX, TOKENS_MAX,
    USERS_MAX,
};
use isotherm_types::settings::{
    BACKUP_LAST, DEFINITIONS, DURATION_MAX, Definition, EXPIRY_DOWNTIME_MAX, EXPIRY_IN_USE,
    HEALTH_SLOW_ABOVE, HISTORY_BEGINS, HISTORY_BEGINS_ACKNOWLEDGED, HISTORY_RETENTION,
    REPLICA_COUNT,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

/// Maximum bytes of a name or a value: the response to every heartbeat contains all settings.
const TEXT_MAX: usize = isotherm_types::limits::SETTING_BYTES_MAX;

/// What to do about a limit that the catalog does not have.
const FINALIZE: &str = "finish the upgrade with `isotherm upgrade finalize`";

/// Settings that operators give a name: each defines something.
struct Kind {
    prefix: &'static str,
    what: &'static str,
    count_max: usize,
    /// Whether a definition can be replaced by another one.
    is_changeable: bool,
    /// Checks the rest of the name, and the value unless it is empty.
    check: fn(&str, &str) -> Result<(), String>,
}

static KINDS: [Kind; 5] = [
    Kind {
        prefix: IndexDefinition::SETTING,
        what: "index",
        count_max: INDEXES_MAX,
        is_changeable: false,
        check: |name, value| {
            IndexDefinition::check_name(name).map_err(|e| e.to_string())?;
            let definition = (!value.is_empty()).then(|| value.parse::<IndexDefinition>());
            definition.transpose().map(drop).map_err(|e| e.to_string())
        },
    },
    Kind {
        prefix: Table::SETTING,
        what: "table",
        count_max: TABLES_MAX,
        is_changeable: true,
        check: |name, value| match value.len() {
            0 => Table::check_name(name),
            1..=TABLE_BYTES_MAX => Table::check_name(name).and(value.parse::<Table>().map(drop)),
            _ => Err(format!("a declaration has at most {TABLE_BYTES_MAX} bytes")),
        },
    },
    Kind {
        prefix: User::SETTING,
        what: "user",
        count_max: USERS_MAX,
        is_changeable: true,
        check: |name, value| match value.is_empty() {
            true => User::check_name(name),
            false => User::parse(name, value).map(drop),
        },
    },
    Kind {
        prefix: Token::SETTING,
        what: "token",
        count_max: TOKENS_MAX,
        is_changeable: false,
        check: |name, value| {
            User::check_name(name)?;
            let token = (!value.is_empty()).then(|| value.parse::<Token>());
            token.transpose().map(drop)
        },
    },
    Kind {
        prefix: HistoryProtection::SETTING,
        what: "protected timestamp",
        count_max: PROTECTIONS_MAX,
        // A backup that is continued needs its history for longer.
        is_changeable: true,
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

    /// Refuses a change that other settings do not allow: if the setting does not have the value that is `expected`, if
    /// there is another index or token with this name, too many of them, or no user for a token. Not for entries of
    /// the catalog, which has its own checks and limits.
    pub fn check_change(
        &self,
        name: &str,
        value: &str,
        expected: Option<&str>,
    ) -> Result<(), RequestError> {
        if value.len() > TEXT_MAX {
            let why = format!("{name} has at most {TEXT_MAX} bytes until you {FINALIZE}");
            return Err(RequestError::new(Reason::Invalid, why));
        }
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
        let Some((kind, own)) = kind_of(name) else { return Ok(()) };
        if value.is_empty() {
            // A later user with the same name would have them.
            let is_token =
                |value: &String| value.parse().is_ok_and(|token: Token| token.user == own);
            let has_tokens = kind.prefix == User::SETTING && self.changed.values().any(is_token);
            let why = || format!("the user {own} has tokens: revoke them first");
            return if has_tokens { refused(why()) } else { Ok(()) };
        }
        // Hashes came with the catalog, so a cluster without it may have nodes that cannot parse this index.
        if value.parse().is_ok_and(|index: IndexDefinition| index.query().reads_fields()) {
            return refused(format!("an index cannot use field:NAME until you {FINALIZE}"));
        }
        let Kind { prefix, what, count_max, is_changeable, .. } = kind;
        if !current.is_empty() && current != value && !is_changeable {
            let why = format!("there is another {what} {own}: drop it first, or use another name");
            return refused(why);
        }
        let count = || self.named().filter(|(name, _)| name.starts_with(prefix)).count();
        if current.is_empty() && count() >= *count_max {
            let why = format!(
                "there are {count_max} of the kind {what}, the most that are possible: drop one first"
            );
            return refused(if Policy::has_setting(name) {
                format!("{why}, or {FINALIZE}")
            } else {
                why
            });
        }
        if let Ok(Token { user, .. }) = value.parse()
            && !self.changed.contains_key(&format!("{}{user}", User::SETTING))
        {
            return refused(format!("there is no user {user}"));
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
    fn number_of_replicas_changes_only_after_the_upgrade() {
        let set = crate::state::Command::SetSetting {
            name: REPLICA_COUNT.name.into(),
            value: "5".into(),
        };
        assert!(set.since() > isotherm_types::ClusterVersion::PROTECTED_HISTORY);
    }

    #[test]
    fn index_of_a_field_is_refused_before_the_upgrade() {
        let settings = Settings::parse(&BTreeMap::new(), None);
        for (value, group_by) in [("field:n", ""), ("", "field:g")] {
            let all = isotherm_types::KeyRange::all();
            let index = IndexDefinition::new(all, "sum", value, group_by).unwrap().to_string();
            let refused = settings.check_change("index.total", &index, None).unwrap_err();
            assert_eq!(refused.reason, Reason::Condition);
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
        let mut changed = BTreeMap::from([("index.total".to_owned(), definition.clone())]);
        let settings = Settings::parse(&changed, None);
        let reason = |name: &str, value: &str| {
            settings.check_change(name, value, None).map_err(|e| e.reason)
        };
        assert_eq!(reason("index.total", &definition), Ok(()));
        assert_eq!(reason("index.total", ""), Ok(()));
        assert_eq!(reason("index.total", "another"), Err(Reason::Condition));
        assert_eq!(reason("index.none", ""), Ok(()));
        assert_eq!(reason("index.more", &definition), Ok(()));
        changed.extend((1..INDEXES_MAX).map(|n| (format!("index.{n}"), definition.clone())));
        let settings = Settings::parse(&changed, None);
        assert_eq!(settings.named().count(), INDEXES_MAX);
        assert_eq!(
            settings.check_change("index.more", &definition, None).unwrap_err().reason,
            Reason::Condition
        );
    }

    #[test]
    fn tokens_need_a_user_and_rights_change_one_after_the_other() {
        let digest = isotherm_net::TokenDigest::of("secret");
        let expires = std::time::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let token = Token { user: "shop".into(), digest, expires }.to_string();
        let (rights, others) = ("isotherm:limited/shop?read=a", "isotherm:admin/shop");
        assert!(check("user.shop", rights).is_ok() && check("token.1", &token).is_ok());
        for (name, value) in [("user.other", rights), ("user.shop", "all"), ("token.1", "secret")] {
            assert_eq!(check(name, value).unwrap_err().reason, Reason::Invalid, "{name} {value}");
        }
        let reason = |settings: &[(&str, &str)], name: &str, value: &str, expected| {
            let settings = settings.iter().map(|(name, value)| ((*name).into(), (*value).into()));
            let settings = Settings::parse(&settings.collect(), None);
            settings.check_change(name, value, expected).map_err(|e| e.reason)
        };
        let refused = Err(Reason::Condition);
        assert_eq!(reason(&[], "token.1", &token, None), refused);
        let known = [("user.shop", rights)];
        assert_eq!(reason(&known, "token.1", &token, None), Ok(()));
        assert_eq!(reason(&known, "user.shop", others, Some(rights)), Ok(()));
        assert_eq!(reason(&known, "user.shop", others, Some("")), refused);
        assert_eq!(reason(&known, "user.shop", "", None), Ok(()));
        assert_eq!(reason(&[known[0], ("token.1", &token)], "user.shop", "", None), refused);
        assert_eq!(reason(&[], "user.shop", rights, Some("")), Ok(()));
        assert_eq!(reason(&[], "user.shop", rights, Some(others)), refused);
    }

    #[test]
    fn number_of_protected_timestamps_is_limited_and_each_can_be_extended() {
        let value = |day: usize| format!("77 until 2026-01-{day}T12:00:00Z for the backup /b");
        assert!(check("protected.backup-1", &value(10)).is_ok());
        assert!(check("protected.backup-1", "").is_ok());
        for (name, value) in [("protected.", &*value(10)), ("protected.backup-1", "77")] {
            assert_eq!(check(name, value).unwrap_err().reason, Reason::Invalid, "{name} {value}");
        }
        let all = (0..PROTECTIONS_MAX).map(|n| (format!("protected.{n}"), value(10)));
        let settings = Settings::parse(&all.collect(), None);
        assert_eq!(settings.named().count(), PROTECTIONS_MAX);
        assert_eq!(settings.check_change("protected.0", &value(11), None), Ok(()));
        assert_eq!(settings.check_change("protected.0", "", None), Ok(()));
        let refused = settings.check_change("protected.more", &value(10), None);
        assert_eq!(refused.unwrap_err().reason, Reason::Condition);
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
    fn redis_settings_are_checked_and_change_only_after_the_upgrade() {
        for (name, good, bad) in
            [("redis.prefixes", "0=a/", "0=redis/"), ("redis.scripts", "true", "on")]
        {
            assert!(check(name, good).is_ok() && check(name, bad).is_err(), "{name}");
            let set = crate::state::Command::SetSetting { name: name.into(), value: good.into() };
            assert_eq!(set.since(), isotherm_types::ClusterVersion::VALUE_OPS);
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
