//! The steps of planning grow no faster than the square of a statement's length, however it is nested.

use super::described::postgres_with;
use super::nesting::{GRAMMARS, Grammar, repeated};
use super::steps::planned;
use crate::Context;
use crate::depth::{DEPTH_MAX, TOO_DEEP};
use crate::lower::{USAGE, WINDOW_USAGE};
use crate::steps::STEPS_PER_CHECKPOINT;
use fastrand::Rng;
use isotherm_fuzz::on_node_stack;

/// One valid expression on each line. Braces mark its arguments, and `@` stands for a time.
const EXPRESSIONS: &str = include_str!("expressions.txt");
/// Each pass over a statement can take some steps after its last checkpoint.
const UNSEEN_STEPS: usize = 4 * STEPS_PER_CHECKPOINT;

/// The native dialect, and that of PostgreSQL in UTC and in another zone.
fn contexts() -> [Context; 3] {
    let utc = postgres_with("qty:bigint");
    let mut zoned = utc.clone();
    zoned.postgres.as_mut().expect("its dialect").zone = Some("Europe/Berlin".to_owned());
    [Context::default(), utc, zoned]
}

/// For each argument of each expression, the expression with `#` in its place, and the argument.
fn forms() -> Vec<(String, String)> {
    let mut all = Vec::new();
    for line in EXPRESSIONS.lines() {
        let line = line.replace('@', "TIMESTAMPTZ '2026-03-04 05:06:07Z'");
        let parts = Vec::from_iter(line.split(['{', '}']));
        for at in (1..parts.len()).step_by(2) {
            all.push((
                [&parts[..at], &["#"], &parts[at + 1..]].concat().concat(),
                parts[at].to_owned(),
            ));
        }
    }
    all
}

/// Makes a form take values of any type. An error ends planning, so it would hide that an argument is lowered again.
fn taking_any(form: &str, argument: &str) -> String {
    form.replace('#', &format!("CASE WHEN (#) IS NULL THEN {argument} ELSE {argument} END"))
}

/// Compares the deepest of these `depths` that is within the limits with half of it. Returns what is wrong.
fn excess(depths: &[usize], context: &Context, sql: impl Fn(usize) -> String) -> Option<String> {
    let within_limits = depths.iter().find_map(|depth| match planned(&sql(*depth), context) {
        (_, Err(error)) if error.0 == TOO_DEEP => None,
        (steps, _) => Some((*depth, steps)),
    });
    let shown = format!("{} with {:?}", sql(1), context.postgres);
    let Some((depth, steps)) = within_limits else { return Some(format!("too deep: {shown}")) };
    let (half, length) = (depth / 2, sql(depth).len());
    let fewer = planned(&sql(half), context).0;
    (steps * half * half > (fewer + UNSEEN_STEPS) * depth * depth || steps > length * length)
        .then(|| format!("{fewer} steps at the depth {half}, and {steps} at {depth}: {shown}"))
}

fn assert_none(excesses: &[String]) {
    assert!(excesses.is_empty(), "{}", excesses.join("\n"));
}

/// The limit of depth, for forms that take one level, two levels and so on.
fn depths() -> Vec<usize> {
    (1..=8).map(|levels| (DEPTH_MAX - 1) / levels).collect()
}

fn select(form: &str, leaf: &str, depth: usize) -> String {
    format!("SELECT {} FROM t", repeated(form, leaf, depth))
}

#[test]
fn every_function_with_arguments_has_a_valid_expression() {
    for usage in USAGE.iter().chain(WINDOW_USAGE).filter(|usage| !usage.ends_with("()")) {
        let call = &usage[..=usage.find('(').expect("a call")];
        assert!(EXPRESSIONS.lines().any(|line| line.starts_with(call)), "{usage} is not nested");
    }
    let (contexts, mut refused) = (contexts(), Vec::new());
    for (form, argument) in forms() {
        let sql = select(&taking_any(&form, &argument), "1", 1);
        if contexts.iter().all(|context| planned(&sql, context).1.is_err()) {
            refused.push(format!("{sql}: {:?}", planned(&sql, &contexts[0]).1));
        }
    }
    assert_none(&refused);
}

#[test]
fn steps_grow_at_most_quadratically_in_every_argument() {
    on_node_stack(|| {
        let (mut random, contexts, mut found) = (Rng::with_seed(1), contexts(), Vec::new());
        for (form, argument) in forms() {
            let any = taking_any(&form, &argument);
            for context in [&contexts[0], &contexts[random.usize(1..3)]] {
                found.extend(excess(&depths()[3..], context, |depth| select(&any, "1", depth)));
            }
            let context = &contexts[random.usize(..3)];
            found.extend(excess(&depths(), context, |depth| select(&form, "qty", depth)));
        }
        assert_none(&found);
    });
}

#[test]
fn steps_grow_at_most_quadratically_in_random_pairs_of_expressions() {
    on_node_stack(|| {
        let (mut random, contexts, forms) = (Rng::with_seed(1), contexts(), forms());
        let pair = |_| {
            let [outer, inner] = [(); 2].map(|()| &forms[random.usize(..forms.len())]);
            let form = taking_any(&outer.0, &outer.1).replace('#', &inner.0);
            let (leaf, context) = (["1", "qty"][random.usize(..2)], &contexts[random.usize(..3)]);
            excess(&[12, 8, 4], context, |depth| {
                format!("SELECT 1 FROM t WHERE ({}) IS NULL", repeated(&form, leaf, depth))
            })
        };
        assert_none(&Vec::from_iter((0..100).filter_map(pair)));
    });
}

#[test]
fn steps_grow_at_most_quadratically_in_queries_tables_and_types() {
    // These use a column or a table twice on each level.
    const SHARING: Grammar = Grammar {
        places: &["SELECT 1 FROM (#) q WHERE x"],
        forms: &[
            "SELECT x OR x AS x FROM (#) q",
            "SELECT x AND x AS x FROM (#) q",
            "SELECT (x OR x) AND (x OR qty = 1) AS x, qty FROM (#) q",
            "SELECT CASE WHEN x THEN x ELSE NOT x END AS x FROM (#) q",
            "WITH u AS (#) SELECT a.x FROM u a, u b LIMIT 1",
        ],
        leaf: "SELECT _key = 't/a' AS x, qty FROM t",
    };
    const KEY_PART: Grammar = Grammar { leaf: "SELECT part = 'a' AS x, qty FROM t", ..SHARING };
    on_node_stack(|| {
        let (contexts, mut found) = (contexts(), Vec::new());
        for Grammar { places, forms, leaf } in GRAMMARS.into_iter().chain([SHARING, KEY_PART]) {
            for (form, context) in forms.iter().flat_map(|form| [(form, 0), (form, 1)]) {
                let sql = |depth| places[0].replace('#', &repeated(form, leaf, depth));
                found.extend(excess(&depths(), &contexts[context], sql));
                // At greater depths a column that doubles is refused for its size, before it is walked.
                found.extend(excess(&[12, 6], &contexts[context], sql));
            }
        }
        assert_none(&found);
    });
}
