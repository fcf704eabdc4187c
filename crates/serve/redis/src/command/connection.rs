//! Parses the commands with which clients set up a connection.

use super::arguments::{glob, integer_between, is, lower_case};
use super::errors::{bad_syntax, shown, wrong_arity};
use super::parsed::{Command, Parsed, SessionCommand, in_session};
use super::pattern;
use crate::resp::{Reply, Version};
use bytes::Bytes;
use isotherm_types::limits::VALUE_BYTES_MAX;
use isotherm_values::parse_integer;

const DATABASES: u8 = 16;
/// Longest name of a connection, and longest name or version of its library, in bytes.
const NAME_BYTES_MAX: usize = 1024;
/// Most patterns of `CONFIG GET`, which are matched without a pause.
const PATTERNS_MAX: usize = 128;

pub(super) fn ping(args: &[Bytes]) -> Parsed {
    match args {
        [_] => Ok(Command::Reply(Reply::status("PONG"))),
        [_, message] => Ok(Command::Reply(Reply::Bulk(message.clone()))),
        _ => Err(wrong_arity(b"ping")),
    }
}

pub(super) fn hello(args: &[Bytes]) -> Parsed {
    let version = match args.get(1).map(|arg| parse_integer(arg)) {
        None => None,
        Some(Some(2)) => Some(Version::Resp2),
        Some(Some(3)) => Some(Version::Resp3),
        Some(Some(_)) => return Err(Reply::error("NOPROTO unsupported protocol version")),
        Some(None) => {
            return Err(Reply::error("ERR Protocol version is not an integer or out of range"));
        }
    };
    let (mut auth, mut name) = (None, None);
    let mut options = args.get(2..).unwrap_or_default();
    loop {
        options = match options {
            [] => return in_session(SessionCommand::Hello { version, auth, name }),
            [option, user, password, rest @ ..] if is(option, "auth") => {
                auth = Some((user.clone(), password.clone()));
                rest
            }
            [option, new, rest @ ..] if is(option, "setname") => {
                name = Some(checked_name("Client names", new)?);
                rest
            }
            [option, ..] => {
                let option = shown(option);
                return Err(Reply::error(format!("ERR Syntax error in HELLO option '{option}'")));
            }
        };
    }
}

pub(super) fn auth(args: &[Bytes]) -> Parsed {
    let (user, password) = match args {
        [_, password] => (None, password.clone()),
        [_, user, password] => (Some(user.clone()), password.clone()),
        _ => return Err(bad_syntax()),
    };
    in_session(SessionCommand::Auth { user, password })
}

pub(super) fn select(args: &[Bytes]) -> Parsed {
    match u8::try_from(integer_between(&args[1], i32::MIN.into(), i32::MAX.into())?) {
        Ok(number) if number < DATABASES => in_session(SessionCommand::Select(number)),
        _ => Err(Reply::error("ERR DB index is out of range")),
    }
}

pub(super) fn set_name(args: &[Bytes]) -> Parsed {
    in_session(SessionCommand::SetName(checked_name("Client names", &args[2])?))
}

pub(super) fn set_info(args: &[Bytes]) -> Parsed {
    let Some(name) = ["lib-name", "lib-ver"].into_iter().find(|name| is(&args[2], name)) else {
        return Err(Reply::error(format!("ERR Unrecognized option '{}'", shown(&args[2]))));
    };
    let value = checked_name(name, &args[3])?;
    in_session(SessionCommand::SetInfo { name: Bytes::from(name), value })
}

/// Returns a copy, so that the name does not keep the input buffer alive.
fn checked_name(what: &str, name: &[u8]) -> Result<Bytes, Reply> {
    if !name.iter().all(u8::is_ascii_graphic) {
        return Err(Reply::error(format!(
            "ERR {what} cannot contain spaces, newlines or special characters."
        )));
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(Reply::error(format!("ERR {what} cannot exceed {NAME_BYTES_MAX} bytes.")));
    }
    Ok(Bytes::copy_from_slice(name))
}

/// Reports the configuration with which Redis comes closest to Isotherm.
pub(super) fn config(args: &[Bytes]) -> Parsed {
    if args[2..].len() > PATTERNS_MAX {
        return Err(Reply::error(format!(
            "ERR name at most {PATTERNS_MAX} parameters, or * for all"
        )));
    }
    let mut unreported = vec![
        ("appendfsync", Reply::bulk("always")),
        ("appendonly", Reply::bulk("yes")),
        ("databases", Reply::bulk(DATABASES.to_string())),
        ("maxmemory", Reply::bulk("0")),
        ("maxmemory-policy", Reply::bulk("noeviction")),
        ("proto-max-bulk-len", Reply::bulk(VALUE_BYTES_MAX.to_string())),
        ("save", Reply::bulk("")),
    ];
    let mut found = Vec::new();
    for arg in &args[2..] {
        let wanted = glob(&lower_case(arg))?;
        for (name, value) in
            unreported.extract_if(.., |(name, _)| pattern::matches(&wanted, name.as_bytes()))
        {
            // Redis repeats a full name as the client spelled it.
            let name = if is(arg, name) { arg.clone() } else { Bytes::from(name) };
            found.push((Reply::Bulk(name), value));
        }
    }
    Ok(Command::Reply(Reply::Map(found)))
}
