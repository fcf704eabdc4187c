//! The years and months of `age`, by which reporting tools count whole months between two times. No value is an interval, so it only
//! exists within `extract`.

use super::functions::plain_arguments;
use super::state::Lowering;
use crate::error::Result;
use crate::graph::NodeId;
use crate::kinds::fixed;
use isotherm_plan::expr::Op;
use isotherm_plan::value::TimeUnit;
use sqlparser::ast::Expr;

/// More than the seconds of any month.
const MONTH_SECONDS: i64 = 32 * 86_400;

impl Lowering {
    /// Lowers `extract` of the year or the month of `age(end, start)`. `None` for any other expression.
    pub fn part_of_age(&mut self, unit: TimeUnit, expr: &Expr) -> Result<Option<NodeId>> {
        let (TimeUnit::Year | TimeUnit::Month, Some(&[end, start])) =
            (unit, plain_arguments(expr, "age").as_deref())
        else {
            return Ok(None);
        };
        let mut sides = [self.expr(end)?, self.expr(start)?];
        if self.is_postgres() {
            sides =
                [self.any_time(sides[0])?, self.any_time(sides[1])?].map(|time| self.local(time));
        } else {
            self.check_clocks(sides);
        }
        let sides = sides.map(|time| self.in_equal_months(time));
        let seconds = self.graph.call(Op::Subtract, &sides);
        let months = self.whole_units(seconds, MONTH_SECONDS);
        let part = match unit {
            TimeUnit::Year => self.whole_units(months, 12),
            _ => self.with_number(Op::Remainder, months, 12_i64),
        };
        Ok(Some(self.graph.with_type(part, fixed(Some(0)))))
    }

    /// Converts a time to seconds as if all months had one length, so that a division counts whole months.
    fn in_equal_months(&mut self, time: NodeId) -> NodeId {
        let [year, month] = [TimeUnit::Year, TimeUnit::Month]
            .map(|part| self.graph.call(Op::Extract(part), &[time]));
        let months = [self.with_number(Op::Multiply, year, 12_i64), month];
        let months = self.graph.call(Op::Add, &months);
        let first = self.graph.call(Op::Truncate(TimeUnit::Month), &[time]);
        let parts = [
            self.with_number(Op::Multiply, months, MONTH_SECONDS),
            self.seconds_between(time, first),
        ];
        self.graph.call(Op::Add, &parts)
    }
}
