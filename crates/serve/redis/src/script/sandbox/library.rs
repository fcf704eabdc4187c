//! The functions that a script can call. Those written in Lua are in `library.lua`.

use super::budget::Budget;
use super::convert::{cause, message};
use super::matcher::{Capture, Matcher};
use super::replace::{Replace, replace};
use mlua::chunk::ChunkMode;
use mlua::{Error, Function, Lua, LuaString, MultiValue, Result, Table, Value};
use sha1::{Digest, Sha1};
use std::cell::Cell;
use std::rc::Rc;
use std::sync::OnceLock;

/// The name of a script in error messages.
pub(super) const SCRIPT_NAME: &str = "@user_script";
/// Stack frames that are searched for the line of an error.
const FRAMES_MAX: usize = 32;
/// Size of the tracebacks of caught errors that may wait for the garbage collector.
const TRACEBACK_BYTES_MAX: usize = 1024 * 1024;

/// The SHA-1 of `bytes` in hexadecimal, by which clients name a script.
pub(in crate::script) fn digest(bytes: &[u8]) -> String {
    hex::encode(Sha1::digest(bytes))
}

/// Sets up the globals. The returned function runs a script, and returns whether it succeeded, its result or
/// error, and the line of the error.
pub(super) fn install(lua: &Lua, redis: &Table, budget: &Rc<Budget>) -> Result<Function> {
    redis.raw_set("sha1hex", lua.create_function(sha1hex)?)?;
    lua.globals().raw_set("redis", redis)?;
    let (for_check, for_describe, for_search) = (budget.clone(), budget.clone(), budget.clone());
    let check = lua.create_function(move |_, ()| for_check.check())?;
    let traceback_bytes = Cell::new(0);
    let describe = lua.create_function(move |lua, error: Value| {
        check_limits(&error, &for_describe)?;
        Ok(match error {
            Value::Error(error) => {
                free_tracebacks(lua, &error, &traceback_bytes)?;
                Value::String(lua.create_string(message(&error))?)
            }
            _ => Value::Nil,
        })
    })?;
    let line = lua.create_function(|lua, ()| Ok(current_line(lua)))?;
    let find = lua.create_function(move |lua, wanted: Search| search(lua, wanted, &for_search))?;
    let for_replace = budget.clone();
    let gsub =
        lua.create_function(move |lua, wanted: Replace| replace(lua, wanted, &for_replace))?;
    compiled(lua)?.call((check, describe, line, find, gsub, fastrand::i32(1..i32::MAX)))
}

/// A traceback is stored outside of the interpreter, so neither the memory limit nor the collector counts it.
fn free_tracebacks(lua: &Lua, caught: &Error, bytes: &Cell<usize>) -> Result<()> {
    if let Error::CallbackError { traceback, .. } = caught {
        bytes.set(bytes.get() + traceback.len());
    }
    if bytes.get() > TRACEBACK_BYTES_MAX {
        bytes.set(0);
        lua.gc_collect()?;
    }
    Ok(())
}

/// Cuts the script off if `error` says that its memory or the stack of mlua is used up.
pub(super) fn check_limits(error: &Value, budget: &Budget) -> Result<()> {
    let used_up = match error {
        Value::String(text) => text.as_bytes().ends_with(b"not enough memory"),
        // Lua 5.1 has 8,000 slots for references from Rust, of which mlua needs a few itself.
        Value::Error(error) if matches!(cause(error), Error::StackError) => {
            return Err(budget.cut_off("a command has more than 7900 arguments; divide it"));
        }
        Value::Error(error) => matches!(cause(error), Error::MemoryError(_)),
        _ => false,
    };
    if used_up { Err(budget.cut_off("it used too much memory")) } else { Ok(()) }
}

/// `library.lua`, which is compiled only once: that takes longer than most scripts run.
fn compiled(lua: &Lua) -> Result<Function> {
    static BYTECODE: OnceLock<Vec<u8>> = OnceLock::new();
    if let Some(bytecode) = BYTECODE.get() {
        return lua.load(bytecode).set_mode(ChunkMode::Binary).into_function();
    }
    let library = lua.load(include_str!("library.lua")).set_name("=library").into_function()?;
    BYTECODE.get_or_init(|| library.dump(false));
    Ok(library)
}

fn sha1hex(lua: &Lua, mut arguments: MultiValue) -> Result<String> {
    let (Some(value), None) = (arguments.pop_front(), arguments.pop_front()) else {
        return Err(Error::runtime("ERR wrong number of arguments"));
    };
    Ok(lua.coerce_string(value)?.map_or_else(|| digest(b""), |text| digest(&text.as_bytes())))
}

fn current_line(lua: &Lua) -> Option<usize> {
    (0..FRAMES_MAX).find_map(|level| {
        lua.inspect_stack(level, |frame| {
            let is_script = frame.source().source.as_deref() == Some(SCRIPT_NAME);
            frame.current_line().filter(|_| is_script)
        })?
    })
}

/// A text, a pattern, the offset to begin at, and whether the pattern is plain text.
type Search = (LuaString, LuaString, usize, bool);

/// Returns what `string.find` returns.
fn search(lua: &Lua, (text, pattern, from, plain): Search, budget: &Budget) -> Result<MultiValue> {
    let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
    let mut matcher = Matcher::new(&text, budget);
    let found = if plain {
        let found = text.get(from..).and_then(|rest| memchr::memmem::find(rest, &pattern));
        found.map(|at| from + at..from + at + pattern.len())
    } else {
        matcher.find(&pattern, from)?
    };
    let Some(found) = found else { return Ok(MultiValue::from_vec(vec![Value::Nil])) };
    let number = |n: usize| Value::Number(n as f64);
    let mut values = vec![number(found.start + 1), number(found.end)];
    for capture in matcher.captures {
        values.push(match capture {
            Capture::Text(start, end) => Value::String(lua.create_string(&text[start..end])?),
            Capture::Position(at) => number(at + 1),
            Capture::Open(_) => return Err(Error::runtime("ERR unfinished capture")),
        });
    }
    Ok(MultiValue::from_vec(values))
}
