//! The types of a result's columns in the native dialect, for files whose schema must not depend on their rows.
//!
//! In that dialect every value has a type of its own, so a column has one only if declarations, casts and functions leave no
//! choice.

use crate::clock::TimeKind;
use crate::graph::{Graph, Node, NodeId};
use crate::kinds::scalar_of;
use crate::stages::{Source, Stage, StageKind, origins};
use isotherm_pgtypes::{Scalar, Type};
use isotherm_plan::expr::{Op, TimeOp};
use isotherm_plan::sink::window::WindowFunction;
use isotherm_plan::sink::{Function, Measure, Statistic};
use isotherm_plan::value::{Exact, TimeUnit, Value};
use isotherm_schema::ColumnType;

/// The precision of a sum of decimals.
const SUM_PRECISION: u16 = 38;

/// The type of each column of the last of the `stages`.
pub(crate) fn result_types(
    graph: &Graph,
    sources: &[Source],
    stages: &[Stage],
) -> Vec<Option<Type>> {
    let mut known = Known { graph, sources, stages, types: Vec::new() };
    // A node comes after all that it is computed from.
    for node in graph.nodes() {
        known.types.push(known.of_node(node));
    }
    let Some(Stage { work: StageKind::Select(block), .. }) = stages.last() else {
        return Vec::new();
    };
    let of_output = |id: &NodeId| match known.of(*id)? {
        own if own.scalar == Scalar::TimestampTz && graph.clock(*id) == Some(TimeKind::Plain) => {
            Some(Type::from(Scalar::Timestamp))
        }
        own => Some(own),
    };
    block.outputs.iter().map(of_output).collect()
}

struct Known<'a> {
    graph: &'a Graph,
    sources: &'a [Source],
    stages: &'a [Stage],
    /// The type of each node, by its id. A `bigint` stands for any whole number, because sums and products have no bound.
    types: Vec<Option<Type>>,
}

fn decimal(precision: u16, scale: u16) -> Type {
    Type { precision: Some(precision), scale: Some(scale), ..Scalar::Numeric.into() }
}

/// The type of a column that has values of both types.
fn covering(a: Type, b: Type) -> Option<Type> {
    use Scalar::{Date, Int8, Numeric, TimestampTz};
    match (a.scalar, b.scalar) {
        _ if a == b => Some(a),
        (Int8 | Numeric, Int8 | Numeric) => Some(Numeric.into()),
        (Date | TimestampTz, Date | TimestampTz) => Some(TimestampTz.into()),
        _ => None,
    }
}

/// The type of a number that is computed from values of these types without a division.
fn calculated(a: Type, b: Type) -> Type {
    let is_whole = [a, b].iter().all(|own| own.scalar == Scalar::Int8);
    if is_whole { Scalar::Int8 } else { Scalar::Numeric }.into()
}

fn of_constant(value: &Value) -> Option<Scalar> {
    Some(match value {
        Value::Bool(_) => Scalar::Bool,
        Value::Number(number) if number.to_i64().is_some() => Scalar::Int8,
        Value::Number(_) => Scalar::Numeric,
        Value::Time(time) if time.is_date() => Scalar::Date,
        Value::Time(_) => Scalar::TimestampTz,
        Value::Text(_) => Scalar::Text,
        Value::Null | Value::Invalid => return None,
    })
}

impl Known<'_> {
    fn of(&self, id: NodeId) -> Option<Type> {
        *self.types.get(id)?
    }

    fn is_date(&self, id: NodeId) -> Option<bool> {
        Some(self.of(id)?.scalar == Scalar::Date)
    }

    /// The type of a column whose values come from `any` of these nodes.
    fn of_any(&self, any: &[NodeId]) -> Option<Type> {
        let not_null = any.iter().filter(|id| self.graph.constant(**id) != Some(&Value::Null));
        not_null.map(|id| self.of(*id)).reduce(|a, b| covering(a?, b?))?
    }

    fn of_column(&self, stage: usize, at: usize) -> Option<Type> {
        match &self.stages[stage].work {
            StageKind::Series { arguments, steps } => {
                let first_and_step = [&arguments[..1], &arguments[2..]].concat();
                self.of_call(*steps.last()?, &first_and_step)
            }
            _ => self.of_any(&origins(self.stages, stage, at)),
        }
    }

    fn of_node(&self, node: &Node) -> Option<Type> {
        use WindowFunction as W;
        Some(Type::from(match node {
            Node::Constant(value) => of_constant(value)?,
            Node::Field(..) => match self.graph.declared_type(node)? {
                // The [`TimeKind`] of the output tells the two types apart later.
                ColumnType::Timestamp => Scalar::TimestampTz,
                ColumnType::Decimal { precision: precision @ ..=SUM_PRECISION, scale } => {
                    return Some(decimal(precision, scale));
                }
                ColumnType::Smallint | ColumnType::Integer => Scalar::Int8,
                ColumnType::Double => Scalar::Numeric,
                ColumnType::Varchar(_) | ColumnType::Uuid => Scalar::Text,
                ColumnType::Jsonb => Scalar::Json,
                other => scalar_of(other),
            },
            Node::Key(_) | Node::Spelling(_) => Scalar::Text,
            Node::Grouping(_) => Scalar::Int8,
            Node::In(..) | Node::Among(..) => Scalar::Bool,
            Node::Clocked(inner, _) => return self.of(*inner),
            Node::Call(op, arguments) => return self.of_call(*op, arguments),
            Node::Aggregate(function, argument) => return self.of_aggregate(*function, *argument),
            Node::Branch(_, each) => return self.of_any(each),
            Node::Scalar(stage, _) => return self.of_column(*stage, 0),
            Node::Column(source, at, _) => match self.sources[*source] {
                Source::Stage(stage) => return self.of_column(stage, *at),
                _ => return None,
            },
            Node::Window(window, operands) => match (window.function, window.split(operands)[0]) {
                (W::RowNumber | W::Rank | W::DenseRank | W::Ntile(_), _) => Scalar::Int8,
                (W::PercentRank | W::CumeDist, _) => Scalar::Numeric,
                (W::Aggregate(function), all) => return self.of_aggregate(function, *all.first()?),
                (W::Lead(_) | W::NthValue(_) | W::LastValue, all) => return self.of_any(all),
            },
            Node::Parameter(_) | Node::Position(_) => return None,
        }))
    }

    fn of_aggregate(&self, function: Function, argument: NodeId) -> Option<Type> {
        use Function as F;
        match (function, self.of(argument)) {
            (F::Count | F::CountDistinct | F::CountSet | F::ApproxCountDistinct, _) => {
                Some(Scalar::Int8.into())
            }
            (F::Statistic(Statistic { measure: Measure::List, .. }), _) => {
                Some(Scalar::Text.into())
            }
            (_, own) if function.sorts() => own,
            (F::Sum | F::Statistic(Statistic { measure: Measure::Sum, .. }), Some(own)) => {
                Some(own.scale.map_or(calculated(own, own), |scale| decimal(SUM_PRECISION, scale)))
            }
            (_, own) => own.map(|_| Scalar::Numeric.into()),
        }
    }

    /// Recovers the target type of a cast to an integer or a decimal from its decimal places and its upper bound.
    fn of_cast(&self, rounded: NodeId, end: NodeId) -> Option<Type> {
        let Node::Call(Op::Round(_), arguments) = self.graph.node(rounded) else { return None };
        let [scale, end] = [arguments[1], end].map(|id| self.graph.constant(id)?.to_number());
        let (scale, end) = (u16::try_from(scale?.to_i64()?).ok()?, end?);
        let is_end = |digits: &u16| end == Exact::of_big(1.into(), (*digits).into());
        Some(match (0..=SUM_PRECISION).find(is_end) {
            Some(digits) => decimal(digits + scale, scale),
            None if end.plus(&Exact::new(-1, 0)).to_i64().is_some() => Scalar::Int8.into(),
            None => decimal(SUM_PRECISION, scale),
        })
    }

    fn of_call(&self, op: Op, arguments: &[NodeId]) -> Option<Type> {
        use TimeUnit::{Epoch, Hour, Minute, Second};
        let (first, last) = (*arguments.first()?, *arguments.last()?);
        let time = |is_date| if is_date { Scalar::Date } else { Scalar::TimestampTz };
        Some(Type::from(match op {
            Op::Coalesce | Op::Extreme(_) => return self.of_any(arguments),
            Op::Case => {
                let results = arguments.iter().skip(1).step_by(2).copied().chain([last]);
                return self.of_any(&Vec::from_iter(results));
            }
            Op::Pair => return self.of(last),
            Op::Within => return self.of_cast(first, last),
            Op::Add | Op::Subtract => match [self.of(first)?, self.of(last)?] {
                [a, b] if a.scalar == Scalar::Date && a == b => Scalar::Int8,
                sides if sides.iter().any(|own| own.scalar == Scalar::Date) => Scalar::Date,
                // A text can spell a number or a date.
                sides if sides.iter().any(|own| own.scalar == Scalar::Text) => return None,
                [a, b] => return Some(calculated(a, b)),
            },
            Op::Multiply | Op::Remainder | Op::Abs => {
                return Some(calculated(self.of(first)?, self.of(last)?));
            }
            Op::ToNumber | Op::OnlyNumber => match self.of(first)? {
                own if matches!(own.scalar, Scalar::Int8 | Scalar::Numeric) => return Some(own),
                _ => Scalar::Numeric,
            },
            Op::Divide | Op::Root => self.of(first).map(|_| Scalar::Numeric)?,
            Op::Round(_) => {
                self.of(first)?;
                match self.graph.constant(last).and_then(|own| own.to_number()?.to_i64()) {
                    Some(..=0) => Scalar::Int8,
                    Some(places @ 1..=18) => return Some(decimal(SUM_PRECISION, places as u16)),
                    _ => Scalar::Numeric,
                }
            }
            Op::CastNumber | Op::Extract(Epoch) | Op::Time(TimeOp::EpochOfDifference) => {
                Scalar::Numeric
            }
            Op::Extract(_) | Op::OnlyInteger | Op::Nanoseconds => Scalar::Int8,
            Op::Length | Op::LengthChecked | Op::ArrayLength => Scalar::Int8,
            Op::And | Op::Or | Op::Not | Op::IsNull | Op::CastBool => Scalar::Bool,
            Op::Compare(_) | Op::CompareChecked(_) | Op::CompareTyped(_) => Scalar::Bool,
            Op::Like | Op::LikeEscaped(_) | Op::StartsWith | Op::KeyMatches => Scalar::Bool,
            Op::CastText | Op::CastUuid | Op::Concat | Op::Lower | Op::Upper => Scalar::Text,
            Op::Substring | Op::SplitPart | Op::Trim { .. } | Op::KeyPart { .. } => Scalar::Text,
            Op::Time(TimeOp::Format) | Op::SortKey(_) | Op::Replace | Op::ToJson => Scalar::Text,
            Op::OnlyJson => Scalar::Json,
            Op::CastDate | Op::OnlyDate => Scalar::Date,
            Op::Truncate(unit) => time(!matches!(unit, Hour | Minute | Second)),
            Op::Shift(by) | Op::Time(TimeOp::ShiftBy(by)) if by.has_whole_days() => {
                match self.of(first)?.scalar {
                    Scalar::Text => return None,
                    // A fraction of a day gives a time.
                    own => time(own == Scalar::Date && self.of(last)?.scalar != Scalar::Numeric),
                }
            }
            Op::Time(TimeOp::Bucket(_)) => {
                let origin = self.graph.constant(last)?.clone();
                of_constant(&op.apply(&[origin.clone(), origin]))?
            }
            Op::Time(TimeOp::LocalText) if self.is_date(first)? => Scalar::Date,
            Op::Time(TimeOp::LocalText) => Scalar::Timestamp,
            Op::CastTimestamp
            | Op::OnlyLocalTime
            | Op::ParseTime
            | Op::FromEpoch
            | Op::Shift(_)
            | Op::Time(_) => Scalar::TimestampTz,
            Op::Ordinal => return None,
        }))
    }
}
