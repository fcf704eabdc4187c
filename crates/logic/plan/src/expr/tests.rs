//! The evaluation of batches against the scalar functions.

use super::ambiguities::ambiguity;
use super::{
    Comparison, Dictionary, Evaluation, Expr, Extreme, Input, NO_ROW, Op, Partners, Pattern,
    Program, Set, Texts, TimeOp,
};
use crate::batch::{Batch, Cell, Cells, Column, UuidColumn};
use crate::value::{Conversion, Interval, Rounding, TimeUnit, Value};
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
/// Cells that become one kind of column together.
const FAMILIES: &[&[&str]] = &[
    CELLS,
    &["0", "1", "2", "3", "7", "100", "3600", "-7", "0.5", "2.25", "1709251199", "null"],
    &[r#""8.5""#, r#""8.50""#, r#""100.5""#, r#""-3""#, r#""7""#, r#""1""#, "7", r#""""#],
    &["0.30000000000000004", "1.5e-7", "-123.45678901234568", r#""2.5E-08""#, "7", "0.5", "null"],
    &[
        r#""2024-02-29T23:59:59.999Z""#,
        r#""2024-03-01T01:00:00+01:00""#,
        r#""2024-03-01 00:00:00""#,
        r#""1969-12-31T23:59:59.123456789Z""#,
        r#""1969-12-31T23:59:59.1234561Z""#,
        r#""9999-12-31T23:30Z""#,
        "null",
    ],
    &[r#""2024-02-29""#, r#""2024-03-01""#, r#""0001-01-01""#, "null"],
    &[
        r#""00000000-0000-0000-0000-000000000000""#,
        r#""9b2e0c1a-52f4-4c1e-8a77-0123456789ab""#,
        "null",
    ],
    &[
        r#""a""#,
        r#""b""#,
        r#""N/A""#,
        r#""007""#,
        r#""7""#,
        r#""t""#,
        r#""true""#,
        r#""12e4""#,
        r#""1/2/2024""#,
        r#""""#,
    ],
];

fn ops() -> Vec<Op> {
    use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    use TimeUnit::{Day, Epoch, Hour, Minute, Month, Second, Week};
    let mut ops = vec![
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
        Op::Remainder,
        Op::Within,
    ];
    ops.extend([
        Op::ToNumber,
        Op::CastNumber,
        Op::CastText,
        Op::CastDate,
        Op::CastTimestamp,
        Op::FromEpoch,
        Op::Ordinal,
        Op::Extract(Epoch),
    ]);
    ops.extend([Op::Nanoseconds, Op::CastUuid, Op::OnlyNumber, Op::OnlyDate, Op::Root]);
    ops.push(Op::OnlyLocalTime);
    ops.extend([Op::OnlyInteger, Op::OnlyJson, Op::KeyPart { segment: 0, skipped: 1 }]);
    for texts in [Texts::Checked, Texts::Typed] {
        ops.extend([false, true].map(|is_least| Op::Extreme(Extreme { is_least, texts })));
    }
    ops.extend(ROUNDINGS.map(Op::Round));
    ops.extend(ops.clone());
    for unit in [Month, Week, Day, Hour, Minute, Second] {
        ops.extend([
            Op::Extract(unit),
            Op::Truncate(unit),
            Op::Shift(Interval::default().plus(1, unit).expect("a length")),
        ]);
    }
    for comparison in [Equal, NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual] {
        ops.extend([Op::Compare, Op::CompareChecked, Op::CompareTyped].map(|op| op(comparison)));
    }
    ops.extend(time_ops().into_iter().map(|(op, _)| Op::Time(op)));
    ops
}

/// Around the changes of the clocks in Berlin, as instants and as local times.
const CHANGES: &[&str] = &[
    r#""2026-03-29T00:59:59.999Z""#,
    r#""2026-03-29T01:00:00Z""#,
    r#""2026-03-29T02:30:00Z""#,
    r#""2026-03-29T03:00:00Z""#,
    r#""2026-10-25T01:00:00Z""#,
    r#""2026-10-25T02:00:00Z""#,
    "null",
];

/// Each with cells for its second argument.
fn time_ops() -> Vec<(TimeOp, &'static [&'static str])> {
    const ZONES: &[&str] = &[
        r#""Europe/Berlin""#,
        r#""europe/dublin""#,
        r#""America/St_Johns""#,
        r#""Asia/Kathmandu""#,
        r#""Mars""#,
        "null",
    ];
    let mut ops = vec![
        (TimeOp::EpochOfDifference, CHANGES),
        (TimeOp::EpochOfDifference, CELLS),
        (TimeOp::Format, &[r#""%x""#, r#""%-I""#, r#""%M""#, r#""%c""#, r#""%g""#]),
    ];
    for conversion in [Conversion::ToLocal, Conversion::ToInstant].repeat(4) {
        ops.push((TimeOp::Zoned(conversion), ZONES));
    }
    for (count, unit) in
        [(5, TimeUnit::Month), (1, TimeUnit::Week), (7, TimeUnit::Minute), (-1, TimeUnit::Hour)]
    {
        let length = Interval::default().plus(count, unit).expect("a length");
        ops.extend([
            (TimeOp::Bucket(length), CHANGES),
            (TimeOp::Bucket(length), FAMILIES[5]),
            (TimeOp::ShiftBy(length), FAMILIES[1]),
        ]);
    }
    ops
}

const ROUNDINGS: [Rounding; 3] = [Rounding::Nearest, Rounding::Floor, Rounding::Ceiling];

fn cell(family: &'static [&'static str]) -> impl Strategy<Value = Cell<'static>> {
    select(family).prop_map(|text| Cell::Json(text.as_bytes()))
}

fn column(family: &'static [&'static str]) -> impl Strategy<Value = Vec<Cell<'static>>> {
    prop::collection::vec(cell(family), 1..4)
        .prop_flat_map(|few| prop::collection::vec(select(few), ROWS))
}

/// Two columns and a constant, which are often of one family.
fn input() -> impl Strategy<Value = ([Vec<Cell<'static>>; 2], Value)> {
    (select(FAMILIES), select(FAMILIES), any::<[bool; 3]>()).prop_flat_map(
        |(own, other, [a, b, converts])| {
            let constant = cell(if b { own } else { other })
                .prop_map(move |cell| if converts { cell.value().ordinal() } else { cell.value() });
            ([column(own), column(if a { own } else { other })], constant)
        },
    )
}

/// With so few rows, only a repeated cell would make a dictionary. The first column has the form that many different ones get.
fn batch_of(columns: &[Vec<Cell<'_>>], hidden: Vec<u16>) -> Batch {
    let column = |(at, cells): (usize, &Vec<Cell<'_>>)| {
        let cells: Cells = cells.iter().copied().collect();
        Arc::new(match Column::of(&cells) {
            Column::Dictionary { .. } if at == 0 => {
                UuidColumn::of(&cells).map_or(Column::Cells(cells), Column::Uuids)
            }
            column => column,
        })
    };
    Batch { rows: ROWS, columns: columns.iter().enumerate().map(column).collect(), hidden }
}

fn last_values(program: &Program, column: &[Cell<'_>]) -> Vec<Value> {
    let batch = batch_of(&[column.to_vec()], Vec::new());
    let vector = Evaluation::new(program, Input::Batch(&batch), 0..ROWS)
        .vector(program.0.len() - 1)
        .expect("little work");
    (0..ROWS).map(|row| vector.get(row).into_owned()).collect()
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
    #![proptest_config(ProptestConfig { cases: 5000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn typed_loops_agree_with_the_scalar_functions(
        (columns, constant) in input(),
        first in select(&[0, 0, 3]),
        calls in prop::collection::vec((select(ops()), any::<[usize; 3]>()), 1..10),
        hidden in prop::collection::btree_set(0..ROWS as u16, 0..2),
    ) {
        let mut program = Program(vec![Expr::Column(0), Expr::Column(1), Expr::Constant(constant.clone())]);
        let mut expected: Vec<Vec<Value>> = (0..ROWS).map(|row| vec![columns[0][row].value(), columns[1][row].value(), constant.clone()]).collect();
        for (op, picks) in calls {
            let count = (1..=3).rfind(|count| op.takes(*count)).expect("at most three arguments");
            let arguments: Vec<usize> = picks[..count].iter().map(|pick| pick % program.0.len()).collect();
            expected.iter_mut().for_each(|row| row.push(op.apply(&Vec::from_iter(arguments.iter().map(|id| row[*id].clone())))));
            program.push(Expr::Call(op, arguments));
        }
        let batch = batch_of(&columns, Vec::from_iter(hidden));
        for condition in [None, Some(3)] {
            let mut evaluation = Evaluation::new(&program, Input::Batch(&batch), first..ROWS);
            evaluation.filter(condition)?;
            let vectors = evaluation.vectors(&Vec::from_iter(0..program.0.len()))?;
            let found: Vec<Vec<Value>> = (0..evaluation.rows()).map(|at| vectors.iter().map(|vector| vector.get(at).into_owned()).collect()).collect();
            for (id, expr) in program.0.iter().enumerate() {
                for (at, row) in found.iter().enumerate() {
                    let Expr::Call(op, arguments) = expr else { continue };
                    let has_ambiguity = ambiguity(*op, &Vec::from_iter(arguments.iter().map(|id| row[*id].clone()))).is_some();
                    prop_assert!(!has_ambiguity || evaluation.ambiguities.get(&id).is_some_and(|all| all[at].is_some()), "a loop hides an ambiguity: {:?} of {:?}", expr, row);
                }
            }
            let visible = batch.visible().filter(|row| usize::from(*row) >= first).map(|row| expected[usize::from(row)].clone());
            prop_assert_eq!(found, Vec::from_iter(visible.filter(|row| condition.is_none_or(|id| row[id].to_bool() == Some(true)))));
        }
    }

    #[test]
    fn typed_loops_of_times_agree_with_the_scalar_functions(
        times in select(vec![CHANGES, CHANGES, FAMILIES[4], FAMILIES[5]]).prop_flat_map(column),
        (op, others) in select(time_ops()).prop_flat_map(|(op, family)| (Just(Op::Time(op)), column(family))),
        [before, after] in prop::array::uniform2(select(vec![Op::Coalesce, Op::Coalesce, Op::CastDate, Op::Truncate(TimeUnit::Month), Op::Extract(TimeUnit::Epoch)])),
        is_constant: bool,
    ) {
        let second = if is_constant { Expr::Constant(others[0].value()) } else { Expr::Column(1) };
        let program = Program(vec![Expr::Column(0), second, Expr::Call(before, vec![0]), Expr::Call(op, vec![2, 1]), Expr::Call(after, vec![3])]);
        let batch = batch_of(&[times.clone(), others.clone()], Vec::new());
        let found = Evaluation::new(&program, Input::Batch(&batch), 0..ROWS).vectors(&[3, 4])?;
        for (row, time) in times.iter().enumerate() {
            let expected = op.apply(&[before.apply(&[time.value()]), others[if is_constant { 0 } else { row }].value()]);
            prop_assert_eq!(&*found[0].get(row), &expected);
            prop_assert_eq!(&*found[1].get(row), &after.apply(&[expected]));
        }
    }

    #[test]
    fn joined_and_computed_columns_agree_with_the_scalar_functions(
        (columns, _) in input(),
        converts in any::<[bool; 2]>(),
        partners in prop::collection::vec(prop_oneof![9 => 0..ROWS as u32, 1 => Just(NO_ROW)], 1..6),
        op in select(Vec::from_iter(ops().into_iter().filter(|op| op.takes(2)))),
        sides in [0..2_usize, 0..2],
    ) {
        let [own, table] = [0, 1].map(|at| Vec::from_iter(columns[at].iter().map(|cell| if converts[at] { cell.value().ordinal() } else { cell.value() })));
        let (rows, columns) = (Vec::from_iter(own.chunks(1).take(partners.len()).map(<[Value]>::to_vec)), [Dictionary::of(table.iter())]);
        let program = Program(vec![Expr::Column(0), Expr::Joined { join: 0, column: 0 }, Expr::Call(op, sides.into())]);
        let mut evaluation = Evaluation::new(&program, Input::Rows(&rows), rows.len() / 4..rows.len());
        evaluation.partners.push(Partners { columns: &columns, rows: partners.clone() }.into());
        let found = evaluation.vector(2)?;
        for (at, row) in (rows.len() / 4..rows.len()).enumerate() {
            let leaves = [&own[row], table.get(partners[row] as usize).unwrap_or(&Value::Null)];
            prop_assert_eq!(&*found.get(at), &op.apply(&sides.map(|side| leaves[side].clone())));
        }
    }

    #[test]
    fn joined_column_with_many_texts_gives_those_of_the_partners(start in select(&["word ", "00000000-0000-0000-0000-"]), rows in prop::collection::vec(0..42_u32, 2..6)) {
        let table = Vec::from_iter((0..40).map(|n| Value::text(format!("{start}{n:012}"))));
        let found = Dictionary::of(table.iter()).gather(&Vec::from_iter(rows.iter().map(|row| if *row < 40 { *row } else { NO_ROW })));
        for (at, row) in rows.into_iter().enumerate() {
            prop_assert_eq!(&*found.get(at), table.get(row as usize).unwrap_or(&Value::Null));
        }
    }

    #[test]
    fn rounded_quotient_is_that_of_two_steps(cells in select(&FAMILIES[..3]).prop_flat_map(column), divisor in cell(FAMILIES[1]), places in 0..3_u64, rounding in select(&ROUNDINGS)) {
        let leaves = [Expr::Column(0), Expr::Constant(divisor.value()), Expr::Constant(places.into())];
        let program = Program([&leaves[..], &[Expr::Call(Op::Divide, vec![0, 1]), Expr::Call(Op::Round(rounding), vec![3, 2])]].concat());
        let expected = cells.iter().map(|cell| Op::Round(rounding).apply(&[Op::Divide.apply(&[cell.value(), divisor.value()]), places.into()]));
        prop_assert_eq!(last_values(&program, &cells), Vec::from_iter(expected));
    }

    #[test]
    fn set_finds_what_comparisons_find(cells in select(FAMILIES).prop_flat_map(column), constants in prop::collection::vec((select(FAMILIES.concat()), any::<bool>()), 20..40)) {
        let constants = constants.iter().map(|(text, converts)| (Cell::Json(text.as_bytes()).value(), converts));
        let constants = Vec::from_iter(constants.map(|(value, converts)| if *converts { value.ordinal() } else { value }));
        let op = Op::CompareTyped(Comparison::Equal);
        for set in Set::divide(&Vec::from_iter(&constants)).0 {
            let any = |cell: &Cell<'_>| Op::Or.apply(&Vec::from_iter(set.values().iter().map(|value| op.apply(&[cell.value(), value.clone()]))));
            prop_assert_eq!(last_values(&Program(vec![Expr::Column(0), Expr::In(op, 0, set.clone())]), &cells), Vec::from_iter(cells.iter().map(any)));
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
