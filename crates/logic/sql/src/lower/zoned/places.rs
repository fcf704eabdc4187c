//! The zone of the session, and those that a statement names.

use crate::error::{Result, excerpt, refuse_as};
use crate::graph::{Node, NodeId};
use crate::lower::state::Lowering;
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::{Comparison, Op, TimeOp};
use isotherm_plan::value::{Conversion, HOUR, Interval, SECOND, Value, Zones};
use sqlparser::ast::Expr;

/// PostgreSQL takes these names of zones for abbreviations, which have no summer time.
const ABBREVIATIONS: [(&str, &str); 7] = [
    ("cet", "Etc/GMT-1"),
    ("met", "Etc/GMT-1"),
    ("eet", "Etc/GMT-2"),
    ("wet", "UTC"),
    ("est", "Etc/GMT+5"),
    ("mst", "Etc/GMT+7"),
    ("hst", "Etc/GMT+10"),
];

#[derive(Clone, Copy, PartialEq)]
pub(super) enum ZoneRef {
    /// Microseconds ahead of UTC.
    Fixed(i64),
    Named(NodeId),
}

/// Parses an offset in the form of POSIX, such as `+05:30` or `utc-3`, which counts to the west.
fn posix_offset(name: &str) -> Option<i64> {
    let rest = name.trim_start_matches(|own: char| own.is_ascii_alphabetic());
    let mut parts = rest.strip_prefix(['+', '-']).unwrap_or(rest).splitn(3, ':');
    let mut west = 0;
    for (end, length) in [(24, HOUR), (60, 60 * SECOND), (60, SECOND)] {
        let digits = Some(parts.next().unwrap_or("0")).filter(|own| !own.starts_with('+'))?;
        west += length * i64::from(digits.parse::<u8>().ok().filter(|own| *own < end)?);
    }
    Some(if rest.starts_with('-') { west } else { -west })
}

impl Lowering {
    /// The name of the session's zone. `None` in UTC, and in the native dialect.
    pub fn session_zone(&self) -> Option<Value> {
        self.context.postgres.as_ref()?.zone.as_ref().map(Value::text)
    }

    /// Whether a node is a `timestamptz` in a session whose zone is not UTC.
    pub fn is_zoned(&self, id: NodeId) -> bool {
        self.graph.scalar(id) == Some(Scalar::TimestampTz) && self.session_zone().is_some()
    }

    pub(super) fn here(&mut self) -> ZoneRef {
        self.session_zone()
            .map_or(ZoneRef::Fixed(0), |name| ZoneRef::Named(self.graph.literal(name)))
    }

    pub(super) fn place(&mut self, zone: &Expr) -> Result<ZoneRef> {
        let invalid = |name: String| {
            refuse_as(
                SqlState::INVALID_PARAMETER_VALUE,
                format!(
                    "the time zone {name} is not recognized: write a name such as 'Europe/Berlin', or INTERVAL '+02:00'"
                ),
            )
        };
        if self.is_interval(zone) {
            return match self.constant_period(zone)? {
                [0, 0, micros] => Ok(ZoneRef::Fixed(micros)),
                _ => invalid(excerpt(zone)),
            };
        }
        let id = self.expr_as(zone, Scalar::Text)?;
        if let Some(Value::Text(name)) = self.graph.constant(id) {
            let lower = String::from_utf8_lossy(name).to_ascii_lowercase();
            match posix_offset(&lower) {
                Some(micros) => return Ok(ZoneRef::Fixed(micros)),
                None if matches!(&*lower, "utc" | "z") => return Ok(ZoneRef::Fixed(0)),
                None if Zones::bundled().has(name) => {}
                None => return invalid(format!("'{}'", excerpt(name.escape_ascii()))),
            }
        }
        let (lower, mut cases) = (self.graph.call(Op::Lower, &[id]), Vec::new());
        for (short, fixed) in ABBREVIATIONS {
            cases.push(self.with_text(Op::Compare(Comparison::Equal), lower, short));
            cases.push(self.graph.literal(Value::text(fixed)));
        }
        cases.push(id);
        Ok(ZoneRef::Named(self.graph.call(Op::Case, &cases)))
    }

    pub(super) fn moved(&mut self, time: NodeId, way: Conversion, place: ZoneRef) -> NodeId {
        let (sign, kind) = match way {
            Conversion::ToLocal => (1, Scalar::Timestamp),
            Conversion::ToInstant => (-1, Scalar::TimestampTz),
        };
        let id = match place {
            ZoneRef::Fixed(0) => time,
            ZoneRef::Fixed(by) => {
                self.graph.call(Op::Shift(Interval::of_micros(sign * by)), &[time])
            }
            ZoneRef::Named(zone) => self.graph.call(Op::Time(TimeOp::Zoned(way)), &[time, zone]),
        };
        self.retyped(id, kind)
    }

    /// Gives a node another type. A leaf gets a cast, because under another type it would be another column for joins and
    /// windows.
    pub(super) fn retyped(&mut self, mut id: NodeId, kind: Scalar) -> NodeId {
        if self.graph.scalar(id) != Some(kind) && !matches!(self.graph.node(id), Node::Call(..)) {
            id = self.graph.call(Op::CastTimestamp, &[id]);
        }
        self.graph.with_type(id, kind)
    }

    /// The local time in the session's zone for a time of any type. In UTC it is the node itself.
    pub fn local(&mut self, time: NodeId) -> NodeId {
        let here = self.here();
        if self.is_zoned(time) { self.moved(time, Conversion::ToLocal, here) } else { time }
    }

    /// The instant of a local time in the session's zone.
    pub(super) fn instant(&mut self, local: NodeId) -> NodeId {
        let here = self.here();
        self.moved(local, Conversion::ToInstant, here)
    }
}
