//! How PostgreSQL's types relate to each other.

use isotherm_pgtypes::{Column, DecimalPlaces, Scalar, Type};
use isotherm_plan::expr::{Op, TimeOp};
use isotherm_plan::sink::{Function, Measure, Statistic};
use isotherm_plan::value::{Conversion, Value};
use isotherm_schema::ColumnType;

/// Each of these types converts to the later ones without a cast.
const NUMBERS: [Scalar; 7] = {
    use Scalar::{Float4, Float8, Int2, Int4, Int8, Numeric, Oid};
    [Int2, Int4, Oid, Int8, Numeric, Float4, Float8]
};
const TIMES: [Scalar; 3] = [Scalar::Date, Scalar::Timestamp, Scalar::TimestampTz];
/// Most places that a number is padded to.
const SCALE_MAX: u16 = 300;

pub(crate) fn is_number(scalar: Scalar) -> bool {
    NUMBERS.contains(&scalar)
}

pub(crate) fn is_integer(scalar: Scalar) -> bool {
    NUMBERS[..4].contains(&scalar)
}

pub(crate) fn is_float(scalar: Scalar) -> bool {
    matches!(scalar, Scalar::Float4 | Scalar::Float8)
}

pub(crate) fn is_time(scalar: Scalar) -> bool {
    TIMES.contains(&scalar)
}

pub(crate) fn is_json(scalar: Scalar) -> bool {
    matches!(scalar, Scalar::Json | Scalar::Jsonb)
}

pub(crate) fn is_text(scalar: Scalar) -> bool {
    matches!(scalar, Scalar::Text | Scalar::Varchar | Scalar::Bpchar | Scalar::Name | Scalar::Char)
}

/// A `numeric` that is shown with at least `scale` decimal places.
pub(crate) fn numeric(scale: Option<u16>) -> Type {
    Type { scale: scale.filter(|own| (1..=SCALE_MAX).contains(own)), ..Scalar::Numeric.into() }
}

/// A `numeric` with exactly `scale` decimal places, if that is known. Rounding to tens leaves none.
pub(crate) fn fixed(scale: Option<i64>) -> Type {
    let scale =
        scale.and_then(|own| u16::try_from(own.max(0)).ok()).filter(|own| *own <= SCALE_MAX);
    Type {
        places: scale.map_or(DecimalPlaces::Unknown, |_| DecimalPlaces::Fixed),
        ..numeric(scale)
    }
}

pub(crate) fn places(kind: Type) -> DecimalPlaces {
    if is_integer(kind.scalar) { DecimalPlaces::Fixed } else { kind.places }
}

fn scale(kind: Type) -> u16 {
    kind.scale.unwrap_or(0)
}

/// The type that values of the type `kind` have after a conversion `to` another scalar.
pub(crate) fn converted(kind: Option<Type>, to: Scalar) -> Type {
    match (kind, to) {
        (Some(own), Scalar::Numeric) => Type { places: places(own), ..numeric(own.scale) },
        (Some(own), Scalar::Float8) => {
            let most = if scale(own) == 0 { DecimalPlaces::Fixed } else { DecimalPlaces::Padded };
            Type { places: places(own).min(most), ..to.into() }
        }
        _ => to.into(),
    }
}

/// A column of a result. Its type omits the decimal places, which only the planner tracks.
pub(crate) fn column(name: String, kind: Type) -> Column {
    Column { name, kind: Type { places: DecimalPlaces::Unknown, ..kind } }
}

/// The operation that converts text or stored cells to this type. `None` for types of text.
pub(crate) fn conversion(scalar: Scalar) -> Option<Op> {
    Some(match scalar {
        // Unlike casts, these two neither take 5 for true, nor drop a time of day.
        Scalar::Bool => Op::And,
        Scalar::Date => Op::OnlyDate,
        _ if is_time(scalar) => Op::CastTimestamp,
        _ if is_number(scalar) => Op::ToNumber,
        _ => return None,
    })
}

/// The type to which two values are converted when they meet. Text yields to any other type, because an undeclared field is
/// text.
pub(crate) fn common(a: Type, b: Type) -> Option<Type> {
    let wider = |all: &[Scalar]| {
        let [a, b] = [a, b].map(|kind| all.iter().position(|own| *own == kind.scalar));
        Some(all[a?.max(b?)])
    };
    Some(match wider(&NUMBERS).or_else(|| wider(&TIMES)) {
        _ if a == b => a,
        Some(scalar) if scale(a) == scale(b) => {
            converted(Some(if places(a) < places(b) { a } else { b }), scalar)
        }
        Some(Scalar::Numeric) => numeric(a.scale.min(b.scale)),
        Some(scalar) => scalar.into(),
        None if is_text(b.scalar) && is_integer(a.scalar) => numeric(None),
        None if is_text(b.scalar) => a.scalar.into(),
        None if is_text(a.scalar) => return common(b, a),
        None => return None,
    })
}

/// The type of a constant. `None` for text and null, whose context decides their type.
pub(crate) fn of_value(value: &Value) -> Option<Type> {
    Some(Type::from(match value {
        Value::Bool(_) => Scalar::Bool,
        Value::Number(number) => match number.to_i64().map(i32::try_from) {
            Some(Ok(_)) => Scalar::Int4,
            Some(Err(_)) => Scalar::Int8,
            None => Scalar::Numeric,
        },
        Value::Time(time) if time.is_date() => Scalar::Date,
        Value::Time(_) => Scalar::TimestampTz,
        Value::Text(_) | Value::Null | Value::Invalid => return None,
    }))
}

/// The type of a number that is computed from one value of the type `kind`.
pub(crate) fn as_number(kind: Option<Type>) -> Type {
    let own = kind.filter(|own| is_number(own.scalar));
    own.map_or(numeric(None), |own| Type { precision: None, ..own })
}

/// The type of a result that can have any number of decimal places.
pub(crate) fn fractional(kind: Option<Type>) -> Type {
    if is_float(as_number(kind).scalar) { Scalar::Float8.into() } else { numeric(None) }
}

/// The type of the result of arithmetic. [`Op::Divide`] keeps the fraction, as in `avg`.
pub(crate) fn of_arithmetic(op: Op, a: Option<Type>, b: Option<Type>) -> Type {
    match (op, [a, b].map(|side| side.map(|own| own.scalar).filter(|own| is_time(*own)))) {
        (Op::Subtract, [Some(Scalar::Date), Some(Scalar::Date)]) => return Scalar::Int4.into(),
        (Op::Subtract, [Some(_), Some(_)]) => return Scalar::Interval.into(),
        (Op::Add | Op::Subtract, [Some(time), _] | [_, Some(time)]) => return time.into(),
        _ => {}
    }
    let (a, b) = (as_number(a.or(b)), as_number(b.or(a)));
    let is_fixed = op != Op::Divide && places(a).min(places(b)) == DecimalPlaces::Fixed;
    let scale =
        if op == Op::Multiply { scale(a).saturating_add(scale(b)) } else { scale(a).max(scale(b)) };
    match (common(a, b).unwrap_or(a).scalar, op) {
        (Scalar::Float8, _) if is_fixed && scale == 0 => converted(Some(a), Scalar::Float8),
        (Scalar::Float4, _) if a == b => a,
        (Scalar::Float4 | Scalar::Float8, _) => Scalar::Float8.into(),
        (_, Op::Divide) => numeric(None),
        (Scalar::Numeric, _) if is_fixed => fixed(Some(scale.into())),
        (Scalar::Numeric, _) => numeric(Some(scale)),
        (integer, _) => integer.into(),
    }
}

pub(crate) fn of_aggregate(function: Function, argument: Option<Type>) -> Type {
    use Function as F;
    match function {
        F::Count | F::CountDistinct | F::CountSet | F::ApproxCountDistinct => Scalar::Int8.into(),
        F::Sum | F::Statistic(Statistic { measure: Measure::Sum, .. }) => {
            match as_number(argument).scalar {
                Scalar::Int2 | Scalar::Int4 => Scalar::Int8.into(),
                Scalar::Int8 | Scalar::Oid => fixed(Some(0)),
                _ => of_arithmetic(Op::Add, argument, argument),
            }
        }
        F::Statistic(Statistic { measure: Measure::Continuous(_), .. }) => Scalar::Float8.into(),
        F::Statistic(Statistic { measure: Measure::List, .. }) => Scalar::Text.into(),
        _ if function.sorts() => match argument.filter(|own| !is_text(own.scalar)) {
            Some(own) => Type { precision: None, ..own },
            None => Scalar::Text.into(),
        },
        _ => fractional(argument),
    }
}

/// The type that a literal or a parameter gets as argument `at` of `count`, if the operation takes only one type there.
pub(crate) fn of_argument(op: Op, at: usize, count: usize) -> Option<Scalar> {
    Some(match (op, at) {
        (Op::And | Op::Or | Op::Not, _) => Scalar::Bool,
        (Op::Case, _) if at.is_multiple_of(2) && at + 1 < count => Scalar::Bool,
        (Op::Round(_) | Op::Substring, 1..) | (Op::SplitPart, 2) => Scalar::Int4,
        (Op::Round(_), _) => Scalar::Numeric,
        // This is the factor of an interval. Between numbers, the other side has already decided the type.
        (Op::Multiply | Op::Divide, _) => Scalar::Float8,
        (Op::Abs | Op::ToNumber | Op::FromEpoch, _) => Scalar::Float8,
        (Op::Shift(_) | Op::Extract(_) | Op::Truncate(_) | Op::Time(_), 0) => Scalar::TimestampTz,
        _ => return None,
    })
}

/// The type of the result of an operation, given the types of its `first` and `last` argument. The operation must not choose
/// among its arguments.
pub(crate) fn of_call(op: Op, first: Option<Type>, last: Option<Type>) -> Option<Type> {
    let own = first.map(|own| own.scalar);
    Some(Type::from(match op {
        Op::Case | Op::Coalesce | Op::Extreme(_) | Op::Within | Op::Ordinal => return first,
        Op::Pair => return last,
        Op::Add | Op::Subtract | Op::Multiply | Op::Divide | Op::Remainder => {
            return Some(of_arithmetic(op, first, last));
        }
        Op::Abs | Op::ToNumber | Op::OnlyNumber | Op::CastNumber => return Some(as_number(first)),
        Op::Round(_) | Op::Root => return Some(fractional(first)),
        Op::And | Op::Or | Op::Not | Op::IsNull | Op::CastBool => Scalar::Bool,
        Op::Compare(_) | Op::CompareChecked(_) | Op::CompareTyped(_) => Scalar::Bool,
        Op::Like | Op::LikeEscaped(_) | Op::StartsWith | Op::KeyMatches => Scalar::Bool,
        Op::OnlyInteger => Scalar::Int8,
        Op::OnlyJson => Scalar::Json,
        Op::Length | Op::LengthChecked | Op::ArrayLength | Op::Nanoseconds => Scalar::Int4,
        Op::CastText | Op::Concat | Op::Lower | Op::Upper | Op::Substring => Scalar::Text,
        Op::SplitPart | Op::Trim { .. } | Op::KeyPart { .. } => Scalar::Text,
        Op::SortKey(_) | Op::Replace | Op::ToJson => Scalar::Text,
        Op::Time(TimeOp::Format | TimeOp::LocalText) => Scalar::Text,
        Op::CastUuid => Scalar::Uuid,
        Op::Extract(_) | Op::Time(TimeOp::EpochOfDifference) => Scalar::Numeric,
        Op::CastDate | Op::OnlyDate => Scalar::Date,
        Op::CastTimestamp | Op::OnlyLocalTime | Op::ParseTime => Scalar::Timestamp,
        Op::Time(TimeOp::Zoned(Conversion::ToLocal)) => Scalar::Timestamp,
        Op::Truncate(_) | Op::Time(TimeOp::Bucket(_)) if own == Some(Scalar::Timestamp) => {
            Scalar::Timestamp
        }
        Op::Shift(_) | Op::Time(TimeOp::ShiftBy(_))
            if matches!(own, Some(Scalar::Date | Scalar::Timestamp)) =>
        {
            Scalar::Timestamp
        }
        Op::FromEpoch | Op::Shift(_) | Op::Truncate(_) | Op::Time(_) => Scalar::TimestampTz,
    }))
}

/// The type of a declared column.
pub(crate) fn scalar_of(kind: ColumnType) -> Scalar {
    kind.pg_type().scalar
}
