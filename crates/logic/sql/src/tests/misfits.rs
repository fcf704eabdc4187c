//! A value that does not fit the type of its column is an error, or counts as what PostgreSQL loads of its text.

use super::described::postgres_with;
use super::table::{Answer, DIVIDED, Division, Table, WHOLE, shown};
use isotherm_types::ValueKind;

/// For each type: values that fit, and those of [`LATER`] that PostgreSQL loads, with what it makes of them.
type Kind = ([&'static str; 2], &'static [(&'static str, &'static str)]);
const KINDS: [Kind; 5] = [
    (["7", "1"], &[("007", "7"), ("+7", "7"), ("7e0", "7"), ("5", "5"), ("1", "1")]),
    (["true", "false"], &[("true", "true"), ("yes", "true"), ("1", "true")]),
    (
        ["2026-03-01", "2026-03-02"],
        &[(MORNING, "2026-03-01"), (EVENING, "2026-03-01"), ("2026/3/1", "2026-03-01")],
    ),
    (
        [MIDNIGHT, MORNING],
        &[(MORNING, MORNING), (EVENING, "2026-03-02T00:00:00Z"), ("2026/3/1", MIDNIGHT)],
    ),
    (["a", "7"], &[]),
];
/// The types of the [`KINDS`].
const TYPES: [&str; 5] = ["numeric", "boolean", "date", "timestamptz", "text"];
const MIDNIGHT: &str = "2026-03-01T00:00:00Z";
const MORNING: &str = "2026-03-01T10:00:00Z";
const EVENING: &str = "2026-03-01T19:00:00-05:00";
const LATER: [&str; 12] =
    ["007", "+7", "7e0", "5", "1", "true", "yes", "N/A", "[1]", MORNING, EVENING, "2026/3/1"];

/// These tell values apart or show them. `?` is a value that fits.
const IDENTITIES: [&str; 17] = [
    "SELECT probe FROM t",
    "SELECT * FROM t",
    "SELECT _key FROM t WHERE probe = ?",
    "SELECT _key FROM t WHERE ? < probe",
    "SELECT _key FROM t WHERE probe NOT IN (?, ?)",
    "SELECT _key FROM t WHERE probe IS DISTINCT FROM ?",
    "SELECT coalesce(probe, ?) FROM t",
    "SELECT nullif(probe, ?) FROM t",
    "SELECT greatest(probe, ?) FROM t",
    "SELECT count(*) FROM t GROUP BY probe ORDER BY 1",
    "SELECT _key FROM t ORDER BY probe, _key LIMIT 2",
    "SELECT count(DISTINCT probe) FROM t",
    "SELECT DISTINCT probe FROM t ORDER BY 1",
    "SELECT count(*) FROM t a JOIN t b ON a.probe = b.probe",
    "SELECT count(*) FROM t WHERE probe IN (SELECT probe FROM t WHERE _key = 't/0')",
    "SELECT count(*) OVER (PARTITION BY probe) FROM t ORDER BY _key",
    "SELECT rank() OVER (ORDER BY probe) FROM t ORDER BY _key",
];
/// Each with the positions of the [`KINDS`] that it takes.
const CALCULATIONS: [(&str, &[usize]); 9] = [
    ("SELECT min(probe), max(probe) FROM t", &[0, 2, 3, 4]),
    ("SELECT count(probe) FROM t", &[0, 1, 2, 3, 4]),
    ("SELECT sum(probe), sum(probe * 2) FROM t", &[0]),
    ("SELECT probe::numeric FROM t", &[0]),
    ("SELECT probe::int FROM t", &[0, 1]),
    ("SELECT probe::date FROM t", &[2, 3]),
    ("SELECT probe::timestamptz FROM t", &[2, 3]),
    ("SELECT extract(epoch FROM probe) FROM t", &[2, 3]),
    ("SELECT date_trunc('hour', probe) FROM t", &[2, 3]),
];

#[derive(Debug, Clone, Copy)]
enum Form {
    Json,
    JsonString,
    Hash,
}

fn record(text: &str, form: Form) -> (Vec<u8>, ValueKind) {
    let quote = match (form, text) {
        (Form::Hash, _) => {
            return (isotherm_values::hash::encode([("probe", text)]).into(), ValueKind::Hash);
        }
        (Form::Json, "1" | "5" | "7" | "true" | "false" | "[1]") => "",
        _ => "\"",
    };
    (format!(r#"{{"probe":{quote}{text}{quote}}}"#).into(), ValueKind::String)
}

fn table(fitting: [&str; 2], later: &str, form: Form, after: usize) -> Table {
    let mut table = Table::of(fitting.repeat(2).iter().map(|own| record(own, Form::Json).0));
    let (value, kind) = record(later, form);
    table.put(&format!("t/{after}-later"), value, kind);
    table
}

fn answer(
    kind: usize,
    table: &Table,
    sql: &str,
    division: Division,
) -> Result<Vec<String>, String> {
    let context = postgres_with(&format!("probe:{}", TYPES[kind]));
    let answer = table.answer(sql, context, division).and_then(Answer::checked);
    Ok(answer.map_err(|error| error.0)?.rows.iter().flatten().map(shown).collect())
}

#[test]
fn later_value_is_an_error_or_counts_as_postgresql_loads_it() {
    let (mut random, mut wrong) = (fastrand::Rng::with_seed(1), Vec::new());
    for (at, (fitting, loads)) in KINDS.into_iter().enumerate() {
        let calculations = CALCULATIONS.iter().filter(|own| own.1.contains(&at)).map(|own| own.0);
        for (usage, later) in IDENTITIES
            .into_iter()
            .chain(calculations)
            .flat_map(|usage| LATER.map(|own| (usage, own)))
        {
            let sql = usage.replace('?', &format!("'{}'", fitting[0]));
            let form = [Form::Json, Form::JsonString, Form::Hash][random.usize(..3)];
            let (after, division) =
                (random.usize(..4), [WHOLE, DIVIDED[0], DIVIDED[1]][random.usize(..3)]);
            let loaded = loads
                .iter()
                .find(|own| own.0 == later)
                .map(|own| own.1)
                .or(loads.is_empty().then_some(later));
            let found = answer(at, &table(fitting, later, form, after), &sql, division);
            let is_right = match &found {
                Err(error) => {
                    loaded != Some(later) && error.contains("probe") && error.contains("::text")
                }
                Ok(_) => loaded.is_some_and(|own| {
                    found == answer(at, &table(fitting, own, Form::JsonString, after), &sql, WHOLE)
                }),
            };
            wrong.extend(
                (!is_right)
                    .then(|| format!("{sql}: {later} as {form:?} among {fitting:?}: {found:?}")),
            );
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn casts_that_an_error_names_work_also_in_a_join() {
    for (kind, later, cast, expected) in [
        (0, "007", "t.probe::text", "007"),
        (0, "007", "t.probe::text::numeric", "7"),
        (0, "true", "TRY_CAST(t.probe AS numeric)", "NULL"),
        (1, "5", "TRY_CAST(t.probe AS boolean)", "NULL"),
        (2, MORNING, "TRY_CAST(t.probe AS date)", "NULL"),
        (2, EVENING, "t.probe::text::date", "2026-03-01"),
        (2, MORNING, "extract(hour FROM t.probe::text::timestamptz)", "10"),
        (3, "5", "TRY_CAST(t.probe AS timestamptz)", "NULL"),
    ] {
        for tables in ["t", "t, t other", "t other, t"] {
            let sql = format!("SELECT {cast} FROM {tables} WHERE t._key > 't/4' LIMIT 1");
            let found = answer(kind, &table(KINDS[kind].0, later, Form::Json, 4), &sql, WHOLE);
            assert_eq!(found, Ok(vec![expected.to_owned()]), "{sql}");
        }
    }
}
