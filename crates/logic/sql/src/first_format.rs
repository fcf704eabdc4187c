//! Expresses the usual uses of newer operations by older ones, so that their plans also run during an upgrade.

use isotherm_plan::expr::{Comparison, Expr, ExprId, Op, Program};
use isotherm_plan::value::Value;
use isotherm_types::KeyRange;

/// The same call in the first format of plans; `None` if it has that format already, or needs a later one.
pub(crate) fn in_first_format(program: &mut Program, op: Op, arguments: &[ExprId]) -> Option<Expr> {
    let (Op::LikeEscaped(_) | Op::StartsWith, &[subject, second]) = (op, arguments) else {
        return None;
    };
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
