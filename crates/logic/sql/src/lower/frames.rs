//! What follows `OVER`: the partitions, the order and the frame, which can come from a `WINDOW` clause.

use super::scope::is_called;
use super::state::Lowering;
use crate::error::{Result, excerpt, refuse};
use crate::graph::NodeId;
use crate::steps::StepCounter;
use crate::syntax::sort_key;
use isotherm_pgtypes::Scalar;
use isotherm_plan::expr::Op;
use isotherm_plan::sink::window::Edge;
use isotherm_plan::value::tuple::Direction;
use sqlparser::ast::{
    Expr, Ident, NamedWindowDefinition, NamedWindowExpr, OrderByExpr, WindowFrame,
    WindowFrameBound, WindowFrameUnits, WindowSpec, WindowType,
};

#[derive(Clone)]
pub(super) struct Over {
    pub partition: Vec<NodeId>,
    pub order: Vec<NodeId>,
    pub directions: Vec<Direction>,
    pub frame: [Edge; 2],
}

/// The clauses of a window, with those of the window that it extends.
struct Written<'a> {
    partition: &'a [Expr],
    order: &'a [OrderByExpr],
    frame: Option<&'a WindowFrame>,
}

impl<'a> Written<'a> {
    /// Resolves a named window. A definition only sees those before it, so there is no cycle.
    fn named(
        name: &Ident,
        known: &'a [NamedWindowDefinition],
        steps: &StepCounter,
    ) -> Result<Self> {
        steps.take(known.len());
        let shown = excerpt(name);
        match Vec::from_iter((0..known.len()).filter(|at| is_called(name, &known[*at].0.value)))[..]
        {
            [at] => match &known[at].1 {
                NamedWindowExpr::NamedWindow(other) => Self::named(other, &known[..at], steps),
                NamedWindowExpr::WindowSpec(spec) => Self::of(spec, &known[..at], steps),
            },
            [] => refuse(format!(
                "the window {shown} is not defined: write WINDOW {shown} AS (…), before any window that extends it"
            )),
            _ => refuse(format!("several windows are called {shown}: rename one")),
        }
    }

    fn of(
        spec: &'a WindowSpec,
        known: &'a [NamedWindowDefinition],
        steps: &StepCounter,
    ) -> Result<Self> {
        let WindowSpec { window_name, partition_by, order_by, window_frame } = spec;
        let own = Self { partition: partition_by, order: order_by, frame: window_frame.as_ref() };
        let Some(name) = window_name else { return Ok(own) };
        match (Self::named(name, known, steps)?, own) {
            (base, Self { partition: [], order: [], frame: None }) => Ok(base),
            (Self { partition, order: [], frame: None }, Self { partition: [], order, frame })
            | (Self { partition, order, frame: None }, Self { partition: [], order: [], frame }) => {
                Ok(Self { partition, order, frame })
            }
            _ => refuse(format!(
                "a window can only extend {} by an ORDER BY or a frame that follows its clauses: write the window in full",
                excerpt(name)
            )),
        }
    }
}

/// The side of the current row on which a bound lies, and its distance.
fn side(bound: &WindowFrameBound) -> (i64, Option<&Expr>) {
    match bound {
        WindowFrameBound::Preceding(distance) => (-1, distance.as_deref()),
        WindowFrameBound::CurrentRow => (0, None),
        WindowFrameBound::Following(distance) => (1, distance.as_deref()),
    }
}

impl Lowering {
    pub(super) fn over(&mut self, over: &WindowType) -> Result<Over> {
        let known = self.names.windows.clone();
        let Written { partition, order, frame } = match over {
            WindowType::NamedWindow(name) => Written::named(name, &known, &self.graph.steps),
            WindowType::WindowSpec(spec) => Written::of(spec, &known, &self.graph.steps),
        }?;
        let (order, directions): (Vec<_>, Vec<_>) =
            order.iter().map(|key| sort_key(key, self.is_postgres())).collect::<Result<_>>()?;
        let mut over = Over {
            partition: partition.iter().map(|key| self.labelled(key)).collect::<Result<_>>()?,
            order: order.iter().map(|key| self.labelled(key)).collect::<Result<_>>()?,
            directions,
            frame: [Edge::Unbounded, Edge::Groups(0)],
        };
        if let Some(frame) = frame {
            over.frame = self.frame(frame, &over)?;
            self.convert_key(&mut over)?;
        }
        self.graph.steps.check()?;
        // Each use of a named window counts as written out.
        self.expand(0).map(|()| over)
    }

    fn frame(&mut self, frame: &WindowFrame, over: &Over) -> Result<[Edge; 2]> {
        let WindowFrame { units, start_bound, end_bound } = frame;
        let (start, end) = (side(start_bound), end_bound.as_ref().map_or((0, None), side));
        if start.0 > end.0 || start == (1, None) || end == (-1, None) {
            return refuse(
                "the frame of a window ends before it begins: write it as in ROWS BETWEEN 2 PRECEDING AND CURRENT ROW",
            );
        }
        let what = format!("a distance in {units}");
        let mut edge = |(sign, distance): (i64, Option<&Expr>)| match (
            units,
            distance,
            &over.directions[..],
        ) {
            (_, None, _) if sign != 0 => Ok(Edge::Unbounded),
            (WindowFrameUnits::Rows, None, _) => Ok(Edge::Rows(0)),
            (_, None, _) => Ok(Edge::Groups(0)),
            (WindowFrameUnits::Range, Some(by), [direction]) => {
                self.range_edge(over.order[0], by, sign < 0, *direction)
            }
            (WindowFrameUnits::Range, ..) => refuse(
                "RANGE with a distance needs exactly one expression in the ORDER BY of its window: change that, or use ROWS or GROUPS",
            ),
            (_, Some(Expr::Interval(_)), _) => {
                refuse(format!("{what} cannot be an interval: use RANGE"))
            }
            (WindowFrameUnits::Rows, Some(by), _) => {
                Ok(Edge::Rows(sign * self.count(by, &what)? as i64))
            }
            (WindowFrameUnits::Groups, Some(by), _) => {
                Ok(Edge::Groups(sign * self.count(by, &what)? as i64))
            }
        };
        Ok([edge(start)?, edge(end)?])
    }

    fn range_edge(
        &mut self,
        key: NodeId,
        distance: &Expr,
        precedes: bool,
        direction: Direction,
    ) -> Result<Edge> {
        let adds = precedes == direction.descending;
        if self.spells_interval(distance) || self.has_time_type(key) {
            let interval = self.range_interval(key, distance)?;
            let epoch = [Op::FromEpoch.apply(&[0.into()])];
            let later = Op::Shift(interval).apply(&epoch);
            if later.compare(&epoch[0]).is_some_and(|order| order.is_ge())
                && let Some(by) = interval.times(&if adds { 1_i64 } else { -1 }.into())
            {
                return Ok(Edge::Time { by, precedes });
            }
        } else if let Some(by) =
            self.constant_as(distance, "a distance in RANGE", Scalar::Numeric, "1")?.to_number()
            && by.sign().is_ge()
        {
            return Ok(Edge::Number(if adds { by } else { by.negated() }));
        }
        refuse(format!(
            "{} is no usable distance in RANGE: write a number or an interval from 0 on, or UNBOUNDED",
            excerpt(distance)
        ))
    }

    /// Gives the sort key the type of the distances. A value of another type is an error.
    fn convert_key(&mut self, Over { order, frame, .. }: &mut Over) -> Result<()> {
        let has_number = frame.iter().any(|edge| matches!(edge, Edge::Number(_)));
        let has_interval = frame.iter().any(|edge| matches!(edge, Edge::Time { .. }));
        if has_number && (has_interval || self.graph.is_time(order[0])) {
            return refuse(
                "the distances of a RANGE of times are intervals: write them as in INTERVAL '7 days' PRECEDING",
            );
        }
        if has_number || has_interval {
            let key =
                self.graph.call(if has_number { Op::ToNumber } else { Op::CastTimestamp }, order);
            order[0] = self.graph.label_like(key, order[0]);
        }
        Ok(())
    }
}
