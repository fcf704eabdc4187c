//! Statements of users, and plans and partials of other processes.

use crate::tests::table::{Table, fold};
use crate::{Allowance, Context, Cursor, Samples, Statement};
use isotherm_fuzz::fuzz;
use isotherm_plan::{Partial, Plan};
use isotherm_types::KeyRange;

/// Together they use every operation, function and sink.
const STATEMENTS: [&str; 6] = [
    "SELECT date_trunc('month', day) m, avg(price * qty), min(day), max(zip), stddev(qty) FROM t GROUP BY 1 HAVING count(*) > 0 ORDER BY m DESC",
    "SELECT count(DISTINCT region), median(-qty), approx_count_distinct(_value), approx_quantile(qty, 0.5) FILTER (WHERE qty <> 1) FROM t",
    "SELECT *, upper(substr(region, 2, 3)) || length(zip), split_part(_key, '/', 2) FROM t WHERE region ILIKE 'n_r%' OR t.to.tags[0] IN ('a', 1e50) LIMIT 3",
    "SELECT qty::int, zip::text, qty::bool, day::date, day::timestamp, to_timestamp(qty), abs(qty % 2 / 3) FROM t ORDER BY \"price\" NULLS FIRST OFFSET 1",
    "SELECT DISTINCT extract(epoch FROM day + INTERVAL '1 day'), coalesce(ceil(qty + 1), 0) FROM t WHERE zip IS NULL AND day BETWEEN now() AND '3'",
    "SELECT starts_with(day, qty), starts_with(region, 'n_'), zip LIKE '%!_%' ESCAPE '!' FROM t WHERE starts_with(_key, 't/0')",
];

/// The same for what the first format lacks.
const NEWER: [&str; 2] = [
    "SELECT strptime(day, '%Y-%m-%d'), array_length(t.to.tags), zip FROM t WHERE qty IN (0, 1, 2, 4) OR region IN ('a', 'b', 'c', 'd') ORDER BY day",
    "SELECT zip, max(price), count(DISTINCT qty * 0) FROM t WHERE lower(zip) < '9' GROUP BY 1 SETTINGS empty_text = 'value'",
];

/// Each statement, and whether it is planned for older nodes if it can be.
fn cases() -> impl Iterator<Item = (&'static str, bool)> {
    STATEMENTS
        .map(|sql| (sql, true))
        .into_iter()
        .chain(STATEMENTS.into_iter().chain(NEWER).map(|sql| (sql, false)))
}

fn prepare((sql, is_older): (&str, bool)) -> (Cursor, Plan) {
    let mut cursor = Statement::parse(sql, Context::default())
        .and_then(|statement| Table::default().plan(&statement))
        .expect(sql);
    if is_older {
        cursor.fall_back();
    }
    let plan = cursor.next_read().expect("a query").0.clone();
    (cursor, plan)
}

fn partial_of(plan: &Plan) -> isotherm_plan::Result<Partial> {
    fold(plan, &Table::orders().rows(Some(&KeyRange::all())), 4)
}

fn encoded(case: (&str, bool)) -> [Vec<u8>; 2] {
    let (_, plan) = prepare(case);
    [plan.encode(), partial_of(&plan).and_then(|partial| partial.encode())]
        .map(|bytes| bytes.expect("encodes"))
}

#[test]
fn any_statement_is_refused_or_has_one_result() {
    let table = Table::orders();
    fuzz("statement", STATEMENTS.into_iter().chain(NEWER), |input| {
        if let Err(error) = table.ask(&String::from_utf8_lossy(input)) {
            assert!(!error.0.starts_with("a plan or"), "{error}");
        }
    });
}

#[test]
fn damaged_plan_is_refused_or_gives_a_valid_partial() {
    fuzz("plan", cases().map(|case| encoded(case)[0].clone()), |input| {
        if let Ok(plan) = Plan::decode(input)
            && let Ok(partial) = partial_of(&plan)
        {
            Partial::decode(&partial.encode().expect("encodes"), &plan).expect("just encoded");
        }
    });
}

#[test]
fn damaged_partial_of_a_plan_causes_no_panic() {
    let plans = Vec::from_iter(cases().map(|case| (case, prepare(case).1)));
    fuzz("plan_partial", cases().map(|case| encoded(case)[1].clone()), |input| {
        for (case, plan) in &plans {
            let Ok(mut partial) = Partial::decode(input, plan) else { continue };
            let (mut cursor, _) = prepare(*case);
            if partial.merge(partial_of(plan).expect("intact"), plan).is_ok()
                && cursor.accept(&KeyRange::all(), partial, Allowance::default()).is_ok()
            {
                assert!(
                    cursor
                        .take_rows()
                        .unwrap_or_default()
                        .iter()
                        .all(|row| row.len() == cursor.columns().len())
                );
                assert!(
                    cursor.warnings(&Samples::default()).len()
                        <= isotherm_types::limits::SQL_WARNINGS_MAX
                );
            }
        }
    });
}

/// Nodes of two releases exchange both during an upgrade.
#[test]
fn plans_and_partials_keep_their_bytes() {
    let line = |case @ (sql, is_older)| {
        let [plan, partial] = encoded(case).map(hex::encode);
        (is_older == plan.starts_with("01"))
            .then(|| format!("{}{sql} = {plan} {partial}", if is_older { "" } else { "2: " }))
    };
    isotherm_compat::Snapshot::open("sent-plans").check(&cases().filter_map(line).collect());
}
