//! Answers plans from indexes, which are defined by queries of this crate.
//!
//! An index reads less than SQL does: `json:price` does not find `Price`. It counts such rows as skipped, or puts them into the group
//! `null`. So its answer is used only if it has neither, which proves that SQL reads the same in every row. Where it has hashes among
//! JSON, or numbers in quotes, it gives no answer.

use crate::group_by::is_json;
use crate::{GROUPS_MAX, GroupBy, Partial, Query, QueryText};
use isotherm_plan::batch::{Cell, Field, Step};
use isotherm_plan::expr::{Expr, ExprId, Op};
use isotherm_plan::sink::{Aggregate, Function, Moments, Summary};
use isotherm_plan::value::Value;
use isotherm_plan::{Plan, Sink};
use isotherm_types::ValueKind;

/// The queries whose result can give that of `plan`.
pub(crate) fn queries(plan: &Plan) -> Vec<Query> {
    let keys = match plan.condition.map(|id| shape_of(plan, id)) {
        Some(None) => return Vec::new(),
        shape => shape.flatten(),
    };
    let mut texts: Vec<QueryText> = [ValueKind::String, ValueKind::Hash]
        .into_iter()
        .filter_map(|kind| text(plan, kind))
        .collect();
    texts.dedup();
    let needs_integers = plan
        .aggregates()
        .iter()
        .any(|one| converted(plan, one.argument).1.contains(&Op::OnlyInteger));
    let all = texts.iter().filter_map(|text| Query::parse(text).ok());
    let for_plan =
        |query| Query { keys: keys.clone(), needs_integers, needs_bare_numbers: true, ..query };
    all.map(|query| for_plan(query).lower()).collect()
}

/// The shape of keys that a condition demands, if it demands nothing else.
fn shape_of(plan: &Plan, condition: ExprId) -> Option<Vec<u8>> {
    let Expr::Call(Op::KeyMatches, sides) = &plan.program.0[condition] else { return None };
    match [0, 1].map(|at| &plan.program.0[sides[at]]) {
        [Expr::Key { skipped: 0, .. }, Expr::Constant(Value::Text(shape))] => Some(shape.to_vec()),
        _ => None,
    }
}

/// What an expression converts to a number, and by which operations.
fn converted(plan: &Plan, mut id: ExprId) -> (ExprId, Vec<Op>) {
    let mut conversions = Vec::new();
    while let Expr::Call(op @ (Op::ToNumber | Op::OnlyInteger), inner) = &plan.program.0[id] {
        conversions.push(*op);
        id = inner[0];
    }
    (id, conversions)
}

/// The query for a table whose rows are all of one kind.
fn text(plan: &Plan, kind: ValueKind) -> Option<QueryText> {
    let (Sink::Groups { keys, aggregates }, []) = (&plan.sink, &plan.joins[..]) else {
        return None;
    };
    let (mut functions, mut value) = (std::collections::BTreeSet::from(["count"]), None);
    for Aggregate { function, argument } in aggregates {
        if matches!(&plan.program.0[*argument], Expr::Constant(own) if *function == Function::Count && !own.is_null())
        {
            continue;
        }
        let (column, conversions) = converted(plan, *argument);
        let Expr::Column(column) = plan.program.0[column] else { return None };
        let source = source(plan, column, kind)?;
        // Outside of JSON, `007` is a number for an index, but text for SQL until it is converted.
        let has_same_numbers = !conversions.is_empty() || source.starts_with("json:");
        functions.insert(match function.untyped() {
            Function::Count | Function::Sum => "sum",
            Function::Stddev => "stddev",
            Function::Min if has_same_numbers => "min",
            Function::Max if has_same_numbers => "max",
            _ => return None,
        });
        if *value.get_or_insert_with(|| source.clone()) != source {
            return None;
        }
    }
    let group_by = match keys[..] {
        [] => String::new(),
        [key] => part_of_key(plan, key).or_else(|| source(plan, plan.grouped_field()?.0, kind))?,
        _ => return None,
    };
    let functions = Vec::from_iter(functions).join(",");
    Some(QueryText {
        functions,
        value: value.unwrap_or_default(),
        group_by,
        groups_max: GROUPS_MAX,
        ..QueryText::default()
    })
}

/// How a query names a column.
fn source(plan: &Plan, column: usize, kind: ValueKind) -> Option<String> {
    let bracketed = |step: &Step| match step {
        Step::Index(index) => Some(format!("[{index}]")),
        named => std::str::from_utf8(named.name()?)
            .ok()
            .filter(|name| !name.contains('"'))
            .map(|name| format!("[\"{name}\"]")),
    };
    match (&plan.fields[column], kind) {
        (Field::Value, ValueKind::String) => Some("text".to_owned()),
        (Field::Path(steps, _), ValueKind::String) => {
            Some(format!("json:{}", steps.iter().map(bracketed).collect::<Option<String>>()?))
        }
        (Field::Path(steps, _), ValueKind::Hash)
            if steps.len() == 1 && steps[0].name().is_some() =>
        {
            Some(format!("field:{}", bracketed(&steps[0])?))
        }
        _ => None,
    }
}

/// For a part of the key of a declared table: its segment, and the operations that make its value of that.
fn declared_part(plan: &Plan, id: ExprId) -> Option<(u16, Vec<Op>)> {
    let Expr::Call(op, arguments) = &plan.program.0[id] else { return None };
    match (*op, &plan.program.0[*arguments.first().filter(|_| arguments.len() == 1)?]) {
        (Op::KeyPart { segment, skipped }, Expr::Key { skipped: 0, .. }) => {
            Some((segment, vec![Op::KeyPart { segment: 0, skipped }]))
        }
        (op, Expr::Call(Op::KeyPart { .. }, _)) if op.gives_type() => {
            declared_part(plan, arguments[0])
                .map(|(segment, ops)| (segment, [ops, vec![op]].concat()))
        }
        _ => None,
    }
}

/// The grouping for such a part, or for `split_part(_key, SEPARATOR, NUMBER)`.
fn part_of_key(plan: &Plan, id: ExprId) -> Option<String> {
    if let Some((segment, _)) = declared_part(plan, id) {
        return Some(format!("split:/:{}", usize::from(segment) + 1));
    }
    let Expr::Call(Op::SplitPart, arguments) = &plan.program.0[id] else { return None };
    match [0, 1, 2].map(|at| &plan.program.0[arguments[at]]) {
        [
            Expr::Key { skipped: 0, .. },
            Expr::Constant(Value::Text(separator)),
            Expr::Constant(Value::Number(number)),
        ] => Some(format!("split:{}:{number}", std::str::from_utf8(separator).ok()?)),
        _ => None,
    }
}

/// The partial of `plan`, from that of one of its [`queries`]. `None`: the rows have to be read.
pub(crate) fn convert(
    indexed: &Partial,
    query: &Query,
    plan: &Plan,
) -> Option<isotherm_plan::Partial> {
    let mut partial = isotherm_plan::Partial::default();
    let Sink::Groups { keys, .. } = &plan.sink else { return None };
    let (_, steps) = keys.first().and_then(|key| declared_part(plan, *key)).unwrap_or_default();
    for group in indexed.iter(query) {
        let key = match (&query.group_by, group.name()) {
            _ if !query.is_grouped() => None,
            (Some(GroupBy::Split { .. }), name) => {
                let segment = Value::text(name.unwrap_or_default());
                Some(steps.iter().fold(segment, |value, op| op.apply(&[value])))
            }
            (_, None) => return None,
            (Some(_), Some(name)) if is_json(name) => Some(partial.key_of(Cell::Json(name), plan)?),
            (_, Some(name)) => Some(partial.key_of(Cell::Plain(name), plan)?),
        };
        if group.skipped() > 0 || key == Some(Value::Invalid) {
            return None;
        }
        let [min, max] = group.bounds();
        let (sum, squares) = (Some(group.sum()), group.moments().map(Moments::squares));
        let summary = Summary { rows: group.rows(), sum, squares, min, max };
        partial.add_summary(key.as_slice(), &summary, plan).ok()?;
    }
    Some(partial)
}
