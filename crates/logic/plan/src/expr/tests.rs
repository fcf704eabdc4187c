//! The evaluation of batches against the scalar functions.

use super::{Comparison, Evaluation, Expr, Input, Op, Pattern, Program};
use crate::batch::{Batch, Cell, Column};
use crate::value::Value;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use std::sync::Arc;

const ROWS: usize = 19;
const CELLS: &[&str] = &[
    "0",
    "1",
    "2",
    "-7",
    "0.5",
    "1.00",
    "-0.005",
    "300",
    "70000",
    "999999999999999999",
    "-99999999999999.99",
    "null",
    "null",
    "true",
    "\"1\"",
    "\"x\"",
    "\"2024-02-29\"",
    "\"2024-03-01\"",
    "\"2024-02-29T12:00\"",
];
const OPS: &[Op] = &[
    Op::And,
    Op::Or,
    Op::Not,
    Op::IsNull,
    Op::Case,
    Op::Coalesce,
    Op::Add,
    Op::Subtract,
    Op::Multiply,
    Op::Divide,
    Op::ToNumber,
    Op::CastTimestamp,
    Op::Compare(Comparison::Equal),
    Op::Compare(Comparison::NotEqual),
    Op::Compare(Comparison::Less),
    Op::Compare(Comparison::LessOrEqual),
    Op::Compare(Comparison::Greater),
    Op::Compare(Comparison::GreaterOrEqual),
];

fn column() -> impl Strategy<Value = Vec<Cell<'static>>> {
    let cell = |text: &'static str| Cell::Json(text.as_bytes());
    prop::collection::vec(select(CELLS).prop_map(cell), 1..4)
        .prop_flat_map(|few| prop::collection::vec(select(few), ROWS))
}

fn is_like(text: &[char], pattern: &[char]) -> bool {
    match pattern.split_first() {
        None => text.is_empty(),
        Some(('!', [wanted, rest @ ..])) => {
            text.first() == Some(wanted) && is_like(&text[1..], rest)
        }
        Some(('%', rest)) => (0..=text.len()).any(|skipped| is_like(&text[skipped..], rest)),
        Some((wanted, rest)) => {
            text.first().is_some_and(|first| *wanted == '_' || first == wanted)
                && is_like(&text[1..], rest)
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 10000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn typed_loops_agree_with_the_scalar_functions(
        columns in [column(), column()],
        constant in select(CELLS),
        calls in prop::collection::vec((select(OPS), any::<[usize; 3]>()), 1..10),
        hidden in prop::collection::btree_set(0..ROWS as u16, 0..2),
    ) {
        let constant = Cell::Json(constant.as_bytes()).value();
        let mut program = Program(vec![Expr::Column(0), Expr::Column(1), Expr::Constant(constant.clone())]);
        let mut expected: Vec<Vec<Value>> = (0..ROWS).map(|row| vec![columns[0][row].value(), columns[1][row].value(), constant.clone()]).collect();
        for (op, picks) in calls {
            let count = (1..=3).rfind(|count| op.takes(*count)).expect("at most three arguments");
            let arguments: Vec<usize> = picks[..count].iter().map(|pick| pick % program.0.len()).collect();
            expected.iter_mut().for_each(|row| row.push(op.apply(&Vec::from_iter(arguments.iter().map(|id| row[*id].clone())))));
            program.push(Expr::Call(op, arguments));
        }
        let columns = columns.map(|cells| Arc::new(Column::of(&cells.into_iter().collect()))).into();
        let batch = Batch { rows: ROWS, columns, hidden: Vec::from_iter(hidden) };
        for condition in [None, Some(3)] {
            let (mut evaluation, _) = Evaluation::filtered(&program, Input::Batch(&batch), condition)?;
            let vectors = evaluation.vectors(&Vec::from_iter(0..program.0.len()))?;
            let found: Vec<Vec<Value>> = (0..evaluation.rows()).map(|at| vectors.iter().map(|vector| vector.get(at).into_owned()).collect()).collect();
            let visible = batch.visible().map(|row| expected[usize::from(row)].clone());
            prop_assert_eq!(found, Vec::from_iter(visible.filter(|row| condition.is_none_or(|id| row[id].to_bool() == Some(true)))));
        }
    }

    #[test]
    fn like_agrees_with_its_definition(text in prop::collection::vec(select(&['a', 'é']), 0..6), pattern in prop::collection::vec(select(&['a', 'é', '%', '_']), 0..6)) {
        prop_assert_eq!(Pattern::plain(String::from_iter(&pattern).as_bytes()).matches(String::from_iter(&text).as_bytes()), is_like(&text, &pattern));
    }

    #[test]
    fn like_with_an_escape_agrees_with_its_definition(text in "[é%_!]{0,4}", pattern in "([é%_]|![é%_!]){0,4}") {
        let found = Pattern::with_escape(pattern.as_bytes(), b'!').expect("valid").matches(text.as_bytes());
        prop_assert_eq!(found, is_like(&Vec::from_iter(text.chars()), &Vec::from_iter(pattern.chars())));
    }
}
