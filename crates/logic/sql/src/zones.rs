//! Puts the rules of time zones into a plan.

use indexmap::IndexSet;
use isotherm_plan::Plan;
use isotherm_plan::expr::{Expr, ExprId, Op};
use isotherm_plan::value::{Value, Zones};
use std::collections::BTreeSet;

/// Adds the zones that the plan can name: all of them if a name comes from a row. `branches` has the columns of a union.
pub(crate) fn attach(plan: &mut Plan, branches: &[(ExprId, Vec<ExprId>)]) {
    let names = BTreeSet::from_iter(plan.program.zone_names());
    if !names.is_empty() {
        let zones = match possible_texts(plan, branches, names) {
            Some(names) => Zones::named(names.into_iter()),
            None => Zones::bundled().clone(),
        };
        plan.program.push(Expr::Zones(zones));
    }
}

fn possible_texts<'p>(
    plan: &'p Plan,
    branches: &[(ExprId, Vec<ExprId>)],
    mut open: BTreeSet<ExprId>,
) -> Option<IndexSet<&'p [u8]>> {
    let text =
        |value: &'p Value| if let Value::Text(text) = value { Some(&text[..]) } else { None };
    let mut texts = IndexSet::new();
    while let Some(id) = open.pop_last() {
        match &plan.program.0[id] {
            _ if let Some((_, each)) = branches.iter().find(|own| own.0 == id) => open.extend(each),
            Expr::Constant(value) => texts.extend(text(value)),
            Expr::Joined { join, column } => {
                texts.extend(plan.joins[*join].entries(*column).iter().filter_map(text));
            }
            Expr::Call(Op::Coalesce | Op::CastText, any) => open.extend(any),
            Expr::Call(Op::Case, all) => {
                open.extend(all.iter().skip(1).step_by(2).chain(all.last()))
            }
            _ => return None,
        }
    }
    Some(texts)
}
