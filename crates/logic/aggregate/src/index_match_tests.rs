//! An index answers a plan as a scan does, or not at all.

use crate::{Fold, LiveAggregate, Query, QueryText, index_match, value_for_keys};
use isotherm_plan::batch::{Field, Records, Step};
use isotherm_plan::expr::{Checks, Expr, Op, Program};
use isotherm_plan::sink::{Aggregate, Function, Ranking};
use isotherm_plan::value::Value;
use isotherm_plan::{Finish, Partial, Plan, Sink};
use isotherm_schema::KeyPattern;
use isotherm_types::ValueKind;

const CELLS: [&str; 19] = [
    "7",
    "7.0",
    "1.10",
    "007",
    "12e4",
    "-0",
    "1e999",
    "true",
    "True",
    "null",
    "",
    "a",
    " 7",
    "\"7\"",
    "[1, 2]",
    "2026-03-01",
    "2026/3/1",
    "2026-03-01T00:00:00Z",
    "2026-03-01T01:00:00+01:00",
];

/// The least `n` for each `key`, which reads the field `k`.
fn plan(key: Expr, checks: Checks) -> Plan {
    let field = |name: &str| Field::Path(vec![Step::AnyCase(name.into())], Records::All);
    let aggregates = vec![Aggregate { function: Function::Min, argument: 2 }];
    Plan {
        fields: vec![field("k"), field("n")],
        program: Program(vec![
            Expr::Column(0),
            Expr::Column(1),
            Expr::Call(Op::ToNumber, vec![1]),
            key,
        ]),
        condition: None,
        sink: Sink::Groups { keys: vec![3], aggregates },
        checks,
        joins: Vec::new(),
    }
}

/// The same cells in a hash, as JSON where they are that, and with the key in a JSON string.
fn records(k: &str, n: &str) -> [(Vec<u8>, ValueKind); 3] {
    let json = |text: &str| match crate::group_by::is_json(text.as_bytes()) {
        true => text.to_owned(),
        false => format!("{text:?}"),
    };
    let object = |k| (format!(r#"{{"k":{k},"n":{}}}"#, json(n)).into(), ValueKind::String);
    let hash = isotherm_values::hash::encode([("k", k), ("n", n)]);
    [(hash.into(), ValueKind::Hash), object(json(k)), object(format!("{k:?}"))]
}

fn scanned(plan: &Plan, rows: &[(Vec<u8>, ValueKind)]) -> Partial {
    let (mut builder, mut fold) = (plan.builder(), isotherm_plan::Fold::default());
    for (value, kind) in rows {
        builder.push(b"t", value, *kind).expect("a small row");
    }
    fold.add(plan, &builder.take()).expect("few rows");
    fold.finish()
}

fn indexed(plan: &Plan, rows: &[(Vec<u8>, ValueKind)]) -> Option<Partial> {
    index_match::queries(plan).iter().find_map(|query| {
        let (mut live, mut known) = (LiveAggregate::new(query), crate::Partial::new());
        rows.iter().for_each(|(value, kind)| live.add(&query.item_typed(b"t", value, *kind)));
        let is_known = live.merge_into(&mut known, query, None).expect("few groups");
        is_known.then(|| index_match::convert(&known, query, plan))?
    })
}

fn result(partial: Partial, plan: &Plan) -> String {
    let mut finish = Finish {
        program: Program(vec![Expr::Column(0), Expr::Column(1)]),
        condition: None,
        ranking: Ranking { order: vec![(0, Default::default())], outputs: vec![0, 1], limit: 9 },
        checks: Checks::default(),
    };
    format!("{:?}", finish.run(plan, partial, &|_| Ok(())).expect("few groups").0)
}

#[test]
fn index_answers_a_field_with_a_type_as_a_scan_does() {
    let text = |is_empty_text_a_value| Checks {
        texts: vec![0],
        is_empty_text_a_value,
        ..Checks::default()
    };
    let converted = |op| plan(Expr::Call(op, vec![0]), Checks { texts: Vec::new(), ..text(true) });
    let mut wrong = Vec::new();
    for (plan, fitting) in [
        (plan(Expr::Spelling(0), text(true)), "7"),
        (plan(Expr::Spelling(0), text(false)), "a"),
        (converted(Op::OnlyNumber), "7"),
        (converted(Op::And), "true"),
        (converted(Op::OnlyDate), "2026-03-01"),
        (converted(Op::OnlyLocalTime), "2026-03-01T00:00:00"),
        (converted(Op::CastTimestamp), "2026-03-01T00:00:00Z"),
        (plan(Expr::Call(Op::CastTimestamp, vec![0]), text(false)), "2026-03-01"),
    ] {
        for (k, n) in CELLS.into_iter().flat_map(|cell| [(cell, "7"), (fitting, cell)]) {
            for (form, rows) in records(fitting, "9").into_iter().zip(records(k, n)).enumerate() {
                let rows: [_; 2] = rows.into();
                let expected = result(scanned(&plan, &rows), &plan);
                let found = indexed(&plan, &rows).map(|own| result(own, &plan));
                if found.as_ref().map_or((k, n) == (fitting, "7"), |own| *own != expected) {
                    wrong.push(format!(
                        "{:?} of {k}, {n} in form {form}: {found:?}, not {expected}",
                        plan.program.0[3]
                    ));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The least `n` of a declared table by its part `k`, which gets this type.
fn declared_plan(pattern: &KeyPattern, conversion: Option<Op>) -> Plan {
    let part = pattern.parts().next().expect("it has one").1;
    let mut program = Program(vec![
        Expr::Key { column: 0, skipped: 0 },
        Expr::Column(1),
        Expr::Call(Op::OnlyInteger, vec![1]),
        Expr::Constant(Value::text(pattern.shape())),
        Expr::Call(Op::KeyMatches, vec![0, 3]),
        Expr::Call(part, vec![0]),
    ]);
    let key = conversion.map_or(5, |op| program.push(Expr::Call(op, vec![5])));
    let aggregates = vec![Aggregate { function: Function::Min, argument: 2 }];
    Plan {
        fields: vec![Field::Key, Field::Path(vec![Step::Exact("n".into())], Records::All)],
        program,
        condition: Some(4),
        sink: Sink::Groups { keys: vec![key], aggregates },
        checks: Checks::default(),
        joins: Vec::new(),
    }
}

#[test]
fn index_answers_a_declared_table_as_a_scan_does() {
    let pattern: KeyPattern = "t/c{k}/{id}".parse().expect("a pattern");
    let text = |value| QueryText {
        functions: "min".into(),
        value,
        group_by: "split:/:2".into(),
        ..QueryText::default()
    };
    let [index, of_prefix] = [value_for_keys(&pattern.to_string(), "json:n"), "json:n".into()]
        .map(|value| Query::parse(&text(value)).expect("valid"));
    let keys = [
        "t/c7/2",
        "t/c07/2",
        "t/ca%2Fb/2",
        "t/c%25/2",
        "t/c%/2",
        "t/c/2",
        "t/d7/2",
        "t/c7",
        "t/c7/2/3",
    ];
    let numbers =
        ["7", "7.0", "7e1", "0.5", "-9223372036854775808", "9223372036854775808", r#""7""#, "null"];
    let mut answered = 0;
    for conversion in [None, Some(Op::OnlyInteger)] {
        let plan = declared_plan(&pattern, conversion);
        let query = &index_match::queries(&plan)[0];
        assert!(
            query.is_answered_by(&index)
                && !query.is_answered_by(&of_prefix)
                && !of_prefix.is_answered_by(&index)
        );
        for (key, n) in keys.into_iter().flat_map(|key| numbers.map(|n| (key, n))) {
            let (mut live, mut fold, mut builder) =
                (LiveAggregate::new(&index), Fold::new(query), plan.builder());
            for (key, n) in [("t/c7/1", "9"), (key, n)] {
                let (key, value) = (key.as_bytes(), format!(r#"{{"n":{n}}}"#).into_bytes());
                live.add(&index.item(key, &value));
                fold.add(key, &value).expect("a small row");
                builder.push(key, &value, ValueKind::String).expect("a small row");
            }
            let (mut known, mut scan) = (crate::Partial::new(), isotherm_plan::Fold::default());
            if !live.merge_into(&mut known, query, None).expect("few groups") {
                assert!(n.starts_with('"'), "{key} with {n}");
                continue;
            }
            let rows = |partial: &crate::Partial| {
                partial.iter(query).map(|group| 100 * group.rows() + group.skipped()).sum::<u64>()
            };
            assert_eq!(rows(&known), rows(&fold.finish()), "{key}");
            scan.add(&plan, &builder.take()).expect("few rows");
            // Only a scan counts the rows of other shapes.
            let shown = |partial| {
                result(partial, &plan).split_once("report").map(|(rows, rest)| {
                    [rows, rest.split_once("invalid").expect("a field").1].concat()
                })
            };
            if let Some(found) = index_match::convert(&known, query, &plan) {
                assert_eq!(shown(found), shown(scan.finish()), "{key} with {n}");
                answered += 1;
            }
        }
    }
    assert_eq!(answered, 2 * 4 * 8 + (5 + 2) * 4);
}
