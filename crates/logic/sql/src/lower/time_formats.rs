//! Times to text and back. The patterns of PostgreSQL become formats of `strftime`.

use super::state::Lowering;
use crate::clock::TimeKind;
use crate::error::{Result, excerpt, refuse};
use crate::graph::NodeId;
use isotherm_pgtypes::Scalar;
use isotherm_plan::expr::{Op, TimeOp};
use isotherm_plan::value::{TimeFormat, Value};
use sqlparser::ast::Expr;

/// The patterns of numbers, which also match in lower case. A pattern comes before its own prefixes.
#[rustfmt::skip]
const NUMBERS: [(&str, &str); 16] = [
    ("YYYY", "Y"), ("YY", "y"), ("IYYY", "G"), ("IW", "V"), ("ID", "u"), ("Q", "q"), ("MM", "m"), ("DDD", "j"),
    ("DD", "d"), ("HH24", "H"), ("HH12", "I"), ("HH", "I"), ("MI", "M"), ("SS", "S"), ("MS", "g"), ("US", "f"),
];
#[rustfmt::skip]
const NAMES: [(&str, &str); 13] = [
    ("Month", "<B"), ("MONTH", "<^B"), ("Mon", "b"), ("MON", "^b"), ("Day", "<A"), ("DAY", "<^A"), ("Dy", "a"),
    ("DY", "^a"), ("AM", "p"), ("PM", "p"), ("TZH", "z"), ("TZ", "Z"), ("OF", "z"),
];

/// The `strftime` specifier for the start of a pattern, and the rest of the pattern.
fn specifier(pattern: &str) -> Option<(&'static str, &str)> {
    // These would be misread as two patterns.
    if ["SSSS", "ssss", "IDDD", "iddd"].iter().any(|own| pattern.starts_with(own)) {
        return None;
    }
    let exact = |(name, own): &(&str, &'static str)| Some((*own, pattern.strip_prefix(name)?));
    let lower = || NUMBERS.iter().find_map(|(name, own)| exact(&(&name.to_lowercase(), own)));
    NAMES.iter().chain(&NUMBERS).find_map(exact).or_else(lower)
}

pub(super) fn format_of(mut pattern: &str, is_read: bool) -> Result<String> {
    let mut format = String::new();
    while let Some(first) = pattern.chars().next() {
        let unpadded = pattern.strip_prefix("FM");
        if let Some((own, rest)) = specifier(unpadded.unwrap_or(pattern)) {
            format.extend(match unpadded {
                _ if is_read => ["%", own.trim_start_matches(['<', '^'])],
                Some(_) if !matches!(own, "g" | "f" | "z" | "Z") => {
                    ["%-", own.trim_start_matches('<')]
                }
                _ => ["%", own],
            });
            pattern = rest;
            continue;
        }
        let (literal, rest) = match pattern.strip_prefix('"').and_then(|own| own.split_once('"')) {
            Some(quoted) => quoted,
            None if first.is_ascii_alphabetic() || matches!(first, '"' | '\\') => {
                let known = Vec::from_iter(NUMBERS.iter().chain(&NAMES).map(|own| own.0));
                return refuse(format!(
                    "the pattern is not supported from '{}' on: use {} and the prefix FM, and put other letters in double quotes",
                    excerpt(pattern),
                    known.join(", ")
                ));
            }
            None => pattern.split_at(first.len_utf8()),
        };
        format.push_str(&literal.replace('%', "%%"));
        pattern = rest;
    }
    Ok(format)
}

/// Whether a format has a specifier with one of these letters.
pub(super) fn has_specifier(format: &str, letters: &str) -> bool {
    format
        .split("%%")
        .flat_map(|part| part.split('%').skip(1))
        .any(|rest| rest.starts_with(|own| letters.contains(own)))
}

pub(super) fn check_written(format: &str, function: &str) -> Result<()> {
    if !format.contains('%') {
        return refuse(format!(
            "the format of {function} names no part of a time: write strftime(time, '%Y-%m-%d') or to_char(time, 'YYYY-MM-DD'), and use round for numbers"
        ));
    }
    if Op::Time(TimeOp::Format).apply(&[Value::text("2000-01-01"), Value::text(format)]).is_null() {
        return refuse(format!(
            "the format '{}' is too long or has an unknown specifier: write it like '%Y-%m-%d %H:%M:%S'",
            excerpt(format)
        ));
    }
    Ok(())
}

impl Lowering {
    pub(super) fn format(&mut self, format: &Expr, function: &str) -> Result<String> {
        let year = if function.starts_with("to_") { "YYYY" } else { "%Y" };
        let text = self
            .constant_as(format, &format!("the format of {function}"), Scalar::Text, year)?
            .to_text();
        let text = String::from_utf8_lossy(&text.unwrap_or_default()).into_owned();
        match function {
            "to_char" | "to_timestamp" | "to_date" => format_of(&text, function != "to_char"),
            _ => Ok(text),
        }
    }

    pub(super) fn parsed_time(
        &mut self,
        text: &Expr,
        format: &Expr,
        function: &str,
    ) -> Result<NodeId> {
        let format = self.format(format, function)?;
        TimeFormat::new(format.as_bytes()).or_else(refuse)?;
        let arguments = [self.text(text)?, self.graph.literal(Value::text(&format))];
        let time = self.graph.call(Op::ParseTime, &arguments);
        let is_instant = function == "to_timestamp" || has_specifier(&format, "zZ");
        Ok(self
            .graph
            .with_clock(time, if is_instant { TimeKind::Instant } else { TimeKind::Plain }))
    }

    pub(super) fn formatted(
        &mut self,
        time: &Expr,
        format: &Expr,
        function: &str,
    ) -> Result<NodeId> {
        let (op, format) = (Op::Time(TimeOp::Format), self.format(format, function)?);
        check_written(&format, function)?;
        let arguments = [self.expr(time)?, self.graph.literal(Value::text(&format))];
        if has_specifier(&format, "zZ") && self.graph.clock(arguments[0]) == Some(TimeKind::Local) {
            return refuse("a local time has no zone or offset: leave that out of the format");
        }
        Ok(self.graph.call(op, &arguments))
    }
}
