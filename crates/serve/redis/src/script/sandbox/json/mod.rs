//! The library `cjson`, with the results and errors that it has in Redis 7.0.
//!
//! It is not built on a JSON crate, because strings are bytes here, and the accepted numbers and the texts of errors
//! differ. Nothing recurses, so no nesting can overflow the stack of a thread.

mod decode;
mod encode;
mod settings;
mod tokens;

use super::arguments::{bad_argument, text};
use super::budget::Budget;
use mlua::{Function, Lua, MultiValue, Result, Value};
use parking_lot::Mutex;
use settings::{FUNCTIONS, Settings};
use std::sync::Arc;

/// The state of the library in one interpreter.
pub(super) struct Json {
    settings: Arc<Mutex<Settings>>,
}

impl Json {
    /// Sets the global `cjson`.
    pub(super) fn install(lua: &Lua, budget: &Arc<Budget>) -> Result<Self> {
        let settings = Arc::new(Mutex::new(Settings::DEFAULT));
        let library = lua.create_table_from([("_NAME", "cjson"), ("_VERSION", "2.1.0")])?;
        library.raw_set("null", Value::NULL)?;

        let next: Function = lua.globals().raw_get("next")?;
        let (shared, for_encode) = (settings.clone(), budget.clone());
        let function = lua.create_function(move |lua, arguments: MultiValue| {
            expect_one(lua, &arguments)?;
            let current = *shared.lock();
            encode::encode(lua, arguments[0].clone(), &next, current, &for_encode)
        })?;
        library.raw_set("encode", function)?;

        let (shared, for_decode) = (settings.clone(), budget.clone());
        let function = lua.create_function(move |lua, arguments: MultiValue| {
            expect_one(lua, &arguments)?;
            let current = *shared.lock();
            let document = text(lua, &arguments, 0)?.as_bytes();
            decode::decode(lua, &document, current, &for_decode)
        })?;
        library.raw_set("decode", function)?;

        for (name, changed) in FUNCTIONS {
            let (shared, budget) = (settings.clone(), budget.clone());
            let function = lua.create_function(move |lua, arguments: MultiValue| {
                budget.check()?;
                shared.lock().configure(lua, changed, &arguments)
            })?;
            library.raw_set(name, function)?;
        }
        lua.globals().raw_set("cjson", library)?;
        Ok(Self { settings })
    }

    /// Forgets what a script has configured.
    pub(super) fn reset(&self) {
        *self.settings.lock() = Settings::DEFAULT;
    }
}

fn expect_one(lua: &Lua, arguments: &MultiValue) -> Result<()> {
    if arguments.len() == 1 { Ok(()) } else { Err(bad_argument(lua, 0, "expected 1 argument")) }
}
