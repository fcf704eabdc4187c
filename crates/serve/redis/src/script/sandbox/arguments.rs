//! Reads the arguments of a library function, with the conversions and errors of Lua. Indexes begin at zero.

use super::errors::failure;
use mlua::{Error, Lua, LuaString, MultiValue, Result, Value};

/// A number, or a string that is one. A long string takes long, so a loop has to check its budget.
pub(super) fn number(lua: &Lua, arguments: &MultiValue, index: usize) -> Result<f64> {
    let converted = match arguments.get(index) {
        Some(Value::Integer(number)) => Some(*number as f64),
        Some(value) => lua.coerce_number(value.clone())?,
        None => None,
    };
    converted.ok_or_else(|| wrong_type(lua, arguments, index, "number"))
}

/// A string, or a number as one.
pub(super) fn text(lua: &Lua, arguments: &MultiValue, index: usize) -> Result<LuaString> {
    let value = arguments.get(index).cloned().unwrap_or(Value::Nil);
    lua.coerce_string(value)?.ok_or_else(|| wrong_type(lua, arguments, index, "string"))
}

pub(super) fn bad_argument(lua: &Lua, index: usize, problem: &str) -> Error {
    let name = lua.inspect_stack(0, |frame| frame.names().name.as_deref().map(str::to_owned));
    let name = name.flatten().unwrap_or_else(|| "?".to_owned());
    failure(lua, &format!("bad argument #{} to '{name}' ({problem})", index + 1))
}

/// What `type` returns for `value`.
pub(super) fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) => "userdata",
        other => other.type_name(),
    }
}

fn wrong_type(lua: &Lua, arguments: &MultiValue, index: usize, expected: &str) -> Error {
    let found = arguments.get(index).map_or("no value", type_of);
    bad_argument(lua, index, &format!("{expected} expected, got {found}"))
}
