//! Runs one script on the current thread, within limits. Every run has an interpreter of its own, so that nothing
//! that a script changes can reach another one.

mod budget;
mod convert;
mod library;
mod matcher;
mod replace;
#[cfg(test)]
mod tests;

pub(super) use budget::{CPU_TIME_MAX, CUT_OFF};
pub(super) use convert::{COPY_BYTES_MAX, ELEMENT_BYTES};
pub(super) use library::digest;

use crate::command::lookup;
use crate::resp::Reply;
use budget::{Budget, MEMORY_BYTES_MAX};
use bytes::Bytes;
use convert::Export;
use library::SCRIPT_NAME;
use mlua::chunk::ChunkMode;
use mlua::{
    Error, Function, HookTriggers, Lua, LuaOptions, MultiValue, StdLib, Table, Value, VmState,
};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Size of a script. The compiler cannot be interrupted, and takes quadratic time for some expressions.
const SOURCE_BYTES_MAX: usize = 64 * 1024;
/// Few, because one instruction can compare or copy megabytes.
const INSTRUCTIONS_PER_CHECK: u32 = 16;

/// A script with its input.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Call {
    pub(super) source: Bytes,
    pub(super) keys: Vec<Bytes>,
    pub(super) args: Vec<Bytes>,
    pub(super) read_only: bool,
}

impl Call {
    /// Its size in memory, which is more than its encoded size.
    pub(super) fn size_bytes(&self) -> usize {
        let words = self.keys.iter().chain(&self.args).chain([&self.source]);
        words.map(|word| ELEMENT_BYTES + word.len()).sum()
    }
}

/// Executes the commands of a script. `Err` is a reason to cut it off.
pub(super) type Commands<'a> = dyn FnMut(Vec<Bytes>) -> Result<Reply, String> + 'a;

/// Checks that `source` compiles.
pub(super) fn check(source: &[u8]) -> Result<(), Reply> {
    let compiled = interpreter().and_then(|lua| compile(&lua, source).map(drop));
    compiled.map_err(|error| Reply::error(convert::message(&error)))
}

/// Runs a script. After `Ok` its writes count, also if it ended with an error of its own, as in Redis. After `Err`
/// the caller has to discard them.
pub(super) fn run(
    call: &Call,
    cpu_time: Duration,
    deadline: Instant,
    commands: &mut Commands<'_>,
) -> Result<Reply, Reply> {
    let budget = Rc::new(Budget::new(cpu_time, deadline));
    let (mut was_denied, mut denied_write) = (false, None);
    let mut observed = |words: Vec<Bytes>| -> Result<Reply, String> {
        let writes = lookup(&words).is_ok_and(|spec| spec.writes);
        let reply = commands(words)?;
        was_denied |= is_denial(&reply);
        if writes && is_denial(&reply) {
            denied_write = Some(reply.clone());
        }
        Ok(reply)
    };
    let reply = interpreter().and_then(|lua| evaluate(&lua, call, &budget, &mut observed));
    if let Some(message) = budget.stopped() {
        return Err(Reply::NotApplied(message.to_owned().into()));
    }
    let reply = reply.map_err(|error| Reply::error(convert::message(&error)))?;
    // As after any other command, this error means that nothing was written.
    if was_denied && is_denial(&reply) {
        return Err(reply);
    }
    // A script that ignores the error would commit half of its writes.
    denied_write.map_or(Ok(reply), Err)
}

fn is_denial(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with(b"NOPERM"))
}

fn interpreter() -> mlua::Result<Lua> {
    let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::new())?;
    lua.set_memory_limit(MEMORY_BYTES_MAX)?;
    Ok(lua)
}

fn compile(lua: &Lua, source: &[u8]) -> mlua::Result<Function> {
    if source.len() > SOURCE_BYTES_MAX {
        let advice = "pass its data as arguments";
        return Err(Error::runtime(format!(
            "ERR the script has more than {SOURCE_BYTES_MAX} bytes; {advice}"
        )));
    }
    lua.load(source).set_name(SCRIPT_NAME).set_mode(ChunkMode::Text).into_function()
}

fn evaluate(
    lua: &Lua,
    call: &Call,
    budget: &Rc<Budget>,
    commands: &mut Commands<'_>,
) -> mlua::Result<Reply> {
    let script = compile(lua, &call.source)?;
    let globals = lua.globals();
    for (name, words) in [("KEYS", &call.keys), ("ARGV", &call.args)] {
        globals
            .raw_set(name, convert::list(lua, words.iter().cloned().map(Reply::Bulk), budget)?)?;
    }
    let format: Function = globals.raw_get::<Table>("string")?.raw_get("format")?;
    let redis = lua.create_table()?;
    let runner = library::install(lua, &redis, budget)?;
    let for_hook = budget.clone();
    // Coroutines inherit only the global hook.
    let triggers = HookTriggers::new().every_nth_instruction(INSTRUCTIONS_PER_CHECK);
    lua.set_global_hook(triggers, move |_, _| for_hook.check().map(|()| VmState::Continue))?;

    let commands = RefCell::new(commands);
    let execute = |values: MultiValue| -> mlua::Result<Reply> {
        let Some(words) = Export::new(budget).command(values, &format)? else {
            return Ok(Reply::error(
                "ERR Lua redis lib command arguments must be strings or integers",
            ));
        };
        let mut commands = commands.borrow_mut();
        (**commands)(words).map_err(|reason| budget.cut_off(&reason))
    };
    let (ok, value, line) = lua.scope(|scope| {
        let raising = scope.create_function(|lua, values: MultiValue| match execute(values)? {
            Reply::Error(text) => Err(Error::runtime(String::from_utf8_lossy(&text))),
            reply => convert::to_lua(lua, reply, budget),
        })?;
        let returning = scope.create_function(|lua, values: MultiValue| {
            convert::to_lua(lua, execute(values)?, budget)
        })?;
        redis.raw_set("call", raising)?;
        redis.raw_set("pcall", returning)?;
        runner.call::<(bool, Value, Option<usize>)>(script)
    })?;
    if ok {
        return Export::new(budget).reply(value, 0);
    }
    library::check_limits(&value, budget)?;
    let mut text = Export::new(budget).error(value)?;
    if let Some(line) = line {
        let place = format!(" script: {}, on {SCRIPT_NAME}:{line}.", digest(&call.source));
        text.extend_from_slice(place.as_bytes());
    }
    Ok(Reply::Error(text.into()))
}
