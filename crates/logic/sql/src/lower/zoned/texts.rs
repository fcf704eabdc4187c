//! Times to text and back, by casts and by patterns.

use super::periods::flat;
use crate::error::{Result, refuse, refuse_as};
use crate::graph::{Node, NodeId};
use crate::lower::state::Lowering;
use crate::lower::time_formats::{check_written, format_of, has_specifier};
use crate::stages::Source;
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::{Comparison, Op, TimeOp};
use isotherm_plan::value::{TimeFormat, TimeUnit, Value};
use sqlparser::ast::Expr;
use std::collections::BTreeSet;

const FORMAT: Op = Op::Time(TimeOp::Format);
const EQUAL: Op = Op::Compare(Comparison::Equal);

fn check(all: &[(bool, &str)]) -> Result<()> {
    all.iter().find(|own| own.0).map_or(Ok(()), |(_, advice)| {
        refuse_as(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("the pattern is not supported: {advice}"),
        )
    })
}

impl Lowering {
    pub(super) fn with_text(&mut self, op: Op, id: NodeId, text: &str) -> NodeId {
        let sides = [id, self.graph.literal(Value::text(text))];
        self.graph.call(op, &sides)
    }

    /// The node as the argument of a text function. A timestamp with a type gets PostgreSQL's spelling.
    pub fn spelled(&mut self, id: NodeId) -> Result<NodeId> {
        let is_field = matches!(self.graph.node(id), Node::Field(..));
        if !is_field {
            self.graph.check_places(id)?;
        }
        let Some(kind @ (Scalar::Timestamp | Scalar::TimestampTz)) = self.graph.scalar(id) else {
            return Ok(self.graph.as_text(id));
        };
        let (local, trim) = (self.local(id), Op::Trim { start: false, end: true });
        let steps = [(FORMAT, "%F %T.%f"), (trim, "0"), (trim, ".")];
        let mut text = steps.into_iter().fold(local, |id, (op, own)| self.with_text(op, id, own));
        if kind == Scalar::TimestampTz {
            let parts = [text, self.offset_text(id)];
            text = self.graph.call(Op::Concat, &parts);
        }
        if !is_field {
            return Ok(text);
        }
        // A stored value that is not a time passes through, because this cast is the way to see it.
        let any = [text, self.graph.as_text(id)];
        Ok(self.graph.call(Op::Coalesce, &any))
    }

    /// The offset of the session's zone at `time`, such as `+01` or `-03:30`.
    fn offset_text(&mut self, time: NodeId) -> NodeId {
        let [utc, minus, plus, hours, minutes, seconds] =
            ["+00", "-", "+", "%H", "%H:%M", "%T"].map(|own| self.graph.literal(Value::text(own)));
        if !self.is_zoned(time) {
            return utc;
        }
        let local = self.local(time);
        let offset = self.seconds_between(local, time);
        let [has_hours, has_minutes] = [3600_i64, 60].map(|unit| {
            let rest = self.with_number(Op::Remainder, offset, unit);
            self.with_number(EQUAL, rest, 0_i64)
        });
        let is_west = self.with_number(Op::Compare(Comparison::Less), offset, 0_i64);
        let graph = &mut self.graph;
        let format = graph.call(Op::Case, &[has_hours, hours, has_minutes, minutes, seconds]);
        let clock =
            [Op::Abs, Op::FromEpoch].into_iter().fold(offset, |id, op| graph.call(op, &[id]));
        let parts =
            [graph.call(Op::Case, &[is_west, minus, plus]), graph.call(FORMAT, &[clock, format])];
        graph.call(Op::Concat, &parts)
    }

    /// Whether the node passes on the text of a field. Without an offset such a text is in UTC, as in a column of type
    /// `timestamptz`.
    fn is_stored_text(&self, text: NodeId) -> Result<bool> {
        let has_tables = self.sources.iter().any(|own| matches!(own, Source::Table(_)));
        let mut open = BTreeSet::from([text]);
        while let Some(id) = open.pop_last() {
            match self.graph.node(id) {
                Node::Field(..) => return Ok(true),
                Node::Column(..) | Node::Scalar(..) | Node::Window(..) if has_tables => {
                    return refuse_as(
                        SqlState::FEATURE_NOT_SUPPORTED,
                        "the zone of this text is unknown: cast it to timestamptz within its subquery or window function",
                    );
                }
                node
                @ (Node::Branch(..) | Node::Aggregate(..) | Node::Call(Op::Trim { .. }, _)) => {
                    open.extend(node.arguments())
                }
                _ => open.extend(self.graph.choices(id)),
            }
        }
        Ok(false)
    }

    /// Casts text from rows. A type without a zone ignores an offset.
    pub(super) fn read_time(&mut self, text: NodeId, to: Scalar) -> Result<NodeId> {
        let instant = self.graph.call(Op::CastTimestamp, &[text]);
        let instant = self.graph.with_type(instant, Scalar::TimestampTz);
        if to == Scalar::TimestampTz
            && (self.session_zone().is_none() || self.is_stored_text(text)?)
        {
            return Ok(instant);
        }
        let text = self.graph.call(Op::Trim { start: true, end: true }, &[text]);
        let clock = self.with_number(Op::Substring, text, 12_i64);
        let offset = self.with_text(Op::Trim { start: true, end: false }, clock, "0123456789:.");
        if to == Scalar::TimestampTz {
            let cases = [self.with_text(EQUAL, offset, ""), self.instant(instant), instant];
            return Ok(self.graph.call(Op::Case, &cases));
        }
        let graph = &mut self.graph;
        let lengths = [text, offset].map(|id| graph.call(Op::Length, &[id]));
        let start = [text, graph.literal(1), graph.call(Op::Subtract, &lengths)];
        let start = graph.call(Op::Substring, &start);
        let local =
            graph.call(if to == Scalar::Date { Op::CastDate } else { Op::CastTimestamp }, &[start]);
        // The condition is invalid if the rest is no offset, such as `PM`.
        let cases = [graph.call(EQUAL, &[instant, instant]), local, graph.literal(Value::Null)];
        Ok(graph.call(Op::Case, &cases))
    }

    /// `make_date`.
    pub fn date_of(&mut self, parts: &[&Expr]) -> Result<NodeId> {
        let mut text = self.graph.literal(Value::text(""));
        for (part, (end, separator)) in parts.iter().zip([(10_000, "-"), (100, "-"), (100, "")]) {
            let [zero, end] = [0, end].map(|own| self.graph.literal(own));
            let bounded = [self.expr_as(part, Scalar::Int4)?, zero, end];
            // Adding a power of ten and dropping the first digit pads the part with zeros.
            let sides = [self.graph.call(Op::Within, &bounded), end];
            let sum = self.graph.call(Op::Add, &sides);
            let digits = self.with_number(Op::Substring, sum, 2_i64);
            let sides = [text, self.with_text(Op::Concat, digits, separator)];
            text = self.graph.call(Op::Concat, &sides);
        }
        Ok(self.graph.call(Op::CastDate, &[text]))
    }

    fn pattern(&mut self, pattern: &Expr) -> Result<String> {
        let text = self.constant_as(pattern, "the pattern", Scalar::Text, "YYYY")?.to_text();
        let text = String::from_utf8_lossy(&text.unwrap_or_default()).into_owned();
        check(&[(text.contains('\\'), "leave out the backslash")]).map(|()| text)
    }

    /// `to_char`.
    pub(super) fn written_by(&mut self, time: &Expr, pattern: &Expr) -> Result<NodeId> {
        let format = format_of(&self.pattern(pattern)?, false)?;
        check_written(&format, "to_char")?;
        let mut time = self.time(time)?;
        let is_instant = self.graph.scalar(time) != Some(Scalar::Timestamp);
        if is_instant && self.session_zone().is_some() {
            time = self.convert(time, Scalar::TimestampTz)?;
        }
        let lacks_zone = has_specifier(&format, "zZ") && (!is_instant || self.is_zoned(time));
        check(&[(lacks_zone, "leave out the zone, or cast a timestamptz to text for its offset")])?;
        let local = self.local(time);
        Ok(self.with_text(FORMAT, local, &format))
    }

    /// `to_date` and `to_timestamp`, without the patterns that PostgreSQL reads in another way than `strptime`.
    pub(super) fn read_by(&mut self, text: &Expr, pattern: &Expr, to: Scalar) -> Result<NodeId> {
        let pattern = self.pattern(pattern)?;
        let format = format_of(&pattern.replace("TZH:TZM", "TZH"), true)?;
        TimeFormat::new(format.as_bytes()).or_else(refuse)?;
        let has = |letters| has_specifier(&format, letters);
        check(&[
            (!has("Yy"), "add YYYY, without which the year is 1 BC"),
            (has("I") != has("p"), "write HH24, or HH12 with AM"),
            (has("j") && has("mbBd"), "write either DDD, or a month and a day"),
            (has("g") && has("f"), "write either MS or US"),
            (
                has("zZ") && (to == Scalar::Date || has("yZ") || !pattern.contains("TZH:TZM")),
                "only to_timestamp reads an offset, as TZH:TZM and with YYYY",
            ),
        ])?;
        let text = self.text(text)?;
        let mut time = self.with_text(Op::ParseTime, text, &format);
        if has("y") {
            // PostgreSQL's years with two digits begin with 1970.
            let year = self.graph.call(Op::Extract(TimeUnit::Year), &[time]);
            let cases = [
                self.with_number(EQUAL, year, 1969_i64),
                self.shifted(time, flat([1200, 0, 0])?, None),
                time,
            ];
            time = self.graph.call(Op::Case, &cases);
        }
        if has("z") { Ok(self.graph.with_type(time, to)) } else { self.convert(time, to) }
    }
}
