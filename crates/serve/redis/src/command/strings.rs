//! Parses the commands on strings and counters.

use super::arguments::{integer, is, pairs};
use super::errors::{bad_syntax, refusal};
use super::expiry::Unit;
use super::parsed::{Command, Data, Parsed, on_each, on_key};
use super::shape::Shape;
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_types::ValueKind;
use isotherm_types::limits::VALUE_BYTES_MAX;
use isotherm_values::{Deadline, Presence, ValueError, ValueOp, check_float};

/// The options of `SET` and `GETEX` for the deadline. They exclude each other, but each can be repeated.
#[derive(Default)]
struct Lifetime<'a> {
    time: Option<(Unit, &'a Bytes)>,
    /// Whether the option without a time was given: `KEEPTTL` or `PERSIST`.
    has_word: bool,
}

impl<'a> Lifetime<'a> {
    fn read(
        &mut self,
        word: &str,
        option: &[u8],
        rest: &mut std::slice::Iter<'a, Bytes>,
    ) -> Result<(), Reply> {
        match Unit::of_option(option) {
            Some(unit)
                if !self.has_word && self.time.is_none_or(|(earlier, _)| earlier == unit) =>
            {
                self.time = Some((unit, rest.next().ok_or_else(bad_syntax)?));
            }
            None if is(option, word) && self.time.is_none() => self.has_word = true,
            _ => return Err(bad_syntax()),
        }
        Ok(())
    }
}

fn check_size(value: &[u8]) -> Result<(), Reply> {
    if value.len() > VALUE_BYTES_MAX { Err(refusal(ValueError::ValueTooLarge)) } else { Ok(()) }
}

fn store(
    value: &Bytes,
    only_if: Presence,
    deadline: Deadline,
    get: bool,
) -> Result<ValueOp, Reply> {
    check_size(value)?;
    Ok(ValueOp::Set { value: value.clone(), only_if, deadline, get })
}

/// Fails with `error`, unless the key has the wrong type.
fn refuse(args: &[Bytes], error: ValueError) -> Parsed {
    on_key(args, ValueOp::Kind, Shape::invalid(ValueKind::String, refusal(error), refusal(error)))
}

pub(super) fn set(args: &[Bytes]) -> Parsed {
    let (mut only_if, mut get, mut lifetime) = (Presence::Any, false, Lifetime::default());
    let mut options = args[3..].iter();
    while let Some(option) = options.next() {
        if is(option, "nx") && only_if != Presence::Present {
            only_if = Presence::Absent;
        } else if is(option, "xx") && only_if != Presence::Absent {
            only_if = Presence::Present;
        } else if is(option, "get") {
            get = true;
        } else {
            lifetime.read("keepttl", option, &mut options)?;
        }
    }
    let deadline = match lifetime.time {
        Some((unit, time)) => Deadline::Set(unit.positive(&args[0], time)?),
        None if lifetime.has_word => Deadline::Keep,
        None => Deadline::Clear,
    };
    let shape = if get { Shape::Plain } else { Shape::Written };
    on_key(args, store(&args[2], only_if, deadline, get)?, shape)
}

pub(super) fn set_new(args: &[Bytes]) -> Parsed {
    on_key(args, store(&args[2], Presence::Absent, Deadline::Clear, false)?, Shape::Plain)
}

pub(super) fn set_expiring(args: &[Bytes], unit: Unit) -> Parsed {
    let deadline = Deadline::Set(unit.positive(&args[0], &args[2])?);
    on_key(args, store(&args[3], Presence::Any, deadline, false)?, Shape::Done)
}

pub(super) fn get_set(args: &[Bytes]) -> Parsed {
    on_key(args, store(&args[2], Presence::Any, Deadline::Clear, true)?, Shape::Plain)
}

pub(super) fn get_expire(args: &[Bytes]) -> Parsed {
    let mut lifetime = Lifetime::default();
    let mut options = args[2..].iter();
    while let Some(option) = options.next() {
        lifetime.read("persist", option, &mut options)?;
    }
    let deadline = match lifetime.time.map(|(unit, time)| unit.positive(&args[0], time)) {
        Some(Ok(expiry)) => Deadline::Set(expiry),
        Some(Err(error)) => {
            return on_key(
                args,
                ValueOp::Kind,
                Shape::invalid(ValueKind::String, error, Reply::Null),
            );
        }
        None if lifetime.has_word => Deadline::Clear,
        None => Deadline::Keep,
    };
    on_key(args, ValueOp::GetExpire(deadline), Shape::Plain)
}

/// Sizes are checked here, because an operation that is refused later does not stop the others.
pub(super) fn set_all(args: &[Bytes]) -> Parsed {
    let mut ops = Vec::with_capacity(args.len() / 2);
    for (key, value) in pairs(args, 1)? {
        ops.push((key, store(&value, Presence::Any, Deadline::Clear, false)?));
    }
    Ok(Command::Data(Data::Ops { ops, shape: Shape::Done }))
}

pub(super) fn set_all_new(args: &[Bytes]) -> Parsed {
    let entries = pairs(args, 1)?;
    entries.iter().try_for_each(|(_, value)| check_size(value))?;
    Ok(Command::Data(Data::SetAllIfAbsent(entries)))
}

pub(super) fn append(args: &[Bytes]) -> Parsed {
    check_size(&args[2])?;
    on_key(args, ValueOp::Append(args[2].clone()), Shape::Plain)
}

pub(super) fn get_range(args: &[Bytes]) -> Parsed {
    let (start, end) = (integer(&args[2])?, integer(&args[3])?);
    on_key(args, ValueOp::GetRange { start, end }, Shape::Plain)
}

pub(super) fn set_range(args: &[Bytes]) -> Parsed {
    let Ok(offset) = u64::try_from(integer(&args[2])?) else {
        return Err(Reply::error("ERR offset is out of range"));
    };
    let value = args[3].clone();
    // An empty value changes nothing, at any offset.
    let offset = if value.is_empty() { 0 } else { offset };
    if offset + value.len() as u64 > VALUE_BYTES_MAX as u64 {
        return refuse(args, ValueError::ValueTooLarge);
    }
    on_key(args, ValueOp::SetRange { offset, value }, Shape::Plain)
}

pub(super) fn increment(args: &[Bytes]) -> Parsed {
    on_key(args, ValueOp::Incr(integer(&args[2])?), Shape::Plain)
}

pub(super) fn decrement(args: &[Bytes]) -> Parsed {
    match integer(&args[2])?.checked_neg() {
        Some(by) => on_key(args, ValueOp::Incr(by), Shape::Plain),
        None => Err(Reply::error("ERR decrement would overflow")),
    }
}

pub(super) fn add(args: &[Bytes]) -> Parsed {
    let (by, mut min, mut max, mut expiry) = (integer(&args[2])?, None, None, None);
    for option in args[3..].chunks(2) {
        let is_repeated = match option {
            [name, bound] if is(name, "min") => min.replace(integer(bound)?).is_some(),
            [name, bound] if is(name, "max") => max.replace(integer(bound)?).is_some(),
            [name, time] if is(name, "px") => {
                expiry.replace(Unit::Ms.positive(&args[0], time)?).is_some()
            }
            _ => return Err(bad_syntax()),
        };
        if is_repeated {
            return Err(bad_syntax());
        }
    }
    if min.zip(max).is_some_and(|(min, max)| min > max) {
        return Err(Reply::error("ERR the minimum is above the maximum"));
    }
    on_key(args, ValueOp::Add { by, min, max, expiry }, Shape::Guard)
}

pub(super) fn increment_float(args: &[Bytes]) -> Parsed {
    match check_float(&args[2]) {
        Err(ValueError::NotAFloat) => refuse(args, ValueError::NotAFloat),
        // The error for an infinite increment depends on the stored value.
        _ => on_key(args, ValueOp::IncrFloat(args[2].clone()), Shape::Plain),
    }
}

pub(super) fn compare(args: &[Bytes]) -> Parsed {
    on_each(&args[..3], ValueOp::Get, Shape::Subsequence(args[3..].to_vec()))
}
