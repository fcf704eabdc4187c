//! Derives the [`Checks`] of a program: which fields it reads as text, and which sorted texts it compares with a bound.

use isotherm_plan::expr::{Checks, Comparison, Expr, Op, Program};
use isotherm_plan::value::Value;
use isotherm_plan::{Plan, Sink};
use std::collections::{BTreeSet, HashMap};

/// The fields that a plan reads as text, ascending. In every other field, empty text is null whatever the settings are.
pub(crate) fn text_fields(plan: &Plan) -> Vec<usize> {
    let all = &plan.program.0;
    let mut used = match &plan.sink {
        Sink::Groups { keys, aggregates } => {
            aggregates.iter().map(|one| one.argument).chain(keys.iter().copied()).collect()
        }
        Sink::Best(ranking) => {
            ranking.sorted(&plan.program).chain(ranking.outputs.iter().copied()).collect()
        }
        Sink::Firsts { keys, ranking } => ranking
            .sorted(&plan.program)
            .chain(ranking.outputs.iter().chain(keys).copied())
            .collect(),
        Sink::Page { outputs, .. } => outputs.clone(),
    };
    let converts = |expr: &&Expr| match expr {
        Expr::Call(op, sides) if op.comparison().is_some() => matches!(
            all[sides[1]],
            Expr::Constant(Value::Bool(_) | Value::Number(_) | Value::Time(_))
        ),
        Expr::Call(Op::Extreme(_), any) => any
            .iter()
            .any(|id| matches!(all[*id], Expr::Constant(Value::Number(_) | Value::Time(_)))),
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
            | Op::Extreme(_)
            | Op::Pair
            | Op::Trim { .. }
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

/// Keeps two uses of `<` and `>` on text working: reading page after page, and `x >= '49' AND x < '50'` for a prefix.
pub(crate) fn note_bounds(program: &mut Program, checks: &mut Checks) {
    let (mut starts, mut ends) = (Vec::new(), HashMap::new());
    // Joined values are never bounded, because the rows that fail a condition are not joined.
    let mut are_joined = Vec::new();
    for (id, expr) in program.0.iter().enumerate() {
        are_joined.push(
            matches!(expr, Expr::Joined { .. })
                || expr.arguments().iter().any(|id| are_joined[*id]),
        );
        if let Expr::Call(Op::CompareTyped(comparison), sides) = expr
            && !comparison.is_equality()
            && let Expr::Constant(Value::Text(text)) = &program.0[sides[1]]
        {
            let is_bounded = checks.sorted.contains_key(&sides[0]) && !are_joined[id];
            checks.bounded.extend(is_bounded.then_some(sides[0]));
            let digits = std::str::from_utf8(text).ok().and_then(|text| text.parse::<u64>().ok());
            match (comparison, digits, text.split_last()) {
                (Comparison::GreaterOrEqual, Some(number), Some((last, first))) => {
                    let next = [
                        [first, &[last + 1]].concat(),
                        (u128::from(number) + 1).to_string().into_bytes(),
                    ];
                    starts.extend(
                        next.into_iter()
                            .filter(|next| next.len() == text.len())
                            .map(|next| ((sides[0], next), id)),
                    );
                }
                (Comparison::Less, ..) => ends.extend([((sides[0], text.to_vec()), id)]),
                _ => {}
            }
        }
    }
    for id in starts.iter().filter_map(|(end, start)| Some([*start, *ends.get(end)?])).flatten() {
        if let Expr::Call(op, _) = &mut program.0[id] {
            *op = op.comparison().map_or(*op, Op::CompareChecked);
        }
    }
}
