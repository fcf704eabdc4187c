//! What `pg_type` and `pg_proc` say about the types of the port.

use isotherm_pgtypes::{Scalar as S, Type};
use std::sync::LazyLock;

/// The functions that read and write a type end with these. Drivers choose their codecs by those names.
const DIRECTIONS: [&str; 4] = ["in", "out", "recv", "send"];
/// PostgreSQL gives no object an OID from here to 9999.
const FIRST_PROC: u32 = 9000;

/// Types without values, by which clients filter functions.
pub(crate) const PSEUDO_TYPES: [(u32, &str); 2] = [(2279, "trigger"), (3838, "event_trigger")];

pub(crate) fn all() -> impl Iterator<Item = Type> {
    S::all().map(Type::from).chain(S::all().map(S::array))
}

pub(crate) fn name(of: Type) -> String {
    format!("{}{}", if of.is_array { "_" } else { "" }, of.scalar.name())
}

pub(crate) fn category(of: Type) -> &'static str {
    match of.scalar {
        _ if of.is_array => "A",
        S::Bool => "B",
        S::Date | S::Timestamp | S::TimestampTz => "D",
        S::Int2 | S::Int4 | S::Int8 | S::Oid | S::Float4 | S::Float8 | S::Numeric => "N",
        S::Name | S::Text | S::Bpchar | S::Varchar => "S",
        S::Interval => "T",
        S::Char => "Z",
        _ => "U",
    }
}

pub(crate) fn is_preferred(of: Type) -> bool {
    !of.is_array
        && matches!(
            of.scalar,
            S::Bool | S::Text | S::Oid | S::Float8 | S::TimestampTz | S::Interval
        )
}

pub(crate) fn is_by_value(of: Type) -> bool {
    (1..=8).contains(&of.size())
}

pub(crate) fn alignment(of: Type) -> &'static str {
    match (of.scalar, of.size()) {
        (S::Int8 | S::Float8 | S::Timestamp | S::TimestampTz | S::Interval, _) => "d",
        (_, -1 | 4) => "i",
        (_, 2) => "s",
        _ => "c",
    }
}

pub(crate) fn storage(of: Type) -> &'static str {
    match of.size() {
        _ if of.scalar == S::Numeric && !of.is_array => "m",
        -1 => "x",
        _ => "p",
    }
}

const COLLATION_C: u32 = 950;

/// The port orders text by its bytes. With the default collation, postgres_fdw would merge such rows as if they had its own order.
pub(crate) fn column_collation(of: Type) -> u32 {
    if collation(of) == 0 { 0 } else { COLLATION_C }
}

pub(crate) fn collation(of: Type) -> u32 {
    match of.scalar {
        S::Name => COLLATION_C,
        S::Text | S::Bpchar | S::Varchar => 100,
        _ => 0,
    }
}

pub(crate) fn element(of: Type) -> u32 {
    match of.scalar {
        _ if of.is_array => Type::from(of.scalar).oid(),
        S::Name => Type::from(S::Char).oid(),
        _ => 0,
    }
}

/// The OID of a type's input function. The OIDs of its other [`DIRECTIONS`] follow it.
pub(crate) fn input(of: Type) -> u32 {
    FIRST_PROC + if of.is_array { 0 } else { (of.scalar as u32 + 1) * DIRECTIONS.len() as u32 }
}

/// The rows of `pg_proc`.
pub(crate) static PROCS: LazyLock<Vec<(u32, String)>> = LazyLock::new(|| {
    let mut procs = Vec::new();
    for of in S::all().map(Type::from).chain([S::Text.array()]) {
        let stem = if of.is_array { "array" } else { of.scalar.name() };
        let has_gap = matches!(category(of), "A" | "D" | "T")
            || matches!(of.scalar, S::Json | S::Jsonb | S::Numeric | S::Uuid);
        let gap = if has_gap { "_" } else { "" };
        procs.extend((input(of)..).zip(DIRECTIONS.map(|end| format!("{stem}{gap}{end}"))));
    }
    procs
});

/// `format_type`.
pub(crate) fn format(oid: u32, modifier: Option<i64>) -> String {
    let Some(of) = Type::of_oid(oid) else {
        return if oid == 0 { "-" } else { "???" }.to_owned();
    };
    let (item, brackets) = (Type::from(of.scalar), if of.is_array { "[]" } else { "" });
    match (of.scalar, modifier) {
        (S::Numeric, Some(m @ 4..)) => {
            format!("{item}({},{}){brackets}", (m - 4) >> 16, (m - 4) & 0xffff)
        }
        (S::Varchar | S::Bpchar, Some(m @ 5..)) => format!("{item}({}){brackets}", m - 4),
        (S::Bpchar, Some(_)) => format!("bpchar{brackets}"),
        (S::Timestamp | S::TimestampTz, Some(m @ 0..)) => {
            of.to_string().replacen(' ', &format!("({m}) "), 1)
        }
        _ => of.to_string(),
    }
}
