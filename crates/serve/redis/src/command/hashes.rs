//! Parses the commands on hashes.

use super::arguments::{integer, integer_between, is, pairs};
use super::errors::{bad_syntax, refusal};
use super::keys::{ScanOptions, cursor};
use super::parsed::{Parsed, on_key};
use super::shape::{Shape, last_page};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_types::ValueKind;
use isotherm_values::{ValueError, ValueOp, check_float};

pub(super) fn set(args: &[Bytes], shape: Shape) -> Parsed {
    on_key(args, ValueOp::HashSet { fields: pairs(args, 2)?, only_new: false }, shape)
}

pub(super) fn set_new(args: &[Bytes]) -> Parsed {
    on_key(args, ValueOp::HashSet { fields: pairs(args, 2)?, only_new: true }, Shape::Plain)
}

pub(super) fn increment(args: &[Bytes]) -> Parsed {
    on_key(args, ValueOp::HashIncr { field: args[2].clone(), by: integer(&args[3])? }, Shape::Plain)
}

pub(super) fn increment_float(args: &[Bytes]) -> Parsed {
    let (field, by) = (args[2].clone(), args[3].clone());
    match check_float(&by) {
        Ok(()) => on_key(args, ValueOp::HashIncrFloat { field, by }, Shape::Plain),
        Err(ValueError::NotFinite) => Err(Reply::error("ERR value is NaN or Infinity")),
        Err(error) => Err(refusal(error)),
    }
}

pub(super) fn scan(args: &[Bytes]) -> Parsed {
    cursor(&args[2])?;
    match ScanOptions::read(&args[3..], false) {
        Ok(options) => on_key(args, ValueOp::HashAll, Shape::HashPage(options.pattern)),
        Err(error) => on_key(
            args,
            ValueOp::Kind,
            Shape::invalid(ValueKind::Hash, error, last_page(Vec::new())),
        ),
    }
}

pub(super) fn random(args: &[Bytes]) -> Parsed {
    let [_, _, count, options @ ..] = args else {
        return on_key(args, ValueOp::HashAll, Shape::RandomName);
    };
    let count = integer_between(count, -i64::MAX, i64::MAX)?;
    let with_values = match options {
        [] => false,
        [option] if is(option, "withvalues") => true,
        _ => return Err(bad_syntax()),
    };
    if with_values && count.abs() > i64::MAX / 2 {
        return Err(Reply::error("ERR value is out of range"));
    }
    on_key(args, ValueOp::HashAll, Shape::RandomFields { count, with_values, nested: false })
}
