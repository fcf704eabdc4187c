//! The functions and operators of times, with zones and buckets.

use super::state::Lowering;
use super::types::time_unit;
use crate::ambiguity;
use crate::clock::TimeKind;
use crate::error::{Result, excerpt, refuse, unsupported};
use crate::graph::{Node, NodeId, Origin};
use crate::sample::SampledField;
use isotherm_plan::expr::{Comparison, Op, TimeOp};
use isotherm_plan::value::{Conversion, HOUR, Interval, SECOND, TimeUnit, Value, Zones};
use sqlparser::ast::{BinaryOperator as B, Expr};

pub(super) const TO_LOCAL: Op = Op::Time(TimeOp::Zoned(Conversion::ToLocal));
pub(super) const TO_INSTANT: Op = Op::Time(TimeOp::Zoned(Conversion::ToInstant));

pub(super) fn comparison(operator: &B) -> Option<Comparison> {
    Some(match operator {
        B::Eq => Comparison::Equal,
        B::NotEq => Comparison::NotEqual,
        B::Lt => Comparison::Less,
        B::LtEq => Comparison::LessOrEqual,
        B::Gt => Comparison::Greater,
        B::GtEq => Comparison::GreaterOrEqual,
        _ => return None,
    })
}

impl Lowering {
    /// Lowers an operator that has an interval as an operand. `None` for other expressions.
    pub(super) fn with_interval(&mut self, expr: &Expr) -> Result<Option<NodeId>> {
        Ok(Some(match expr {
            Expr::BinaryOp { left, op: op @ (B::Plus | B::Minus), right }
                if self.spells_interval(right) =>
            {
                let time = self.expr(left)?;
                self.shift(time, right, if *op == B::Plus { 1 } else { -1 })?
            }
            Expr::BinaryOp { left, op: B::Plus, right } if self.spells_interval(left) => {
                self.expr(right).and_then(|time| self.shift(time, left, 1))?
            }
            Expr::BinaryOp { left, op, right }
                if let Some(comparison) = comparison(op)
                    && (self.is_interval(left) || self.is_interval(right)) =>
            {
                let sides = [self.seconds(left)?, self.seconds(right)?];
                self.graph.compare(Op::Compare, comparison, sides)
            }
            Expr::Between { expr, negated, low, high }
                if self.is_interval(low) || self.is_interval(high) =>
            {
                let (low, own, high) =
                    (self.seconds(low)?, self.seconds(expr)?, self.seconds(high)?);
                let both = [[low, own], [own, high]]
                    .map(|sides| self.graph.compare(Op::Compare, Comparison::LessOrEqual, sides));
                let holds = self.graph.call(Op::And, &both);
                if *negated { self.graph.call(Op::Not, &[holds]) } else { holds }
            }
            _ if self.is_interval(expr) => {
                return refuse(
                    "an interval can only be added to a date or time, subtracted from it, or compared with a difference of times: write epoch(…) for its seconds",
                );
            }
            _ => return Ok(None),
        }))
    }

    /// Lowers a function of times. `None` if there is none with this name and number of arguments.
    pub(super) fn time_function(
        &mut self,
        name: &str,
        arguments: &[&Expr],
    ) -> Result<Option<NodeId>> {
        if self.is_postgres()
            && let Some(id) = self.zoned_function(name, arguments)?
        {
            return Ok(Some(id));
        }
        match (name, arguments) {
            ("timezone", [zone, time]) => self.at_time_zone(time, zone),
            ("date_trunc", [unit, time]) => self.date_trunc(unit, time, None),
            ("date_trunc", [unit, time, zone]) => self.date_trunc(unit, time, Some(zone)),
            ("time_bucket", [width, time]) => self.bucket(width, time, None),
            ("time_bucket" | "date_bin", [width, time, third]) => {
                self.bucket(width, time, Some((third, name == "time_bucket")))
            }
            ("date_part", [unit, time]) => {
                self.unit(unit).and_then(|unit| self.extract(unit, time))
            }
            ("epoch", [time]) => self.extract(TimeUnit::Epoch, time),
            ("date_diff" | "datediff", [unit, start, end]) => self.date_diff(unit, start, end),
            // SQLite has this order.
            ("strftime", [format @ Expr::Value(_), time]) if !matches!(time, Expr::Value(_)) => {
                self.formatted(time, format, name)
            }
            ("strftime" | "to_char", [time, format]) => self.formatted(time, format, name),
            ("strptime" | "to_timestamp", [text, format]) => self.parsed_time(text, format, name),
            ("try_strptime", [text, format]) => {
                self.parsed_time(text, format, "strptime").map(|time| self.quietly(time))
            }
            ("to_date", [text, format]) => {
                self.parsed_time(text, format, name).map(|id| self.graph.call(Op::CastDate, &[id]))
            }
            _ => return Ok(None),
        }
        .map(Some)
    }

    fn unit(&mut self, name: &Expr) -> Result<TimeUnit> {
        time_unit(&String::from_utf8_lossy(
            &self.constant(name, "the unit, such as 'month',")?.to_text().unwrap_or_default(),
        ))
    }

    fn check_zone(&self, zone: NodeId) -> Result<()> {
        let name = self.graph.constant(zone).and_then(Value::to_text);
        let Some(name) = name.filter(|name| !Zones::bundled().has(name)) else { return Ok(()) };
        let offsets = match name.iter().any(u8::is_ascii_digit) {
            true => ", or add an interval for a fixed offset, about whose sign databases disagree",
            false => "",
        };
        refuse(format!(
            "the time zone '{}' is unknown: write a name such as 'Europe/Berlin' or 'UTC'{offsets}",
            excerpt(String::from_utf8_lossy(&name))
        ))
    }

    pub(super) fn at_time_zone(&mut self, written: &Expr, zone: &Expr) -> Result<NodeId> {
        if self.is_postgres() {
            return self.in_zone(written, zone);
        }
        let (time, zone) = (self.expr(written)?, self.expr(zone)?);
        self.check_zone(zone)?;
        let graph = &self.graph;
        let op = match (graph.origin(time), graph.constant(time)) {
            (Origin::Time(TimeKind::Plain | TimeKind::Cast | TimeKind::Local), _) => TO_INSTANT,
            (_, Some(value)) if value.is_null() || TimeKind::of(value) == TimeKind::Instant => {
                TO_LOCAL
            }
            (Origin::Other, _) => {
                return refuse(format!(
                    "{} has no type for AT TIME ZONE: cast it to TIMESTAMP if it is a local time, or to TIMESTAMPTZ if it is an instant",
                    excerpt(written)
                ));
            }
            _ => TO_LOCAL,
        };
        // These habits from other databases would move a stored instant in the wrong direction.
        let may_be_instant = graph.clock(time) == Some(TimeKind::Cast)
            || matches!(graph.node(time), Node::Call(TO_LOCAL, own) if graph.is_field(own[0]) && self.is_utc(own[1]));
        if may_be_instant && !self.is_utc(zone) {
            self.note_ambiguity(ambiguity::local_or_instant(&excerpt(written)));
        } else if op == TO_LOCAL && !self.is_utc(zone) && self.shifts_dates(time) {
            self.note_ambiguity(ambiguity::dates_as_instants(&excerpt(written)));
        }
        Ok(if op == TO_INSTANT {
            self.instant_of(time, zone)
        } else {
            self.graph.call(op, &[time, zone])
        })
    }

    fn instant_of(&mut self, local: NodeId, zone: NodeId) -> NodeId {
        let instant = self.graph.call(TO_INSTANT, &[local, zone]);
        if !self.is_utc(zone) {
            self.zoned_instants.insert(instant);
        }
        instant
    }

    /// Notes an ambiguity if days or months are added to the instant of a local time. The native dialect has no zone to
    /// count them in.
    pub fn check_calendar(&mut self, time: NodeId, step: Interval, written: &Expr) {
        let has_hours = || written.to_string().to_lowercase().contains("hour");
        if self.zoned_instants.contains(&time)
            && step.has_whole_days()
            && !self.is_postgres()
            && !has_hours()
        {
            self.note_ambiguity(ambiguity::days_in_utc());
        }
    }

    fn is_utc(&self, zone: NodeId) -> bool {
        matches!(self.graph.constant(zone), Some(Value::Text(name)) if name.eq_ignore_ascii_case(b"UTC"))
    }

    /// Whether the node adds an interval to a field of dates.
    fn shifts_dates(&mut self, time: NodeId) -> bool {
        let Node::Call(Op::Shift(_) | Op::Time(TimeOp::ShiftBy(_)), all) = self.graph.node(time)
        else {
            return false;
        };
        let Node::Field(table, field) = self.graph.node(all[0]).clone() else { return false };
        self.sample(table).seen(&field).is_some_and(SampledField::has_only_dates)
    }

    /// Notes an ambiguity if a local time meets an instant.
    pub(super) fn check_clocks(&mut self, [a, b]: [NodeId; 2]) {
        let graph = &self.graph;
        let is_mixed = |(local, other): (NodeId, NodeId)| {
            graph.clock(local) == Some(TimeKind::Local)
                && match graph.origin(other) {
                    Origin::Time(clock) => clock == TimeKind::Instant,
                    // A field beside the date of a row usually has dates too.
                    Origin::Field => !matches!(graph.node(local), Node::Call(Op::CastDate, _)),
                    _ => graph.constant(other).map(TimeKind::of) == Some(TimeKind::Instant),
                }
        };
        if [(a, b), (b, a)].into_iter().any(is_mixed) {
            self.note_ambiguity(ambiguity::local_and_instant());
        }
    }

    /// Like [`Self::check_clocks`] for values that end up in one column, where a local time would pass for an instant.
    pub fn check_column(&mut self, any: &[NodeId]) {
        if let Some(local) = any.iter().find(|id| self.graph.clock(**id) == Some(TimeKind::Local)) {
            any.iter().for_each(|other| self.check_clocks([*local, *other]));
        }
    }

    fn date_trunc(&mut self, name: &Expr, time: &Expr, zone: Option<&Expr>) -> Result<NodeId> {
        let unit = self.unit(name)?;
        let Some(width) = Interval::default().plus(1, unit) else {
            return unsupported(format_args!("date_trunc to {name}"));
        };
        let (op, time) = (Op::Truncate(unit), self.expr(time)?);
        match zone.map(|zone| self.expr(zone)).transpose()? {
            Some(zone) => self.start_in_zone(op, vec![time], width, zone),
            None => Ok(self.graph.call(op, &[time])),
        }
    }

    /// The instant at which a local bucket starts. `op` rounds the first of its `arguments` down to the `width`.
    fn start_in_zone(
        &mut self,
        op: Op,
        mut arguments: Vec<NodeId>,
        width: Interval,
        zone: NodeId,
    ) -> Result<NodeId> {
        let time = arguments[0];
        self.check_zone(zone)?;
        if self.graph.clock(time) == Some(TimeKind::Local) {
            return refuse("the time is local already: leave out AT TIME ZONE, or the other zone");
        }
        arguments[0] = self.graph.call(TO_LOCAL, &[time, zone]);
        let start = self.graph.call(op, &arguments);
        if width.has_whole_days() {
            return Ok(self.instant_of(start, zone));
        }
        if width.micros().is_none_or(|width| HOUR % width != 0) {
            return refuse(
                "with a zone, a bucket has whole days or divides an hour: for other widths write time_bucket(width, time AT TIME ZONE zone)",
            );
        }
        Ok(self.with_same_offset(time, arguments[0], start))
    }

    /// Converts the local time `start` to an instant, with the offset that makes `time` the local time `local`. This keeps
    /// apart the two hours that have the same local time when clocks go back.
    pub(super) fn with_same_offset(
        &mut self,
        time: NodeId,
        local: NodeId,
        start: NodeId,
    ) -> NodeId {
        let back = self.seconds_between(start, local);
        let start = self.shifted(time, Interval::of_micros(SECOND), Some(back));
        self.graph.with_clock(start, TimeKind::Instant)
    }

    /// Lowers `time_bucket` or `date_bin`. The `third` argument is an offset or an origin, and can also be a zone if its
    /// flag is set.
    fn bucket(
        &mut self,
        width: &Expr,
        time: &Expr,
        third: Option<(&Expr, bool)>,
    ) -> Result<NodeId> {
        let (width, time) = (self.interval(width)?, self.expr(time)?);
        // Weeks start on Monday.
        let usual = Value::text(if width.months() == 0 { "2000-01-03" } else { "2000-01-01" });
        let op = Op::Time(TimeOp::Bucket(width));
        let is_origin = |time: &Value| !op.apply(&[time.clone(), time.clone()]).is_null();
        if !is_origin(&usual) {
            return refuse(
                "the width of a bucket is positive, and has either months or shorter units, as in INTERVAL '15 minutes'",
            );
        }
        let usual = self.graph.literal(usual.ordinal());
        let Some((third, may_be_zone)) = third else {
            return Ok(self.graph.call(op, &[time, usual]));
        };
        if self.spells_interval(third) {
            // PostgreSQL's dialect gets here only in UTC, where all days have 24 hours.
            let offset = self.multiple(third)?;
            let moved = self.shift_by(time, offset, third, -1)?;
            let start = self.graph.call(op, &[moved, usual]);
            return self.shift_by(start, offset, third, 1);
        }
        let third = self.expr(third)?;
        match self.graph.constant(third).filter(|own| own.to_time().is_some()) {
            None if may_be_zone && !self.graph.is_time(third) => {
                self.start_in_zone(op, vec![time, usual], width, third)
            }
            Some(origin) if !is_origin(origin) => refuse(
                "buckets of months have the start of a month as their origin: to move them, give an offset such as INTERVAL '14 days' instead",
            ),
            _ => {
                self.check_clocks([time, third]);
                Ok(self.graph.call(op, &[time, third]))
            }
        }
    }
}
