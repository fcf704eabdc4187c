//! The settings of PostgreSQL that clients set or show, and the values that the port can honour.

use isotherm_gateway::IN_PARTS_SETTING;
use isotherm_pgtypes::{PgError, SqlState};

/// The levels of isolation, as `SHOW` spells them.
pub(crate) const ISOLATION_LEVELS: &[&str] =
    &["read committed", "read uncommitted", "repeatable read", "serializable"];

/// PostgreSQL cuts names to this length.
pub(crate) const NAME_BYTES_MAX: usize = 63;

const VALUE_BYTES_MAX: usize = 256;

const MESSAGE_LEVELS: &[&str] = &[
    "debug5", "debug4", "debug3", "debug2", "debug1", "debug", "log", "info", "notice", "warning",
    "error",
];

const MILLISECONDS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000), ("ms", 1)];

/// Which values a setting takes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Rule {
    Fixed,
    Any,
    OneOf(&'static [&'static str]),
    /// PostgreSQL has more values, which would change answers.
    Only(&'static [&'static str]),
    Flag,
    /// A flag whose other value would change answers.
    FixedFlag,
    /// Drivers set this flag unasked, so both values are accepted, but the setting keeps its true value.
    IgnoredFlag,
    /// Like `IgnoredFlag` for these values.
    Ignored(&'static [&'static str]),
    Duration,
    Label,
    Encoding,
    DateStyle,
    SearchPath,
    User,
}

#[derive(Debug)]
pub(super) struct Setting {
    pub name: &'static str,
    pub default: &'static str,
    rule: Rule,
    /// Clients are told its value at the start and after each change.
    pub is_reported: bool,
}

const fn quiet(name: &'static str, default: &'static str, rule: Rule) -> Setting {
    Setting { name, default, rule, is_reported: false }
}

const fn reported(name: &'static str, default: &'static str, rule: Rule) -> Setting {
    Setting { name, default, rule, is_reported: true }
}

/// In the order of `SHOW ALL`.
pub(super) const SETTINGS: &[Setting] = &[
    reported("application_name", "", Rule::Label),
    quiet("array_nulls", "on", Rule::FixedFlag),
    quiet("block_size", "8192", Rule::Fixed),
    quiet("bytea_output", "hex", Rule::Only(&["hex"])),
    quiet("check_function_bodies", "on", Rule::Flag),
    reported("client_encoding", "UTF8", Rule::Encoding),
    quiet("client_min_messages", "notice", Rule::OneOf(MESSAGE_LEVELS)),
    reported("DateStyle", "ISO, MDY", Rule::DateStyle),
    quiet("default_table_access_method", "heap", Rule::Any),
    quiet("default_tablespace", "", Rule::Any),
    quiet("default_transaction_deferrable", "off", Rule::IgnoredFlag),
    quiet("default_transaction_isolation", "read committed", Rule::OneOf(ISOLATION_LEVELS)),
    reported("default_transaction_read_only", "off", Rule::Flag),
    quiet("enable_seqscan", "on", Rule::Flag),
    quiet("escape_string_warning", "on", Rule::Flag),
    // Each of these values means the shortest exact spelling.
    quiet("extra_float_digits", "1", Rule::Only(&["1", "2", "3"])),
    quiet("geqo", "on", Rule::Flag),
    quiet("idle_in_transaction_session_timeout", "0", Rule::Duration),
    quiet("idle_session_timeout", "0", Rule::Duration),
    reported("in_hot_standby", "off", Rule::Fixed),
    reported("integer_datetimes", "on", Rule::Fixed),
    // Rails sets `iso_8601`, and no column of a table is an interval.
    reported("IntervalStyle", "postgres", Rule::Ignored(&["postgres", "iso_8601"])),
    reported("is_superuser", "off", Rule::Fixed),
    quiet(IN_PARTS_SETTING, "off", Rule::Flag),
    quiet("jit", "off", Rule::Flag),
    quiet("lc_collate", "C", Rule::Fixed),
    quiet("lc_ctype", "C.UTF-8", Rule::Fixed),
    quiet("lc_messages", "C", Rule::Any),
    quiet("lc_monetary", "C", Rule::Only(&["C", "POSIX"])),
    quiet("lc_numeric", "C", Rule::Only(&["C", "POSIX"])),
    quiet("lc_time", "C", Rule::Only(&["C", "POSIX"])),
    quiet("lock_timeout", "0", Rule::Duration),
    quiet("max_function_args", "100", Rule::Fixed),
    quiet("max_identifier_length", "63", Rule::Fixed),
    quiet("max_index_keys", "32", Rule::Fixed),
    quiet("max_prepared_transactions", "0", Rule::Fixed),
    quiet(
        "plan_cache_mode",
        "auto",
        Rule::OneOf(&["auto", "force_generic_plan", "force_custom_plan"]),
    ),
    quiet("role", "none", Rule::User),
    quiet("row_security", "on", Rule::Flag),
    quiet("search_path", "\"$user\", public", Rule::SearchPath),
    reported("server_encoding", "UTF8", Rule::Fixed),
    reported("server_version", "15.0", Rule::Fixed),
    quiet("server_version_num", "150000", Rule::Fixed),
    reported("session_authorization", "", Rule::User),
    reported("standard_conforming_strings", "on", Rule::FixedFlag),
    quiet("statement_timeout", "0", Rule::Duration),
    quiet("synchronize_seqscans", "on", Rule::Flag),
    quiet("synchronous_commit", "on", Rule::Any),
    // `Zone` checks it.
    reported("TimeZone", "UTC", Rule::Any),
    quiet("transaction_deferrable", "off", Rule::IgnoredFlag),
    quiet("transaction_isolation", "read committed", Rule::OneOf(ISOLATION_LEVELS)),
    quiet("transaction_read_only", "off", Rule::Flag),
    quiet("transform_null_equals", "off", Rule::FixedFlag),
    quiet("work_mem", "4MB", Rule::Any),
];

impl Setting {
    pub fn named(name: &str) -> Result<&'static Self, PgError> {
        SETTINGS.iter().find(|setting| setting.name.eq_ignore_ascii_case(name)).ok_or_else(|| {
            SqlState::UNDEFINED_OBJECT.error(format!(
                "unrecognized configuration parameter \"{name:.63}\": SHOW ALL lists those of this port"
            ))
        })
    }

    /// Checks `value`, and spells it as `SHOW` does. `old` is the value so far.
    pub fn check(&self, value: &str, old: &str, user: &str) -> Result<String, PgError> {
        let Self { name, default, rule, .. } = *self;
        let invalid = |wanted: &str| {
            SqlState::INVALID_PARAMETER_VALUE.error(format!(
                "invalid value for parameter \"{name}\": \"{value:.63}\"; use {wanted}"
            ))
        };
        let refused = |wanted: &str| {
            SqlState::FEATURE_NOT_SUPPORTED
                .error(format!("{name} = '{value:.63}' is not supported: use {wanted}"))
        };
        let as_flag = || flag(value).ok_or_else(|| invalid("on or off"));
        let spelling = match rule {
            Rule::Fixed => {
                return Err(SqlState::CANT_CHANGE_RUNTIME_PARAM
                    .error(format!("parameter \"{name}\" cannot be changed")));
            }
            Rule::Label => {
                let bytes = value[..value.floor_char_boundary(NAME_BYTES_MAX)].bytes();
                return Ok(bytes
                    .map(|byte| if matches!(byte, b' '..=b'~') { byte.into() } else { '?' })
                    .collect());
            }
            _ if value.len() > VALUE_BYTES_MAX || value.contains('\0') => {
                return Err(invalid(&format!(
                    "at most {VALUE_BYTES_MAX} bytes, none of them zero"
                )));
            }
            Rule::Any => value,
            Rule::OneOf(values) => {
                among(values, value).ok_or_else(|| invalid(&values.join(" or ")))?
            }
            Rule::Only(values) => {
                among(values, value).ok_or_else(|| refused(&values.join(" or ")))?
            }
            Rule::FixedFlag if as_flag()? != default => return Err(refused(default)),
            Rule::Flag | Rule::FixedFlag => as_flag()?,
            Rule::IgnoredFlag => as_flag().map(|_| default)?,
            Rule::Ignored(values) => {
                among(values, value).map(|_| default).ok_or_else(|| refused(default))?
            }
            Rule::Duration => {
                return milliseconds(value)
                    .map(spell_duration)
                    .ok_or_else(|| invalid("a time of up to 24 days, such as '30s' or '5min'"));
            }
            Rule::Encoding => encoding(value).ok_or_else(|| refused("UTF8"))?,
            Rule::DateStyle => date_style(value, old).ok_or_else(|| refused("ISO"))?,
            Rule::SearchPath if finds_tables(value) || finds_only_catalog(value) => value,
            Rule::SearchPath => {
                return Err(refused(
                    "public, which has all tables, and qualify names of other schemas",
                ));
            }
            Rule::User if value == user || (name, value) == ("role", "none") => value,
            Rule::User => return Err(refused("a new connection to act as another user")),
        };
        Ok(spelling.to_owned())
    }
}

fn among(values: &[&'static str], value: &str) -> Option<&'static str> {
    values.iter().copied().find(|known| known.eq_ignore_ascii_case(value))
}

pub(super) fn flag(value: &str) -> Option<&'static str> {
    let value = value.to_ascii_lowercase();
    let begins = |words: [&str; 4]| words.iter().any(|word| word.starts_with(&value));
    match (begins(["on", "true", "yes", "1"]), begins(["off", "false", "no", "0"])) {
        (true, false) => Some("on"),
        (false, true) => Some("off"),
        _ => None,
    }
}

pub(super) fn milliseconds(value: &str) -> Option<u64> {
    let value = value.trim();
    let number = value.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let factor = match &value[number.len()..] {
        "" => 1.0,
        "us" => 0.001,
        unit => MILLISECONDS.iter().find(|(name, _)| *name == unit)?.1 as f64,
    };
    // PostgreSQL would read a leading zero as base 8, which would surprise the user.
    let is_octal = matches!(number.as_bytes(), [b'0', b'0'..=b'9', ..]);
    let count = (number.trim_end().parse::<f64>().ok()? * factor).round_ties_even();
    (!is_octal && (0.0..=f64::from(i32::MAX)).contains(&count)).then_some(count as u64)
}

fn spell_duration(count: u64) -> String {
    let unit = MILLISECONDS.iter().find(|(_, size)| count > 0 && count.is_multiple_of(*size));
    unit.map_or_else(|| "0".to_owned(), |(name, size)| format!("{}{name}", count / size))
}

fn encoding(value: &str) -> Option<&'static str> {
    // asyncpg sends 'utf-8' with the quotes.
    let letters: String = value.chars().filter(char::is_ascii_alphanumeric).collect();
    match letters.to_ascii_lowercase().as_str() {
        "utf8" | "unicode" => Some("UTF8"),
        // `SQL_ASCII` means that nothing is converted. psql asks for it in the locale C.
        "sqlascii" => Some("SQL_ASCII"),
        _ => None,
    }
}

/// The order matters only for dates such as 01/02/03, which the port does not read.
fn date_style<'a>(value: &str, old: &'a str) -> Option<&'a str> {
    value.to_ascii_lowercase().split(',').try_fold(old, |style, part| match part.trim() {
        "iso" => Some(style),
        "mdy" | "us" | "noneuro" | "noneuropean" => Some("ISO, MDY"),
        "dmy" | "euro" | "european" => Some("ISO, DMY"),
        "ymd" => Some("ISO, YMD"),
        _ => None,
    })
}

/// Whether a search path has only the catalog. Clients that qualify all names set such a path, so that no table can hide a
/// name of the catalog.
fn finds_only_catalog(path: &str) -> bool {
    let mut names = path.split(',').map(|part| part.trim().trim_matches('"'));
    names.all(|name| matches!(name, "" | "pg_catalog" | "pg_temp"))
}

/// Whether names mean under `path` what they mean by default. Schemas that do not exist are skipped.
fn finds_tables(path: &str) -> bool {
    let has = |schema: &str| {
        let mut is_quoted = false;
        let parts = path.split(|character| {
            is_quoted ^= character == '"';
            character == ',' && !is_quoted
        });
        let quoted = format!("\"{schema}\"");
        parts.map(str::trim).any(|part| part.eq_ignore_ascii_case(schema) || part == quoted)
    };
    has("public") && !has("information_schema")
}
