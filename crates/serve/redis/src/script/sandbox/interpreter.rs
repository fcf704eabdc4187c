//! An interpreter of one user, with the scripts that it has compiled.

use super::budget::{Budget, MEMORY_BYTES_MAX};
use super::confined::is_confined;
use super::convert::{self, Export};
use super::errors::SCRIPT_NAME;
use super::library::{Input, Library, check_limits, digest};
use super::{Call, Commands};
use crate::resp::Reply;
use crate::script::shares::User;
use bytes::Bytes;
use mlua::chunk::ChunkMode;
use mlua::{
    Error, Function, HookTriggers, Lua, LuaOptions, MultiValue, RegistryKey, Result, StdLib, Table,
    VmState,
};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Size of a script. The compiler cannot be interrupted, and takes quadratic time for some expressions.
pub(super) const SOURCE_BYTES_MAX: usize = 64 * 1024;
/// Few, because one instruction can compare or copy megabytes.
const INSTRUCTIONS_PER_CHECK: u32 = 16;
/// What a compiled script counts beside its source and its code.
const SCRIPT_BYTES: usize = 128;

/// How a script has ended by itself.
pub(super) enum Outcome {
    Returned(Reply),
    Raised(Reply),
}

enum Script {
    /// It runs in this interpreter. A `Function` would take one of the slots that the arguments of a command need.
    Confined(RegistryKey),
    /// The bytecode of a script that could change its interpreter, and so gets a new one for each run.
    Unconfined(Vec<u8>),
}

/// After [`Outcome::Returned`] within the budget, it is as good as new for the next script. Otherwise it must be dropped.
pub(super) struct Interpreter {
    user: User,
    budget: Arc<Budget>,
    /// By their sources: comparing these is faster than hashing them.
    scripts: BTreeMap<Box<[u8]>, Script>,
    /// What `scripts` holds outside of `lua`.
    script_bytes: usize,
    library: Library,
    globals: Table,
    lua: Lua,
}

impl Interpreter {
    pub(super) fn new(user: &User, budget: Arc<Budget>) -> Result<Self> {
        let lua = bare()?;
        let globals = lua.globals();
        let library = Library::install(&lua, user, &budget)?;
        let for_hook = budget.clone();
        // Coroutines inherit only the global hook.
        let triggers = HookTriggers::new().every_nth_instruction(INSTRUCTIONS_PER_CHECK);
        lua.set_global_hook(triggers, move |_, _| for_hook.check().map(|()| VmState::Continue))?;
        let (user, scripts) = (user.clone(), BTreeMap::new());
        Ok(Self { user, budget, scripts, script_bytes: 0, library, globals, lua })
    }

    pub(super) fn user(&self) -> &User {
        &self.user
    }

    /// Its memory, including garbage.
    pub(super) fn size_bytes(&self) -> usize {
        self.lua.used_memory() + self.script_bytes + self.library.size_bytes()
    }

    #[cfg(test)]
    pub(super) fn script_count(&self) -> usize {
        self.scripts.len()
    }

    /// Sets the budget of the next run, and returns it.
    pub(super) fn renew(&self, budget: Budget) -> Arc<Budget> {
        self.budget.renew(budget);
        self.budget.clone()
    }

    pub(super) fn evaluate(&mut self, call: &Call, commands: &mut Commands<'_>) -> Result<Outcome> {
        self.budget.check()?;
        let source: &[u8] = &call.source;
        if !self.scripts.contains_key(source) {
            self.add(source)?;
        }
        match &self.scripts[source] {
            Script::Confined(key) => {
                self.run(self.lua.registry_value::<Function>(key)?, call, commands)
            }
            Script::Unconfined(bytecode) => {
                let own = Self::new(&self.user, self.budget.clone())?;
                let script = own.lua.load(bytecode).set_mode(ChunkMode::Binary).into_function()?;
                script.set_environment(own.globals.clone())?;
                own.run(script, call, commands)
            }
        }
    }

    fn add(&mut self, source: &[u8]) -> Result<()> {
        let function = compile(&self.lua, source)?;
        let bytecode = function.dump(false);
        self.script_bytes += SCRIPT_BYTES + source.len();
        let script = if is_confined(&bytecode) {
            function.set_environment(self.globals.clone())?;
            Script::Confined(self.lua.create_registry_value(function)?)
        } else {
            self.script_bytes += bytecode.capacity();
            Script::Unconfined(bytecode)
        };
        self.scripts.insert(Box::from(source), script);
        Ok(())
    }

    fn run(&self, script: Function, call: &Call, commands: &mut Commands<'_>) -> Result<Outcome> {
        let budget: &Budget = &self.budget;
        let list = |words: &[Bytes]| {
            convert::list(&self.lua, words.iter().cloned().map(Reply::Bulk), budget)
        };
        let (keys, args) = (list(&call.keys[..])?, list(&call.args[..])?);
        let commands = RefCell::new(commands);
        let execute = |values: MultiValue| -> Result<Reply> {
            let Some(words) = Export::new(budget).command(values)? else {
                return Ok(Reply::error(
                    "ERR Lua redis lib command arguments must be strings or integers",
                ));
            };
            let mut commands = commands.borrow_mut();
            (**commands)(words).map_err(|reason| budget.cut_off(&reason))
        };
        // Only functions of a scope can borrow `commands`. They stop working when it ends.
        let (ok, value, line) = self.lua.scope(|scope| {
            let raising =
                scope.create_function(|lua, values: MultiValue| match execute(values)? {
                    Reply::Error(text) => Err(Error::runtime(String::from_utf8_lossy(&text))),
                    reply => convert::to_lua(lua, reply, budget),
                })?;
            let returning = scope.create_function(|lua, values: MultiValue| {
                convert::to_lua(lua, execute(values)?, budget)
            })?;
            self.library.run(script, Input { keys, args, call: raising, pcall: returning })
        })?;
        if ok {
            return Export::new(budget).reply(value, 0).map(Outcome::Returned);
        }
        check_limits(&value, budget)?;
        let mut text = Export::new(budget).error(value)?;
        if let Some(line) = line {
            let place = format!(" script: {}, on {SCRIPT_NAME}:{line}.", digest(&call.source));
            text.extend_from_slice(place.as_bytes());
        }
        Ok(Outcome::Raised(Reply::Error(text.into())))
    }
}

/// Checks that `source` compiles.
pub(super) fn check(source: &[u8]) -> Result<()> {
    let lua = bare()?;
    compile(&lua, source).map(drop)
}

fn bare() -> Result<Lua> {
    let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::new())?;
    lua.set_memory_limit(MEMORY_BYTES_MAX)?;
    Ok(lua)
}

fn compile(lua: &Lua, source: &[u8]) -> Result<Function> {
    if source.len() > SOURCE_BYTES_MAX {
        let advice = "pass its data as arguments";
        return Err(Error::runtime(format!(
            "ERR the script has more than {SOURCE_BYTES_MAX} bytes; {advice}"
        )));
    }
    lua.load(source).set_name(SCRIPT_NAME).set_mode(ChunkMode::Text).into_function()
}
