//! With one odd row in a generated table, every port gives the result of an independent calculation, or an error that names the row.

use crate::common::operated::Operated;
use crate::common::script::CommandOutput;
use crate::common::sql_answer::shown;
use crate::common::{client, store_misfit};
use crate::postgres::fixture::{FIRST, connect, one_node};
use crate::postgres::wire::Wire;
use crate::redis_spans::field;
use fastrand::Rng;
use isotherm_client::{Client, Write};
use isotherm_testkit::redis::{RedisClient, Reply};
use std::collections::BTreeMap;

const PREFIX: &str = "redis/0/usage/";
const ROWS: usize = 60;

/// What a reader would take a stored value for.
#[derive(Debug, Clone)]
enum Meaning {
    Is(String),
    Null,
    /// No result that depends on this value is right.
    Unusable,
}

/// The JSON of each field, and its meaning.
#[derive(Debug, Clone)]
struct Row(BTreeMap<&'static str, (String, Meaning)>);

impl Row {
    /// Numbers are multiples of a quarter, so their sums are exact as floats.
    fn generate(rng: &mut Rng) -> Self {
        let number = |value: f64| (value.to_string(), Meaning::Is(value.to_string()));
        let text = |value: &str| (format!("{value:?}"), Meaning::Is(value.to_owned()));
        Self(BTreeMap::from([
            ("customer", text(["acme", "globex"][rng.usize(..2)])),
            ("units", number(rng.u8(..100).into())),
            ("price", number(f64::from(rng.u8(1..)) / 4.0)),
            ("day", text(&format!("2026-03-{:02}", rng.u8(1..29)))),
            ("coupon", text(["TEST", "SPRING"][rng.usize(..2)])),
        ]))
    }

    fn json(&self) -> String {
        let members = self.0.iter().map(|(name, (json, _))| format!("{name:?}:{json}"));
        format!("{{{}}}", Vec::from_iter(members).join(","))
    }

    /// `None` if the value is unusable, and `Some(None)` if it is null.
    fn text(&self, name: &str) -> Option<Option<&str>> {
        match &self.0[name].1 {
            Meaning::Is(text) => Some(Some(text)),
            Meaning::Null => Some(None),
            Meaning::Unusable => None,
        }
    }

    fn number(&self, name: &str) -> Option<Option<f64>> {
        Some(self.text(name)?.map(|text| text.parse().unwrap()))
    }
}

/// A field with an odd value.
fn oddities() -> Vec<(&'static str, &'static str, Meaning)> {
    let is = |text: &str| Meaning::Is(text.to_owned());
    let mut all = vec![
        ("units", r#""120""#, is("120")),
        ("units", r#""9""#, is("9")),
        ("units", "112.5", is("112.5")),
        ("units", "1.2e2", is("120")),
        ("units", "null", Meaning::Null),
        ("units", r#""""#, Meaning::Null),
        ("price", r#""100.50""#, is("100.5")),
        ("price", r#"" 0.125""#, is("0.125")),
        ("price", r#""12,50""#, Meaning::Unusable),
        ("day", r#""2026-3-5""#, is("2026-03-05")),
        ("day", "null", Meaning::Null),
        ("coupon", r#""""#, is("")),
        ("coupon", "7", is("7")),
        ("coupon", "null", Meaning::Null),
        // The row is no JSON, but its other fields are plain to see.
        ("ratio", "NaN", Meaning::Unusable),
    ];
    let numbers = [r#""1,200.50""#, r#""N/A""#, r#""12 EUR""#, "true", "[7]", r#"{"n":7}"#];
    all.extend(numbers.map(|json| ("units", json, Meaning::Unusable)));
    let days = [r#""9/20/2026""#, r#""13.03.2026""#, r#""soon""#, "20260320"];
    all.extend(days.map(|json| ("day", json, Meaning::Unusable)));
    all
}

/// The numbers that `pick` takes from the rows. `None` if it needs an unusable value.
fn numbers(rows: &[Row], pick: impl Fn(&Row) -> Option<Option<f64>>) -> Option<Vec<f64>> {
    rows.iter().map(pick).filter(|value| *value != Some(None)).map(Option::flatten).collect()
}

fn sum(rows: &[Row], pick: impl Fn(&Row) -> Option<Option<f64>>) -> Option<String> {
    Some(numbers(rows, pick)?.iter().sum::<f64>().to_string())
}

fn sum_where(rows: &[Row], value: &str, name: &str, is_met: fn(&str) -> bool) -> Option<String> {
    sum(
        rows,
        |row| if row.text(name)?.is_some_and(is_met) { row.number(value) } else { Some(None) },
    )
}

fn units(rows: &[Row]) -> Option<impl Iterator<Item = f64>> {
    Some(numbers(rows, |row| row.number("units"))?.into_iter())
}

/// The words of a result, or `None` if there is no right one.
type Calculation = fn(&[Row]) -> Option<String>;

const SUM: Calculation = |rows| sum(rows, |row| row.number("units"));
const MAX: Calculation = |rows| Some(units(rows)?.fold(0.0, f64::max).to_string());
const LARGE: Calculation = |rows| Some(units(rows)?.filter(|n| *n > 50.0).count().to_string());

const STATEMENTS: [(&str, Calculation); 11] = [
    ("SELECT sum(units) FROM T", SUM),
    ("SELECT max(units) FROM T", MAX),
    ("SELECT count(*) FROM T WHERE units > 50", LARGE),
    ("SELECT units + 0 FROM T WHERE units IS NOT NULL ORDER BY units DESC LIMIT 1", MAX),
    ("SELECT sum(units * price) FROM T", |rows| {
        sum(rows, |row| Some(row.number("units")?.zip(row.number("price")?).map(|(a, b)| a * b)))
    }),
    ("SELECT min(price) FROM T", |rows| {
        Some(
            numbers(rows, |row| row.number("price"))?
                .into_iter()
                .fold(f64::MAX, f64::min)
                .to_string(),
        )
    }),
    ("SELECT customer, sum(price) FROM T GROUP BY customer ORDER BY customer", |rows| {
        let acme = sum_where(rows, "price", "customer", |name| name == "acme")?;
        let globex = sum_where(rows, "price", "customer", |name| name == "globex")?;
        Some(format!("acme {acme} globex {globex}"))
    }),
    ("SELECT sum(price) FROM T WHERE day >= '2026-03-15'", |rows| {
        sum_where(rows, "price", "day", |day| day >= "2026-03-15")
    }),
    ("SELECT max(day) FROM T", |rows| {
        let days: Option<Vec<_>> = rows.iter().map(|row| row.text("day")).collect();
        days?.into_iter().flatten().max().map(str::to_owned)
    }),
    ("SELECT sum(units) FROM T WHERE coupon <> 'TEST'", |rows| {
        sum_where(rows, "units", "coupon", |coupon| coupon != "TEST")
    }),
    ("SELECT count(coupon) FROM T", |rows| {
        Some(rows.iter().filter(|row| row.text("coupon") != Some(None)).count().to_string())
    }),
];

/// The function of an aggregate, and its further flags. The index answers the first.
const AGGREGATES: [(&str, &[&str], Calculation); 4] = [
    ("sum", &["--value", "json:units"], SUM),
    ("sum", &["--value", "json:units", "--no-index"], SUM),
    ("max", &["--value", "json:units"], MAX),
    ("count", &["--where", "json:units > 50"], LARGE),
];

/// A result without the punctuation of its port, and with one spelling of each number.
fn words(result: &str) -> String {
    let all = result.split(|c: char| !c.is_alphanumeric() && !matches!(c, '.' | '-' | '/'));
    let word = |word: &str| word.parse::<f64>().map_or(word.to_owned(), |n| n.to_string());
    Vec::from_iter(all.filter(|word| !word.is_empty()).map(word)).join(" ")
}

type Answer = Result<String, String>;

fn printed(output: CommandOutput, name: &str) -> Answer {
    if output.code == 0 { Ok(output.json()[name].to_string()) } else { Err(output.err) }
}

fn replied(reply: Reply, name: &str) -> Answer {
    if let Reply::Error(why) = reply { Err(why) } else { Ok(field(&reply, name).text()) }
}

struct Ports {
    operator: Operated,
    client: Client,
    redis: RedisClient,
    postgres: Wire,
}

impl Ports {
    /// Each question, with its answer and its calculation. A command takes a process, so it gets only one of the statements.
    async fn ask(&mut self, rng: &mut Rng) -> Vec<(String, Answer, Calculation)> {
        let mut all = Vec::new();
        let for_command = rng.usize(..STATEMENTS.len());
        for (n, (statement, right)) in STATEMENTS.into_iter().enumerate() {
            let on = |table: &str| statement.replace("FROM T", &format!("FROM {table}"));
            let (declared, prefix) = (on("events"), on(&format!("\"{PREFIX}\"")));
            let mut add =
                |port: &str, sql: &str, answer| all.push((format!("{port}: {sql}"), answer, right));
            for sql in [&declared, &prefix] {
                let result = self.client.query(sql.as_str()).await;
                add("gRPC", sql, result.map(|rows| shown(&rows)).map_err(|why| why.to_string()));
                if n == for_command {
                    add(
                        "command",
                        sql,
                        printed(self.operator.script.run(&["sql", sql, "-o", "json"]), "rows"),
                    );
                }
            }
            add("PostgreSQL", &declared, self.postgres.try_rows(&declared).await);
            let reply = self.redis.call(&["ISO.QUERY", &on("usage")]).await.unwrap();
            add("Redis", statement, replied(reply, "rows"));
        }
        for (function, flags, right) in AGGREGATES {
            let line = [&["aggregate", "--prefix", PREFIX, "--fn", function], flags].concat();
            all.push((line.join(" "), printed(self.operator.script.run(&line), function), right));
        }
        let line = "ISO.AGGREGATE usage/ sum VALUE json:units";
        all.push((line.to_owned(), replied(self.redis.run(line).await, "sum"), SUM));
        all
    }

    /// The answers that are wrong, and the errors that do not name the `odd` key. Without one, every error is a fault.
    async fn faults(&mut self, rng: &mut Rng, rows: &[Row], odd: Option<&str>) -> Vec<String> {
        let fault = |(question, answer, calculation): (String, Answer, Calculation)| {
            let right = calculation(rows);
            let is_fine = match &answer {
                Ok(result) => Some(words(result)) == right,
                Err(why) => odd.is_some_and(|key| why.contains(key)),
            };
            (!is_fine).then(|| format!("{question}: {answer:?} for {right:?}"))
        };
        self.ask(rng).await.into_iter().filter_map(fault).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_port_is_right_or_names_the_odd_row() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let rng = &mut Rng::with_seed(seed);
    let operator = Operated::start_empty(one_node()).await;
    let columns = "customer:text units:bigint price:numeric day:date coupon:text";
    let columns = columns.replace(' ', " --column ");
    operator.eventually_ok(&format!("table create events --key {PREFIX}{{id}} --column {columns}"));
    operator.ok(&format!("index create units --prefix {PREFIX} --fn sum --value json:units"));
    // The odd row can be alone in a range, or among clean ones.
    for n in [1, ROWS / 2] {
        operator.eventually_ok(&format!("range split {PREFIX}{n:03}"));
    }
    let mut ports = Ports {
        client: client(&operator.cluster),
        redis: operator.cluster.redis(FIRST).await,
        postgres: connect(&operator.cluster, FIRST).await,
        operator,
    };
    let key = |n: usize| format!("{PREFIX}{n:03}");
    let clean = Vec::from_iter((0..ROWS).map(|_| Row::generate(rng)));
    let writes = clean.iter().enumerate().map(|(n, row)| Write::put(key(n), row.json()));
    ports.client.write_all(writes.collect()).await.unwrap();
    let mut faults = ports.faults(rng, &clean, None).await;

    for (name, json, meaning) in oddities() {
        let (mut rows, n) = (clean.clone(), if rng.u8(..4) == 0 { 0 } else { rng.usize(..ROWS) });
        rows[n].0.insert(name, (json.to_owned(), meaning));
        store_misfit(&ports.client, key(n), rows[n].json()).await;
        let found = ports.faults(rng, &rows, Some(&format!("usage/{n:03}"))).await;
        faults.extend(found.iter().map(|fault| format!("with {name} {json} in row {n}: {fault}")));
        ports.client.put(key(n), clean[n].json()).await.unwrap();
    }
    // Columns, kept totals and the index have seen every odd value, and must have forgotten them.
    faults.extend(ports.faults(rng, &clean, None).await);
    assert!(faults.is_empty(), "seed {seed}:\n{}", faults.join("\n"));
}
