//! Expresses a plan by the operations and rules of the first format, so that it also runs during an upgrade.

use isotherm_plan::batch::Field;
use isotherm_plan::expr::{Comparison, Expr, ExprId, Op, Program, TimeOp};
use isotherm_plan::value::{TimeUnit, Value};
use isotherm_plan::{Findings, Plan, Sink};
use isotherm_types::KeyRange;

/// A plan for older nodes. They order all text by its bytes, and make no remarks.
pub(crate) struct OlderPlan {
    pub plan: Plan,
    /// The position in it of each expression of the original.
    ids: Vec<ExprId>,
}

impl OlderPlan {
    /// `None` if the statement uses something that older nodes lack.
    pub fn of(original: &Plan) -> Option<Self> {
        original
            .checks
            .as_ref()
            .filter(|checks| !checks.is_empty_text_a_value && original.joins.is_empty())?;
        let (mut program, mut ids) = (Program::default(), Vec::new());
        for expr in &original.program.0 {
            let arguments = Vec::from_iter(expr.arguments().iter().map(|id| ids[*id]));
            let expr = match expr {
                Expr::Call(Op::Ordinal | Op::Nanoseconds, _) => {
                    ids.push(arguments[0]);
                    continue;
                }
                Expr::Call(Op::Time(TimeOp::EpochOfDifference), _) => {
                    epoch_of_difference(&mut program, &arguments)
                }
                Expr::Call(Op::LengthChecked, _) => Expr::Call(Op::Length, arguments),
                Expr::Call(op, _) if let Some(comparison) = op.comparison() => {
                    Expr::Call(Op::Compare(comparison), arguments)
                }
                Expr::Call(op, _) if op.is_in_first_format() => Expr::Call(*op, arguments),
                Expr::Call(op, _) => pattern(&mut program, *op, &arguments)?,
                Expr::In(_, _, set) => {
                    let equals = |value: &Value| {
                        let sides = vec![arguments[0], program.push(Expr::Constant(value.clone()))];
                        program.push(Expr::Call(Op::Compare(Comparison::Equal), sides))
                    };
                    Expr::Call(Op::Or, set.values().iter().map(equals).collect())
                }
                Expr::Constant(_) | Expr::Column(_) | Expr::Spelling(_) | Expr::Key { .. } => {
                    expr.clone()
                }
                _ => return None,
            };
            ids.push(program.push(expr));
        }
        let mut plan = Plan { program, checks: None, ..original.clone() };
        // The last fields only serve warnings.
        let read = plan.program.0.iter().filter_map(Expr::field).max();
        let own =
            plan.fields.iter().rposition(|field| matches!(field, Field::Key | Field::Unlisted));
        plan.fields.truncate(read.max(own).map_or(0, |last| last + 1));
        let used: Vec<&mut ExprId> = match &mut plan.sink {
            Sink::Groups { keys, aggregates } => {
                for one in aggregates.iter_mut() {
                    one.function = Some(one.function.in_first_format())
                        .filter(|own| own.is_in_first_format())?;
                }
                aggregates.iter_mut().map(|one| &mut one.argument).chain(keys).collect()
            }
            Sink::Best(ranking) => {
                ranking.order.retain(|(id, _)| {
                    !matches!(original.program.0[*id], Expr::Call(Op::Nanoseconds, _))
                });
                ranking.order.iter_mut().map(|(id, _)| id).chain(&mut ranking.outputs).collect()
            }
            Sink::Firsts { .. } => return None,
            Sink::Page { outputs, .. } => outputs.iter_mut().collect(),
        };
        used.into_iter().chain(&mut plan.condition).for_each(|id| *id = ids[*id]);
        plan.validate().ok().map(|()| Self { plan, ids })
    }

    /// Lets its findings refer to the original.
    pub fn translate(&self, findings: &mut Findings) {
        for (id, count) in std::mem::take(&mut findings.invalid) {
            findings.add_invalid(
                self.ids.iter().position(|own| *own == id).unwrap_or(ExprId::MAX),
                count,
            );
        }
    }
}

fn epoch_of_difference(program: &mut Program, sides: &[ExprId]) -> Expr {
    let date = program.push(Expr::Call(Op::Subtract, sides.to_vec()));
    let [end, start, of_date] = [sides[0], sides[1], date]
        .map(|id| program.push(Expr::Call(Op::Extract(TimeUnit::Epoch), vec![id])));
    let seconds = program.push(Expr::Call(Op::Subtract, vec![end, start]));
    let is_missing = program.push(Expr::Call(Op::IsNull, vec![seconds]));
    Expr::Call(Op::Case, vec![is_missing, of_date, seconds])
}

/// The usual uses of `ESCAPE` and `starts_with`.
fn pattern(program: &mut Program, op: Op, arguments: &[ExprId]) -> Option<Expr> {
    let &[subject, second] = arguments else { return None };
    let Expr::Constant(second) = &program.0[second] else { return None };
    let second = second.to_text()?;
    let pattern = op.pattern(&second)?;
    let bytes = pattern.bytes();
    if pattern.is_plain() {
        return Some(with_text(program, Op::Like, subject, bytes));
    }
    let span = match pattern.wildcards().next() {
        None => KeyRange::point(bytes),
        // The prefix has a `%` or a `_`, so its span has an end.
        Some(at) if bytes[at..] == *b"%" => KeyRange::prefix(&bytes[..at]),
        Some(_) => return None,
    };
    let text = program.push(Expr::Call(Op::CastText, vec![subject]));
    let from = with_text(program, Op::Compare(Comparison::GreaterOrEqual), text, span.start());
    let to = with_text(program, Op::Compare(Comparison::Less), text, span.end());
    Some(Expr::Call(Op::And, vec![program.push(from), program.push(to)]))
}

fn with_text(program: &mut Program, op: Op, left: ExprId, right: &[u8]) -> Expr {
    Expr::Call(op, vec![left, program.push(Expr::Constant(Value::text(right)))])
}
