//! A cell with a type, and its spelling in a record.

use crate::cell::Origin;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Datelike};
use std::borrow::Cow;
use std::fmt::Debug;

pub const SECOND_NS: i128 = 1_000_000_000;
pub const DAY_NS: i128 = 86_400 * SECOND_NS;
/// Size limit of the cells of one row, of which only some may be stored.
pub const ROW_BYTES_MAX: usize = 16 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TypedValue {
    Null,
    Bool(bool),
    Number(String),
    Text(String),
    Date(String),
    Time(String),
    Binary(Vec<u8>),
    Json(String),
    /// The value of a folder, which has no type.
    Untyped(String),
    /// A number that may not be what the user saw, with the reason. `--type COLUMN=number` confirms it.
    Ambiguous(Box<TypedValue>, &'static str),
    /// Why a row that needs this cell is left out.
    Bad(&'static str),
}

impl TypedValue {
    pub const TOO_LARGE: Self = Self::Bad("makes the row too large");

    /// The shortest digits that identify the number.
    pub fn float(number: impl Debug) -> Self {
        let text = format!("{number:?}");
        if matches!(text.as_str(), "NaN" | "inf" | "-inf") {
            return Self::Text(text.replace("inf", "Infinity"));
        }
        Self::Number(text.strip_suffix(".0").unwrap_or(&text).to_owned())
    }

    pub fn date(days: i128) -> Self {
        date(days).map_or(BEYOND_CALENDAR, Self::Date)
    }

    /// `ns` counts from 1970.
    pub fn time(ns: i128, is_utc: bool) -> Self {
        let Some(date) = date(ns.div_euclid(DAY_NS)) else { return BEYOND_CALENDAR };
        let zone = if is_utc { "Z" } else { "" };
        Self::Time(format!("{date}T{}{zone}", clock(ns.rem_euclid(DAY_NS))))
    }

    pub fn ambiguous(self, why: &'static str) -> Self {
        Self::Ambiguous(Box::new(self), why)
    }

    /// The origin of the cell. `of_text` is the origin of text cells in the format.
    pub fn origin(&self, of_text: Origin) -> Origin {
        match self {
            Self::Null | Self::Bad(_) => Origin::Null,
            Self::Bool(_) => Origin::Boolean,
            Self::Number(_) => Origin::Number,
            Self::Text(_) => of_text,
            Self::Untyped(_) => Origin::Bare,
            Self::Date(_) | Self::Time(_) => Origin::Time,
            Self::Binary(_) => Origin::Binary,
            Self::Json(_) => Origin::Json,
            Self::Ambiguous(value, _) => value.origin(of_text),
        }
    }

    /// The value as a whole key or value.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Null | Self::Bad(_) => b"",
            Self::Bool(true) => b"true",
            Self::Bool(false) => b"false",
            Self::Number(text)
            | Self::Text(text)
            | Self::Untyped(text)
            | Self::Date(text)
            | Self::Time(text)
            | Self::Json(text) => text.as_bytes(),
            Self::Binary(bytes) => bytes,
            Self::Ambiguous(value, _) => value.bytes(),
        }
    }

    pub fn text(&self) -> Cow<'_, str> {
        match self {
            Self::Binary(bytes) => STANDARD.encode(bytes).into(),
            _ => String::from_utf8_lossy(self.bytes()),
        }
    }

    pub fn json(&self) -> Cow<'_, str> {
        match self {
            Self::Null | Self::Bad(_) => "null".into(),
            Self::Bool(_) | Self::Number(_) | Self::Json(_) => self.text(),
            Self::Ambiguous(value, _) => value.json(),
            _ => json_string(&self.text()).into(),
        }
    }
}

const BEYOND_CALENDAR: TypedValue =
    TypedValue::Bad("has a date outside the years 0 to 9999: save it as text");

pub fn json_string(text: &str) -> String {
    serde_json::to_string(text).expect("every text has a JSON form")
}

fn date(days: i128) -> Option<String> {
    let date = DateTime::from_timestamp((days * 86_400).try_into().ok()?, 0)?.date_naive();
    (0..=9999).contains(&date.year()).then(|| date.to_string())
}

/// A time of day or a duration, such as `09:30:00.250`.
pub fn clock(ns: i128) -> String {
    let (sign, seconds) = (if ns < 0 { "-" } else { "" }, ns.abs() / SECOND_NS);
    let fraction = format!(".{:09}", ns.abs() % SECOND_NS);
    let fraction = fraction.trim_end_matches("000").trim_end_matches('.');
    format!("{sign}{:02}:{:02}:{:02}{fraction}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}
