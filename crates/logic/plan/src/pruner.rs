//! Tells from the bounds of their columns that a condition accepts none of some rows, and that they would cause no diagnostic.

use crate::batch::{Bounds, Extent, Field, Outline};
use crate::expr::ambiguities::is_only_text;
use crate::expr::{Comparison, Expr, ExprId, Op};
use crate::partial::ScanReport;
use crate::plan::Plan;
use crate::value::{DAY, Exact, Value};
use std::cmp::Ordering;

/// Most parts of a condition that are tested for each chunk. An expression counts each time that it is used.
const TESTS_MAX: usize = 256;

/// What a condition is for all rows, from the most to the least that can be known.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    /// False without ambiguity, which hides whatever the other parts of an `AND` are.
    False,
    /// False or null, without ambiguity.
    NotTrue,
    /// Neither invalid nor ambiguous.
    Regular,
    Unknown,
}

/// A field, and how a condition reads it.
#[derive(Clone, Copy)]
enum Operand {
    Value(usize),
    Spelling(usize),
    Converted(Op, usize),
}

enum Test {
    All(Vec<Test>),
    Any(Vec<Test>),
    /// It is regular if that is.
    Not(Box<Test>),
    Compare(Operand, Comparison, Value),
    Unknown,
    IsTrue(usize),
    /// It takes any valid value of a field.
    Takes(usize),
    Regular,
}

/// A condition as far as bounds can decide it.
pub(crate) struct Pruner(Test);

struct Compiler<'p> {
    all: &'p [Expr],
    tests: usize,
    has_comparison: bool,
}

impl Compiler<'_> {
    fn comparison(&mut self, op: Op, left: ExprId, constant: &Value) -> Test {
        let (Some(operand), Some(comparison)) = (Operand::of(self.all, left), op.comparison())
        else {
            return Test::Unknown;
        };
        let by_bytes =
            matches!(op, Op::Compare(_)) || (comparison.is_equality() && is_only_text(constant));
        if matches!(constant, Value::Text(_)) && !by_bytes {
            return Test::Unknown;
        }
        self.has_comparison = true;
        Test::Compare(operand, comparison, constant.clone())
    }

    fn test(&mut self, id: ExprId) -> Test {
        let all = self.all;
        self.tests += if let Expr::In(_, _, set) = &all[id] { set.values().len() } else { 1 };
        if self.tests > TESTS_MAX {
            return Test::Unknown;
        }
        match &all[id] {
            Expr::Call(Op::And, parts) => {
                Test::All(parts.iter().map(|id| self.test(*id)).collect())
            }
            Expr::Call(Op::Or, parts) => Test::Any(parts.iter().map(|id| self.test(*id)).collect()),
            Expr::Call(Op::Not, only) => Test::Not(self.test(only[0]).into()),
            Expr::Call(Op::IsNull, only) if let Some(field) = all[only[0]].field() => {
                Test::Takes(field)
            }
            Expr::Call(Op::StartsWith, sides)
                if let (Some(field), Expr::Constant(Value::Text(_))) =
                    (all[sides[0]].field(), &all[sides[1]]) =>
            {
                Test::Takes(field)
            }
            Expr::Call(Op::KeyMatches, sides)
                if let [Expr::Key { .. }, Expr::Constant(Value::Text(_))] =
                    [&all[sides[0]], &all[sides[1]]] =>
            {
                Test::Regular
            }
            Expr::Call(op, sides)
                if let [left, right] = sides[..]
                    && let Expr::Constant(constant) = &all[right] =>
            {
                self.comparison(*op, left, constant)
            }
            Expr::In(op, left, set) => {
                Test::Any(set.values().iter().map(|own| self.comparison(*op, *left, own)).collect())
            }
            Expr::Column(field) => Test::IsTrue(*field),
            _ => Test::Unknown,
        }
    }
}

impl Operand {
    fn of(all: &[Expr], id: ExprId) -> Option<Self> {
        match &all[id] {
            Expr::Column(field) => Some(Self::Value(*field)),
            Expr::Spelling(field) => Some(Self::Spelling(*field)),
            Expr::Call(op, sides)
                if let [only] = sides[..]
                    && let Expr::Column(field) = all[only] =>
            {
                Some(Self::Converted(*op, field))
            }
            _ => None,
        }
    }

    /// Whether it is null in all rows.
    fn is_null(self, extent: &Extent) -> bool {
        *extent == Extent::Nothing && !matches!(self, Self::Converted(op, _) if !op.gives_type())
    }

    fn field(self) -> usize {
        let (Self::Value(field) | Self::Spelling(field) | Self::Converted(_, field)) = self;
        field
    }

    /// How its least and its greatest value compare with `constant`. `None` unless all its values do so without ambiguity.
    fn orders(self, extent: &Extent, constant: &Value) -> Option<[Ordering; 2]> {
        use Operand::{Converted, Spelling, Value as Plain};
        match (self, extent, constant) {
            (
                Plain(_) | Converted(Op::ToNumber | Op::OnlyNumber, _),
                Extent::Numbers(ends, scale),
                Value::Number(constant),
            )
            | (
                Converted(Op::OnlyInteger, _),
                Extent::Numbers(ends, scale @ 0),
                Value::Number(constant),
            ) => Some(ends.map(|end| Exact::new(end.into(), (*scale).into()).cmp(constant))),
            (
                Plain(_) | Converted(Op::CastTimestamp, _),
                Extent::Times(ends, _),
                Value::Time(constant),
            )
            | (Converted(Op::OnlyDate, _), Extent::Times(ends, true), Value::Time(constant)) => {
                Some(ends.map(|end| end.cmp(&constant.micros())))
            }
            // Bounds are in UTC, and do not show offsets. An offset is below a day, so a time that is further away compares alike
            // with and without it.
            (
                Converted(Op::OnlyLocalTime, _),
                Extent::Times([least, greatest], _),
                Value::Time(constant),
            ) => {
                let ends = [least.saturating_sub(DAY), greatest.saturating_add(DAY)];
                Some(ends.map(|end| end.cmp(&constant.micros())))
            }
            (Plain(_) | Spelling(_), Extent::Texts(ends), Value::Text(constant)) => {
                Some(ends.each_ref().map(|end| end[..].cmp(&constant[..])))
            }
            _ => None,
        }
    }

    fn compare(self, bounds: &Bounds, comparison: Comparison, constant: &Value) -> Verdict {
        if self.is_null(&bounds.extent) && !constant.is_null() {
            return Verdict::NotTrue;
        }
        let Some([least, greatest]) = self.orders(&bounds.extent, constant) else {
            return Verdict::Unknown;
        };
        let orders = [Ordering::Less, Ordering::Equal, Ordering::Greater].into_iter();
        let mut possible = orders.filter(|order| (least..=greatest).contains(order));
        match possible.any(|order| comparison.holds(order)) {
            true => Verdict::Regular,
            false if bounds.has_nulls => Verdict::NotTrue,
            false => Verdict::False,
        }
    }
}

impl Test {
    fn verdict(&self, rows: &Outline<'_>) -> Verdict {
        let regular_if =
            |is_known: bool| if is_known { Verdict::Regular } else { Verdict::Unknown };
        match self {
            Self::All(parts) => {
                let (mut least, mut greatest) = (Verdict::Regular, Verdict::False);
                for verdict in parts.iter().map(|part| part.verdict(rows)) {
                    if verdict == Verdict::False {
                        return verdict;
                    }
                    (least, greatest) = (least.min(verdict), greatest.max(verdict));
                }
                // Null does not hide an invalid value.
                if greatest == Verdict::Unknown { greatest } else { least }
            }
            Self::Any(parts) => {
                parts.iter().map(|part| part.verdict(rows)).max().unwrap_or(Verdict::Unknown)
            }
            Self::Not(only) => only.verdict(rows).max(Verdict::Regular),
            Self::Compare(operand, comparison, constant) => {
                operand.compare((rows.bounds)(operand.field()), *comparison, constant)
            }
            Self::IsTrue(field) => match (rows.bounds)(*field).extent {
                Extent::Nothing => Verdict::NotTrue,
                ref other => regular_if(*other == Extent::Bools),
            },
            Self::Takes(field) => regular_if((rows.bounds)(*field).extent != Extent::Any),
            Self::Regular => Verdict::Regular,
            Self::Unknown => Verdict::Unknown,
        }
    }
}

impl Pruner {
    /// `None` if bounds cannot help the plan.
    pub fn of(plan: &Plan) -> Option<Self> {
        // All rows have a say in the order of such an expression, accepted or not.
        let has_bounded = !plan.checks.bounded.is_empty();
        let mut compiler = Compiler { all: &plan.program.0, tests: 0, has_comparison: false };
        let test = compiler.test(plan.condition.filter(|_| !has_bounded)?);
        compiler.has_comparison.then_some(Self(test))
    }

    /// If the condition rejects all rows of the `parts` and has no diagnostic on any, it adds them to the `report`. Returns whether it has.
    pub fn skip(&self, plan: &Plan, parts: &[Outline<'_>], report: &mut ScanReport) -> bool {
        let parts = || parts.iter().filter(|part| part.rows > 0);
        if parts().any(|part| self.0.verdict(part) > Verdict::NotTrue) {
            return false;
        }
        let mut seen = Vec::new();
        for (at, field) in plan.fields.iter().enumerate() {
            if *field == Field::Unlisted || report.seen.contains(&at) {
                continue;
            }
            for part in parts() {
                match (part.bounds)(at).having as usize {
                    0 => {}
                    // Perhaps only hidden rows have it.
                    having if having <= part.hidden || *field == Field::Broken => return false,
                    _ => seen.push(at),
                }
            }
        }
        report.seen.extend(seen);
        report.rows += parts().map(|part| (part.rows - part.hidden) as u64).sum::<u64>();
        true
    }
}

/// Whether bounds show that a `comparison` has the same result for each row in two `programs`, which differ only in its constant.
pub(crate) fn is_alike(programs: [&[Expr]; 2], comparison: ExprId, rows: &Outline<'_>) -> bool {
    let &[left, constant] = programs[0][comparison].arguments() else { return false };
    let Some(operand) = Operand::of(programs[0], left) else { return false };
    let extent = &(rows.bounds)(operand.field()).extent;
    let orders = programs.map(|all| match &all[constant] {
        Expr::Constant(value) => operand.orders(extent, value),
        _ => None,
    });
    let lie_on = |side: Ordering| orders == [Some([side; 2]); 2];
    operand.is_null(extent) || lie_on(Ordering::Less) || lie_on(Ordering::Greater)
}
