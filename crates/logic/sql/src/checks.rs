//! Finds the fields whose empty text can matter. In one that is only read as a number or a time, it is a gap under any rule.

use isotherm_plan::expr::{Expr, Op};
use isotherm_plan::value::Value;
use isotherm_plan::{Plan, Sink};
use std::collections::BTreeSet;

/// The fields that a plan reads as text, ascending.
pub(crate) fn text_fields(plan: &Plan) -> Vec<usize> {
    let all = &plan.program.0;
    let mut used = match &plan.sink {
        Sink::Groups { keys, aggregates } => {
            aggregates.iter().map(|one| one.argument).chain(keys.iter().copied()).collect()
        }
        Sink::Best(ranking) => {
            ranking.sorted(&plan.program).chain(ranking.outputs.iter().copied()).collect()
        }
        Sink::Page { outputs, .. } => outputs.clone(),
    };
    let converts = |expr: &&Expr| match expr {
        Expr::Call(op, sides) if op.comparison().is_some() => matches!(
            all[sides[1]],
            Expr::Constant(Value::Bool(_) | Value::Number(_) | Value::Time(_))
        ),
        Expr::In(_, _, set) => !matches!(set.values()[0], Value::Text(_)),
        Expr::Call(op, _) => !takes_text(*op),
        _ => false,
    };
    used.extend(all.iter().filter(|expr| !converts(expr)).flat_map(Expr::arguments));
    BTreeSet::from_iter(used.into_iter().filter_map(|id| all[id].field())).into_iter().collect()
}

fn takes_text(op: Op) -> bool {
    matches!(
        op,
        Op::IsNull
            | Op::Case
            | Op::Coalesce
            | Op::CastText
            | Op::Like
            | Op::LikeEscaped(_)
            | Op::StartsWith
            | Op::Concat
            | Op::Length
            | Op::LengthChecked
            | Op::Lower
            | Op::Upper
            | Op::Substring
            | Op::SplitPart
    )
}
