//! The commands for transactions and settings.

use super::refusal::{two_phases, unsupported};
use super::tokens::{TokenKind, Tokens};
use crate::settings::{ISOLATION_LEVELS, NAME_BYTES_MAX};
use isotherm_pgtypes::{PgError, SqlState};

/// The modes of a transaction that a command names.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Modes {
    pub isolation: Option<&'static str>,
    pub is_read_only: Option<bool>,
}

/// A command that changes nothing but the transaction and the settings.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Control {
    Begin {
        tag: &'static str,
        modes: Modes,
    },
    End {
        commits: bool,
        chains: bool,
    },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// `SET`. Without a value, the setting returns to what it was at the start of the connection.
    Set {
        name: String,
        value: Option<String>,
        is_local: bool,
    },
    SetTransaction(Modes),
    /// `SET SESSION CHARACTERISTICS`.
    SetDefaults {
        modes: Modes,
        is_local: bool,
    },
    /// One setting or all.
    Reset(Option<String>),
    /// A command about something that no connection has here, such as temporary tables. It only returns its tag.
    Nothing(&'static str),
}

/// Reads what follows `verb`, or nothing if that begins another kind of command.
pub(super) fn parse(verb: &str, tokens: &mut Tokens<'_>) -> Result<Option<Control>, PgError> {
    Ok(Some(match verb {
        "begin" => {
            tokens.eat_any(&["work", "transaction"]);
            Control::Begin { tag: "BEGIN", modes: modes(tokens, false)? }
        }
        "start" => {
            tokens.require("transaction")?;
            Control::Begin { tag: "START TRANSACTION", modes: modes(tokens, false)? }
        }
        "commit" | "rollback" if tokens.eat("prepared") => return Err(two_phases()),
        "commit" | "end" | "rollback" | "abort" => {
            tokens.eat_any(&["work", "transaction"]);
            if verb == "rollback" && tokens.eat("to") {
                Control::RollbackTo(savepoint(tokens)?)
            } else {
                let chains = !tokens.eat("and no chain") && tokens.eat("and chain");
                Control::End { commits: matches!(verb, "commit" | "end"), chains }
            }
        }
        "savepoint" => Control::Savepoint(savepoint(tokens)?),
        "release" => Control::Release(savepoint(tokens)?),
        "set" => set(tokens)?,
        "reset" => Control::Reset(setting_or_all(tokens)?),
        "unlisten" => {
            if !tokens.eat("*") {
                tokens.name()?;
            }
            Control::Nothing("UNLISTEN")
        }
        "discard" => {
            Control::Nothing(match tokens.eat_any(&["plans", "sequences", "temp", "temporary"]) {
                Some("plans") => "DISCARD PLANS",
                Some("sequences") => "DISCARD SEQUENCES",
                Some(_) => "DISCARD TEMP",
                None => return Err(tokens.ahead.is_not("ALL, PLANS, SEQUENCES or TEMP")),
            })
        }
        _ => return Ok(None),
    }))
}

fn savepoint(tokens: &mut Tokens<'_>) -> Result<String, PgError> {
    if !tokens.is_at_last() {
        tokens.eat("savepoint");
    }
    let name = tokens.name()?;
    Ok(name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned())
}

fn modes(tokens: &mut Tokens<'_>, mut needs_one: bool) -> Result<Modes, PgError> {
    let mut modes = Modes::default();
    while needs_one || !tokens.is_at_end() {
        if tokens.eat("isolation level") {
            let level = tokens.eat_any(ISOLATION_LEVELS);
            modes.isolation =
                Some(level.ok_or_else(|| tokens.ahead.is_not("a level such as REPEATABLE READ"))?);
        } else if let Some(access) = tokens.eat_any(&["read only", "read write"]) {
            modes.is_read_only = Some(access == "read only");
        } else if tokens.eat_any(&["deferrable", "not deferrable"]).is_none() {
            return Err(tokens.ahead.is_not("a mode such as ISOLATION LEVEL or READ ONLY"));
        }
        needs_one = tokens.eat(",");
    }
    Ok(modes)
}

/// Reads the name after `SHOW` or `RESET`; `None` for `ALL`.
pub(super) fn setting_or_all(tokens: &mut Tokens<'_>) -> Result<Option<String>, PgError> {
    let phrases = ["all", "time zone", "transaction isolation level", "session authorization"];
    Ok(match tokens.eat_any(&phrases) {
        Some("all") => None,
        Some(phrase) => Some(setting_of(phrase)),
        None => Some(setting(tokens)?),
    })
}

fn setting_of(phrase: &str) -> String {
    match phrase {
        "time zone" => "timezone",
        "transaction isolation level" => "transaction_isolation",
        "names" => "client_encoding",
        "schema" => "search_path",
        other => other,
    }
    .replace(' ', "_")
}

fn setting(tokens: &mut Tokens<'_>) -> Result<String, PgError> {
    let mut name = tokens.name()?;
    while tokens.eat(".") {
        name = name + "." + &tokens.name()?;
    }
    Ok(name.to_ascii_lowercase())
}

fn set(tokens: &mut Tokens<'_>) -> Result<Control, PgError> {
    const CHARACTERISTICS: &str = "session characteristics as transaction";
    let is_local = tokens.eat("local");
    if !is_local && tokens.clone().eat_any(&[CHARACTERISTICS, "session authorization"]).is_none() {
        tokens.eat("session");
    }
    if tokens.eat("transaction snapshot") {
        return Err(unsupported(
            "SET TRANSACTION SNAPSHOT",
            "read through one connection in a REPEATABLE READ transaction",
        ));
    }
    if tokens.eat("transaction") {
        return Ok(Control::SetTransaction(modes(tokens, true)?));
    }
    if tokens.eat(CHARACTERISTICS) {
        return Ok(Control::SetDefaults { modes: modes(tokens, true)?, is_local });
    }
    if tokens.eat_any(&["constraints all deferred", "constraints all immediate"]).is_some() {
        return Ok(Control::Nothing("SET CONSTRAINTS"));
    }
    let phrase = tokens.eat_any(&["time zone", "names", "schema", "role", "session authorization"]);
    let name = phrase.map_or_else(|| setting(tokens), |phrase| Ok(setting_of(phrase)))?;
    if tokens.eat_any(&["to", "="]).is_none() && phrase.is_none() {
        return Err(tokens.ahead.is_not("TO or ="));
    }
    let value = match phrase {
        _ if tokens.eat("default") => None,
        Some("names") if tokens.is_at_end() => None,
        Some("time zone") if tokens.eat("local") => None,
        Some("time zone") if tokens.eat("interval") => {
            let offset = tokens.value()?;
            tokens.eat("hour to minute");
            // As a number of hours the offset keeps its sign. As text it would lie on the other side of Greenwich.
            let hours = offset.strip_suffix(":00").and_then(|hours| hours.parse::<i8>().ok());
            let refusal = || {
                unsupported(
                    "this interval as a time zone",
                    "write whole hours such as '+02:00', or a name",
                )
            };
            Some(hours.ok_or_else(refusal)?.to_string())
        }
        _ => Some(values(&name, tokens)?),
    };
    Ok(Control::Set { name, value, is_local })
}

/// Joins a list into the one text that `set_config` would take.
fn values(name: &str, tokens: &mut Tokens<'_>) -> Result<String, PgError> {
    let mut list = String::new();
    loop {
        let is_quoted = tokens.ahead.kind != TokenKind::Word;
        let value = tokens.value()?;
        let is_plain = value.starts_with(|first: char| !first.is_ascii_digit())
            && value.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
        if name == "search_path" && is_quoted && !is_plain {
            list += &format!("\"{}\"", value.replace('"', "\"\""));
        } else {
            list += &value;
        }
        if !tokens.eat(",") {
            return Ok(list);
        }
        if !matches!(name, "search_path" | "datestyle") {
            return Err(SqlState::INVALID_PARAMETER_VALUE
                .error(format!("SET {name:.63} takes only one argument")));
        }
        list += ", ";
    }
}
