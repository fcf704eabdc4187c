//! The library `bit`, which computes with 32 bits and returns signed numbers, as LuaBitOp does in Redis.

use super::arguments::number;
use super::budget::Budget;
use mlua::{Lua, MultiValue, Result};
use std::sync::Arc;

/// Adding this rounds a number to an integer, and leaves its lowest bits in those of the sum.
const ROUNDER: f64 = (3_u64 << 51) as f64;

#[derive(Clone, Copy)]
enum Operation {
    /// It takes one argument.
    Map(fn(u32) -> u32),
    /// It takes one or more arguments.
    Fold(fn(u32, u32) -> u32),
    /// It takes an argument and a number of places below 32.
    Shift(fn(u32, u32) -> u32),
}

const OPERATIONS: [(&str, Operation); 11] = [
    ("tobit", Operation::Map(|bits| bits)),
    ("bnot", Operation::Map(|bits| !bits)),
    ("bswap", Operation::Map(u32::swap_bytes)),
    ("band", Operation::Fold(|left, right| left & right)),
    ("bor", Operation::Fold(|left, right| left | right)),
    ("bxor", Operation::Fold(|left, right| left ^ right)),
    ("lshift", Operation::Shift(|bits, places| bits << places)),
    ("rshift", Operation::Shift(|bits, places| bits >> places)),
    ("arshift", Operation::Shift(|bits, places| ((bits as i32) >> places) as u32)),
    ("rol", Operation::Shift(u32::rotate_left)),
    ("ror", Operation::Shift(u32::rotate_right)),
];

/// Sets the global `bit`.
pub(super) fn install(lua: &Lua, budget: &Arc<Budget>) -> Result<()> {
    let library = lua.create_table()?;
    for (name, operation) in OPERATIONS {
        let budget = budget.clone();
        let function = lua.create_function(move |lua, arguments: MultiValue| {
            apply(lua, operation, &arguments, &budget)
        })?;
        library.raw_set(name, function)?;
    }
    let budget = budget.clone();
    let function =
        lua.create_function(move |lua, arguments: MultiValue| tohex(lua, &arguments, &budget))?;
    library.raw_set("tohex", function)?;
    lua.globals().raw_set("bit", library)
}

fn apply(lua: &Lua, operation: Operation, arguments: &MultiValue, budget: &Budget) -> Result<i32> {
    let first = bits_of(lua, arguments, 0, budget)?;
    let result = match operation {
        Operation::Map(map) => map(first),
        Operation::Shift(shift) => shift(first, bits_of(lua, arguments, 1, budget)? % 32),
        Operation::Fold(fold) => {
            let mut result = first;
            // Redis also names the last of several bad arguments.
            for index in (1..arguments.len()).rev() {
                result = fold(result, bits_of(lua, arguments, index, budget)?);
            }
            result
        }
    };
    Ok(result as i32)
}

/// The second argument is the number of digits. If it is negative, they are in upper case.
fn tohex(lua: &Lua, arguments: &MultiValue, budget: &Budget) -> Result<String> {
    let bits = bits_of(lua, arguments, 0, budget)?;
    let digits = if arguments.len() > 1 { bits_of(lua, arguments, 1, budget)? as i32 } else { 8 };
    let all = if digits < 0 { format!("{bits:08X}") } else { format!("{bits:08x}") };
    Ok(all[8_usize.saturating_sub(digits.unsigned_abs() as usize)..].to_owned())
}

fn bits_of(lua: &Lua, arguments: &MultiValue, index: usize, budget: &Budget) -> Result<u32> {
    budget.check()?;
    Ok((number(lua, arguments, index)? + ROUNDER).to_bits() as u32)
}
