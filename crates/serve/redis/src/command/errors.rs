//! The error replies that several commands share.

use crate::resp::Reply;
use bytes::Bytes;
use isotherm_values::ValueError;

/// Most bytes of a name, or of all arguments, that an error repeats.
const SHOWN_BYTES_MAX: usize = 128;

pub(super) fn shown(text: &[u8]) -> String {
    cut(text, SHOWN_BYTES_MAX)
}

/// Redis prints arguments as C strings.
fn cut(text: &[u8], max: usize) -> String {
    let end = text.iter().take(max).take_while(|byte| **byte != 0).count();
    String::from_utf8_lossy(&text[..end]).into_owned()
}

pub(super) fn bad_syntax() -> Reply {
    Reply::error("ERR syntax error")
}

pub(super) fn wrong_arity(name: &[u8]) -> Reply {
    let name = shown(name).to_ascii_lowercase();
    Reply::error(format!("ERR wrong number of arguments for '{name}' command"))
}

pub(super) fn unknown_command(name: &[u8], args: &[Bytes]) -> Reply {
    let mut list = String::new();
    for arg in args {
        if list.len() >= SHOWN_BYTES_MAX {
            break;
        }
        let arg = cut(arg, SHOWN_BYTES_MAX - list.len());
        list.extend(["'", arg.as_str(), "' "]);
    }
    Reply::error(format!(
        "ERR unknown command '{}', with args beginning with: {list}\
         (Isotherm does not support it; see COMMAND LIST)",
        shown(name)
    ))
}

pub(super) fn unknown_subcommand(parent: &str, name: &[u8]) -> Reply {
    Reply::error(format!(
        "ERR unknown subcommand '{}'. Try {} HELP. (Isotherm does not support it)",
        shown(name),
        parent.to_ascii_uppercase()
    ))
}

pub(crate) fn refusal(error: ValueError) -> Reply {
    Reply::error(match error {
        ValueError::WrongKind => {
            "WRONGTYPE Operation against a key holding the wrong kind of value"
        }
        ValueError::NotAnInteger => "ERR value is not an integer or out of range",
        ValueError::Overflow => "ERR increment or decrement would overflow",
        ValueError::NotAFloat => "ERR value is not a valid float",
        ValueError::NotFinite => "ERR increment would produce NaN or Infinity",
        ValueError::FieldNotAnInteger => "ERR hash value is not an integer",
        ValueError::FieldNotAFloat => "ERR hash value is not a float",
        ValueError::ValueTooLarge => "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
        ValueError::BelowMin | ValueError::AboveMax => {
            return Reply::error(format!("BOUND {error}"));
        }
        other => return Reply::error(format!("ERR {other}")),
    })
}
