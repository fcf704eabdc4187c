//! The functions that a script can call. Those written in Lua are in `library.lua`.

use super::budget::Budget;
use super::convert::{cause, message};
use super::errors::current_line;
use super::json::Json;
use super::matcher::{Capture, Matcher};
use super::replace::{Replace, replace};
use super::{bit, log};
use crate::script::shares::User;
use mlua::chunk::ChunkMode;
use mlua::{Error, Function, Lua, LuaString, MultiValue, Result, Value};
use sha1::{Digest, Sha1};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

/// Size of the tracebacks of caught errors that may wait for the garbage collector.
const TRACEBACK_BYTES_MAX: usize = 1024 * 1024;

/// The SHA-1 of `bytes` in hexadecimal, by which clients name a script.
pub(in crate::script) fn digest(bytes: &[u8]) -> String {
    hex::encode(Sha1::digest(bytes))
}

/// What a run finds in `KEYS`, `ARGV`, `redis.call` and `redis.pcall`.
pub(super) struct Input {
    pub(super) keys: Value,
    pub(super) args: Value,
    pub(super) call: Function,
    pub(super) pcall: Function,
}

/// The library of one interpreter. [`Library::run`] has to reset all state that its functions keep for a script.
pub(super) struct Library {
    runner: Function,
    json: Json,
    traceback_bytes: Arc<AtomicUsize>,
}

impl Library {
    /// Sets up the globals. Afterwards `lua.globals()` is another table, which is empty.
    pub(super) fn install(lua: &Lua, user: &User, budget: &Arc<Budget>) -> Result<Self> {
        let redis = lua.create_table()?;
        redis.raw_set("sha1hex", lua.create_function(sha1hex)?)?;
        log::install(lua, &redis, user, budget)?;
        lua.globals().raw_set("redis", redis)?;
        bit::install(lua, budget)?;
        let json = Json::install(lua, budget)?;

        let for_check = budget.clone();
        let check = lua.create_function(move |_, ()| for_check.check())?;
        let traceback_bytes = Arc::new(AtomicUsize::new(0));
        let (for_describe, counted) = (budget.clone(), traceback_bytes.clone());
        let describe = lua.create_function(move |lua, error: Value| {
            check_limits(&error, &for_describe)?;
            let Value::Error(error) = error else { return Ok(Value::Nil) };
            free_tracebacks(lua, &error, &counted)?;
            Ok(Value::String(lua.create_string(caught_text(&error))?))
        })?;
        let line = lua.create_function(|lua, ()| Ok(current_line(lua)))?;
        let (for_search, for_replace) = (budget.clone(), budget.clone());
        let find =
            lua.create_function(move |lua, wanted: Search| search(lua, wanted, &for_search))?;
        let gsub =
            lua.create_function(move |lua, wanted: Replace| replace(lua, wanted, &for_replace))?;
        let runner = compiled(lua)?.call::<Function>((check, describe, line, find, gsub))?;
        Ok(Self { runner, json, traceback_bytes })
    }

    /// Returns whether `script` succeeded, its result or error, and the line of the error.
    pub(super) fn run(
        &self,
        script: Function,
        input: Input,
    ) -> Result<(bool, Value, Option<usize>)> {
        self.json.reset();
        let seed = fastrand::i32(1..i32::MAX);
        self.runner.call((script, input.keys, input.args, input.call, input.pcall, seed))
    }

    /// The most memory that it holds outside of the interpreter.
    pub(super) fn size_bytes(&self) -> usize {
        self.traceback_bytes.load(Ordering::Relaxed)
    }
}

/// What `pcall` returns for the error of a function in Rust.
fn caught_text(error: &Error) -> String {
    match cause(error) {
        // This is from `errors::failure`, and gets an error code only in a reply.
        Error::ExternalError(text) => text.to_string(),
        other => message(other),
    }
}

/// A traceback is stored outside of the interpreter, so neither the memory limit nor the collector counts it.
fn free_tracebacks(lua: &Lua, caught: &Error, bytes: &AtomicUsize) -> Result<()> {
    if let Error::CallbackError { traceback, .. } = caught {
        bytes.fetch_add(traceback.len(), Ordering::Relaxed);
    }
    if bytes.load(Ordering::Relaxed) > TRACEBACK_BYTES_MAX {
        bytes.store(0, Ordering::Relaxed);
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
