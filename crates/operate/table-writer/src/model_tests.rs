//! Runs lowered commits on a store in memory, beside a model that knows only rows and quotas.

#![allow(clippy::unwrap_used)]

use crate::change::{Commit, OldRow, Refusal, RowChange};
use crate::lowering::{Lowering, Snapshot};
use fastrand::Rng;
use isotherm_client::Action;
use isotherm_plan::expr::{Expr, Program};
use isotherm_plan::value::{Exact, Value};
use isotherm_schema::{Counter, Declaration, Limit, Measure, Predicate, Table, Tables};
use isotherm_types::{Key, Timestamp};
use isotherm_values::ops::Row;
use std::collections::BTreeMap;

const CUSTOMERS: [&str; 2] = ["acme", "a/%b"];
const FEATURES: [Option<&str>; 4] = [None, Some(""), Some("%null"), Some("search")];
const COUNT_MAX: i64 = 5;
const CENTS_MIN: i64 = -300;

#[derive(Debug, Clone, Copy, PartialEq)]
struct Event {
    feature: Option<&'static str>,
    cents: Option<i64>,
    is_billed: Option<bool>,
}

type Group = (&'static str, Option<&'static str>);

#[derive(Debug, Clone, Default)]
struct Model {
    events: BTreeMap<(&'static str, i64), Event>,
    /// In whole units, unlike the sums.
    quotas: BTreeMap<&'static str, Option<i64>>,
}

impl Model {
    fn groups(&self) -> BTreeMap<Group, (i64, Option<i64>)> {
        let mut groups = BTreeMap::<Group, (i64, Option<i64>)>::new();
        for ((customer, _), event) in
            self.events.iter().filter(|(_, own)| own.is_billed == Some(true))
        {
            let (count, sum) = groups.entry((customer, event.feature)).or_default();
            *count += 1;
            *sum = sum.iter().copied().chain(event.cents).reduce(|a, b| a + b);
        }
        groups
    }

    /// Whether the bounds allow this model to become `next`.
    fn allows(&self, next: &Self) -> bool {
        let (old, new) = (self.groups(), next.groups());
        old.keys().chain(new.keys()).all(|group| {
            let [(old_count, old_sum), (count, sum)] = [&old, &new].map(|all| {
                all.get(group).map_or((0, 0), |(count, sum)| (*count, sum.unwrap_or(0)))
            });
            let quota = next.quotas.get(group.0);
            let lacks_quota =
                quota.is_none() && (sum > old_sum || (sum == old_sum && count > old_count));
            let is_above =
                sum > old_sum && quota.copied().flatten().is_some_and(|max| sum > 100 * max);
            let is_below = sum < old_sum && sum < CENTS_MIN;
            let has_too_many = count > old_count && count > COUNT_MAX;
            !lacks_quota && (count == 0 || !(is_above || is_below || has_too_many))
        })
    }
}

fn tables() -> Tables {
    let declare = |key: &str, columns: &[&str]| {
        Declaration::new(
            key.parse().unwrap(),
            columns.iter().map(|own| own.parse().unwrap()).collect(),
        )
    };
    let quotas = declare("quotas/{customer}", &["units:bigint"]);
    let mut events = declare(
        "events/{customer}/{id}",
        &["id:bigint", "feature:text", "price:numeric(9,2)", "billed:boolean"],
    );
    let constant = |number: i64| Some(Limit::Constant(number.to_string()));
    let max = Some(Limit::Column { table: "quotas".into(), column: "units".into() });
    let measures = [
        Measure { sum: None, min: None, max: constant(COUNT_MAX) },
        Measure { sum: Some("price".into()), min: constant(CENTS_MIN / 100), max },
    ];
    let filter =
        Predicate::new("billed".into(), vec!["billed".into()], Program(vec![Expr::Column(0)]));
    let group_by = vec!["customer".into(), "feature".into()];
    let mut counter = Counter::new("used".into(), group_by, &measures, filter.ok()).unwrap();
    counter.finish_build(Timestamp(1));
    events.counters.push(counter);
    let setting = |(name, declaration)| {
        (format!("table.{name}"), Table::of(declaration).unwrap().to_string())
    };
    let tables =
        Tables::of_settings(&BTreeMap::from([("quotas", quotas), ("events", events)].map(setting)));
    tables.check_counters().unwrap();
    tables
}

fn number(units: Option<i64>, scale: u32) -> Value {
    let text = units.map(|units| isotherm_values::decimal_text(units.into(), scale as u8));
    text.map_or(Value::Null, |text| Value::Number(Exact::parse(text.as_bytes()).unwrap()))
}

type Store = BTreeMap<Key, Row>;

/// Changes a random row of `model`, and returns that change of `store`.
fn random_change(rng: &mut Rng, tables: &Tables, store: &Store, model: &mut Model) -> RowChange {
    let (customer, deletes) = (CUSTOMERS[rng.usize(..CUSTOMERS.len())], rng.u8(..4) == 0);
    let (name, row) = if rng.u8(..6) == 0 {
        let units = (rng.u8(..4) > 0).then(|| rng.i64(-1..8));
        model.quotas.insert(customer, units);
        model.quotas.retain(|own, _| !deletes || *own != customer);
        ("quotas", vec![Value::text(customer), number(units, 0)])
    } else {
        let (id, feature) =
            (rng.i64(0..24), FEATURES[rng.usize(..FEATURES.len() + 4).min(FEATURES.len() - 1)]);
        let cents = (rng.u8(..4) > 0).then(|| rng.i64(-250..300));
        let is_billed = [Some(true), Some(true), Some(true), Some(false), None][rng.usize(..5)];
        model.events.insert((customer, id), Event { feature, cents, is_billed });
        model.events.retain(|own, _| !deletes || *own != (customer, id));
        let (feature, is_billed) =
            (feature.map_or(Value::Null, Value::text), is_billed.map_or(Value::Null, Value::Bool));
        (
            "events",
            vec![Value::text(customer), number(Some(id), 0), feature, number(cents, 2), is_billed],
        )
    };
    let new = tables.get(name).unwrap().encode(&row, None).unwrap();
    let old = |row: &Row| OldRow {
        value: row.value.clone(),
        kind: row.kind,
        written_at: row.ts,
        expires_at: None,
    };
    let (old, value) = (store.get(&new.key).map(old), (!deletes).then_some((new.value, new.kind)));
    RowChange { table: name.into(), key: new.key, old, new: value }
}

/// The store after a transaction, unless one of its guards fails.
fn transact(store: &Store, actions: &[Action], at: Timestamp) -> Option<Store> {
    let mut store = store.clone();
    for op in actions.iter().map(Action::op) {
        let mut row = store.remove(op.key());
        op.guard_failure(row.as_ref()).is_none().then_some(())?;
        op.apply_to_copy(&mut row, at);
        store.extend(row.map(|row| (op.key().clone(), Row { ts: row.ts.min(at), ..row })));
    }
    Some(store)
}

fn snapshot(store: &Store) -> Snapshot {
    Snapshot {
        written_at: store.iter().map(|(key, row)| (key.clone(), row.ts)).collect(),
        groups: store.iter().map(|(key, row)| (key.clone(), row.value.clone())).collect(),
    }
}

/// The counter as the model has it, and as statements read it.
fn both_counters(tables: &Tables, store: &Store, model: &Model) -> [Vec<Vec<Value>>; 2] {
    let expected = model.groups().into_iter().map(|((customer, feature), (count, sum))| {
        vec![
            Value::text(customer),
            feature.map_or(Value::Null, Value::text),
            number(Some(count), 0),
            number(sum, 2),
        ]
    });
    let counter = tables.readable("used").unwrap();
    let groups = store.iter().filter(|(key, _)| counter.has_key(key));
    let read = groups.map(|(key, row)| counter.decode_lossy(key, &row.value, row.kind));
    [Vec::from_iter(expected), Vec::from_iter(read)].map(|mut rows| {
        rows.sort();
        rows
    })
}

#[test]
fn commits_keep_counters_equal_to_their_rows_and_pass_exactly_what_the_bounds_allow() {
    let (tables, mut refused, mut committed) = (tables(), 0, 0);
    for seed in 0..30 {
        let (mut rng, mut store, mut model) =
            (Rng::with_seed(seed), Store::new(), Model::default());
        let mut cached = Snapshot::default();
        for at in (1..150).map(Timestamp) {
            let (mut next, mut changes) = (model.clone(), BTreeMap::new());
            for _ in 0..rng.usize(1..4) {
                let change = random_change(&mut rng, &tables, &store, &mut next);
                changes.insert(change.key.clone(), change);
            }
            let commit = Commit { changes: changes.into_values().collect(), ..Commit::default() };
            let (lowering, is_allowed) =
                (Lowering::of_commit(&tables, &commit).unwrap(), model.allows(&next));
            let context = format!("seed {seed} at {at}: {commit:?} on {model:?}");
            let run = |known: &Snapshot| transact(&store, &lowering.actions(known).ok()?, at);
            let (after, after_cached) = (run(&snapshot(&store)), run(&cached));
            assert_eq!(after.is_some(), is_allowed, "{context}");
            assert!(
                after_cached.is_none() || after_cached == after,
                "an old quota has decided: {context}"
            );
            match (lowering.try_on(&mut snapshot(&store)), after) {
                (Ok(()), Some(after)) => (store, model, committed) = (after, next, committed + 1),
                (Err(Refusal::OverLimit(_)), None) => refused += 1,
                (tried, _) => panic!("{tried:?} disagrees with the transaction: {context}"),
            }
            let [expected, read] = both_counters(&tables, &store, &model);
            assert_eq!(read, expected, "{context}");
            assert_eq!(
                store.len(),
                model.events.len() + read.len() + 2 * model.quotas.len(),
                "{context}"
            );
            if rng.u8(..8) == 0 {
                cached = snapshot(&store);
            }
        }
    }
    assert!(refused > 300 && committed > 2000, "{refused} refused, {committed} committed");
}

#[test]
fn refusal_names_a_duplicate_before_a_limit_and_says_what_remains() {
    let (tables, mut store) = (tables(), Store::new());
    let mut insert = |table: &str, key: &'static str, value: &'static str| {
        let new = Some((value.into(), isotherm_types::ValueKind::String));
        let changes = vec![RowChange { table: table.into(), key: key.into(), old: None, new }];
        let commit = Commit { changes, ..Commit::default() };
        let lowering = Lowering::of_commit(&tables, &commit).unwrap();
        if let Err(refusal) = lowering.try_on(&mut snapshot(&store)) {
            return refusal.error(&tables, &commit).message;
        }
        store =
            transact(&store, &lowering.actions(&snapshot(&store)).unwrap(), Timestamp(1)).unwrap();
        "stored".to_owned()
    };
    let event = r#"{"feature":"search","price":0.7,"billed":true}"#;
    assert!(insert("events", "events/acme/1", event).contains("quotas has no row"));
    assert_eq!(insert("quotas", "quotas/acme", r#"{"units":1}"#), "stored");
    assert_eq!(insert("events", "events/acme/1", event), "stored");
    assert!(insert("events", "events/acme/1", event).starts_with("duplicate key"));
    assert_eq!(
        insert("events", "events/acme/2", event),
        "counter \"used\" refuses the write for (customer, feature)=(acme, search): 0.30 of 1.00 remain for price, and it needs 0.70"
    );
    let keys = Vec::from_iter(store.keys().map(|key| String::from_utf8_lossy(key).into_owned()));
    assert_eq!(
        keys,
        ["events/acme/1", "events/acme/~//used.1", "events/acme/~//used/search", "quotas/acme"]
    );
}
