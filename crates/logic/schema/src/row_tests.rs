//! Assignments, stored rows and the check of a put.

use crate::{
    Check, Column, ColumnDefault, ColumnType, Declaration, KeyPattern, Predicate, Table, Tables,
};
use isotherm_pgtypes::Zone;
use isotherm_plan::expr::{Comparison, Expr, Op, Program};
use isotherm_plan::value::{Exact, Time, Value};
use isotherm_types::ValueKind;
use isotherm_values::hash;
use proptest::prelude::*;
use std::collections::BTreeMap;

const UUID: &str = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11";

fn column(text: &str) -> Column {
    text.parse().expect(text)
}

fn declaration(key: &str, columns: &[&str]) -> Declaration {
    Declaration::new(key.parse().expect(key), columns.iter().copied().map(column).collect())
}

fn strict(key: &str, columns: &[&str]) -> Table {
    Table::of(Declaration { is_strict: true, ..declaration(key, columns) }).expect(key).named("t")
}

fn number(text: &str) -> Value {
    Value::Number(Exact::parse(text.as_bytes()).expect(text))
}

/// Its `n` is positive and not null, and its `plan` was added with a default.
fn events() -> Table {
    let columns = ["id:integer", "n:smallint", "price:numeric(4,2)", "code:varchar(2)", "u:uuid"];
    let mut events = Declaration { is_strict: true, ..declaration("e/{c}/{id}", &columns) };
    events.columns[2].not_null = true;
    events.columns.push(Column {
        stored_as: Some("plan~2".to_owned()),
        default: Some(ColumnDefault::Constant(Value::text("free"))),
        missing: Some(Value::text("free")),
        ..column("plan:text")
    });
    events.retired.push("plan".to_owned());
    let greater = Expr::Call(Op::Compare(Comparison::Greater), vec![0, 1]);
    let program = Program(vec![Expr::Column(0), Expr::Constant(number("0")), greater]);
    let predicate = Predicate::new("n > 0".to_owned(), vec!["n".to_owned()], program);
    events.checks.push(Check { name: "positive".to_owned(), predicate: predicate.expect("valid") });
    Table::of(events).expect("valid").named("events")
}

/// The meta service stores this text.
const EVENTS: &str = concat!(
    r#"{"version":2,"key":"e/{c}/{id}","columns":[{"column":"c:text","not_null":true},"#,
    r#"{"column":"id:integer","not_null":true},{"column":"n:smallint","not_null":true},"#,
    r#"{"column":"price:numeric(4,2)"},{"column":"code:varchar(2)"},{"column":"u:uuid"},"#,
    r#"{"column":"plan:text","field":"plan~2","default":{"value":"free"},"missing":"free"}],"#,
    r#""checks":[{"name":"positive","predicate":{"text":"n > 0","columns":["n"],"#,
    r#""program":"0301000001000000040604020001"}}],"strict":true,"retired":["plan"]}"#
);

#[test]
fn second_format_keeps_its_text_and_needs_version_13() {
    assert_eq!((events().to_string().as_str(), EVENTS.parse()), (EVENTS, Ok(events())));
    assert!(EVENTS.replace(":2,", ":3,").parse::<Table>().is_err_and(|why| why.contains("newer")));
    let plain = |kind: &str| Table::of(declaration("e/{id}", &[kind])).expect(kind);
    assert!(!plain("n:bigint").needs_version_13());
    assert!(
        [plain("n:integer"), strict("e/{id}", &[]), events()].iter().all(Table::needs_version_13)
    );
}

#[test]
fn damaged_declaration_is_refused_or_checks_rows() {
    isotherm_fuzz::fuzz("declaration", [events().to_string()], |input| {
        let Ok(table) = String::from_utf8_lossy(input).parse::<Table>() else { return };
        assert_eq!(table.to_string().parse().as_ref(), Ok(&table));
        let key = table.key().key(std::iter::repeat("1"));
        if table.check(&key, br#"{"n":1}"#, ValueKind::String).is_ok() {
            table.decode(&key, br#"{"n":1}"#, ValueKind::String).expect("it fits");
        }
    });
}

#[test]
fn assignments_have_the_values_and_codes_of_postgres() {
    let text = |text: &str| Value::text(text);
    for (kind, value, expected) in [
        ("integer", text(" 007 "), "7"),
        ("integer", text("0.5"), "22P02"),
        ("integer", number("-2.5"), "-3"),
        ("integer", number("2147483648"), "22003"),
        ("smallint", text("32768"), "22003"),
        ("bigint", Value::Bool(true), "42804"),
        ("numeric(4,2)", number("1.005"), "1.01"),
        ("numeric(4,2)", text("7"), "7.00"),
        ("numeric(4,2)", number("99.995"), "22003"),
        ("double precision", number("0.10000000000000001"), "0.1"),
        ("varchar(2)", text("éé  "), "éé"),
        ("varchar(2)", text("abc"), "22001"),
        ("varchar(2)", number("100"), "22001"),
        ("text", text("\0"), "22021"),
        ("boolean", text("YES"), "true"),
        ("boolean", number("1"), "42804"),
        ("date", text("soon"), "22007"),
        ("date", text("2026-02-30"), "22008"),
        ("timestamp", text("2026-01-02 03:04+05"), "2026-01-02T03:04:00"),
        ("timestamptz", text("2026-01-02 03:04"), "2026-01-02T02:04:00Z"),
        ("uuid", text(&UUID.to_uppercase()), UUID),
        ("jsonb", text(r#"{"bb":1,"c":1.50}"#), r#"{"c": 1.50, "bb": 1}"#),
        ("json", text("{"), "22P02"),
        ("jsonb", text("5"), "0A000"),
    ] {
        let (own, zone) =
            (column(&format!("a:{kind}")), Zone::named("Europe/Berlin").expect("known"));
        let found = match own.assign(&value, &zone) {
            Ok(value) => {
                String::from_utf8_lossy(&own.kind.spell(&value).expect("a value")).into_owned()
            }
            Err(error) => error.state.0.to_owned(),
        };
        assert_eq!(found, expected, "{kind} {value:?}");
    }
    let of_json =
        |json: &str| column("a:bigint").assign_json(json.as_bytes()).map_err(|own| own.state.0);
    assert_eq!(
        [of_json("5.0"), of_json("0.5"), of_json("null")],
        [Ok(number("5")), Err("22P02"), Ok(Value::Null)]
    );
}

#[test]
fn defaults_use_the_zone_and_the_version_of_random_uuids() {
    let (now, zone) =
        (Time::of_micros(0).expect("a time"), Zone::named("Asia/Tokyo").expect("known"));
    for (kind, default, expected) in [
        ("a:timestamptz", ColumnDefault::Now, "1970-01-01T00:00:00Z"),
        ("a:timestamp", ColumnDefault::Now, "1970-01-01T09:00:00"),
        ("a:text", ColumnDefault::RandomUuid, "ffffffff-ffff-4fff-bfff-ffffffffffff"),
    ] {
        let own = Column { default: Some(default), ..column(kind) };
        let value = own.default_value(now, &zone, || u128::MAX).expect(kind);
        assert_eq!(own.kind.spell(&value).expect(kind), expected);
    }
}

#[test]
fn put_is_refused_with_its_column_and_value() {
    let table = events();
    for (key, value, expected) in [
        ("e/a/1", r#"{"n":"2","price":1.5,"code":"éé","more":[]}"#, ""),
        ("e/a%2Fb%25/-1", r#"{"n":1,"plan":5}"#, ""),
        ("e/%empty/0", r#"{"n":1,"plan~2":null}"#, ""),
        ("e/a/1", r#"{"n":0.5}"#, r#"22P02 n "0.5""#),
        ("e/a/1", r#"{"n":40000}"#, r#"22003 n "40000""#),
        ("e/a/1", r#"{"n":""}"#, "23502 n null"),
        ("e/a/1", r#"{"N":1}"#, "23502 n null"),
        ("e/a/1", r#"{"n":0,"n":1}"#, r#"23514 n n = "0""#),
        ("e/a/1", r#"{"n":1,"price":1.005}"#, r#"22P02 price "1.005""#),
        ("e/a/1", r#"{"n":1,"price":-100}"#, r#"22003 price "-100""#),
        ("e/a/1", r#"{"n":1,"code":"abc"}"#, r#"22001 code "abc""#),
        ("e/a/1", r#"{"n":1,"code":"\u0000"}"#, r#"22021 code "\0""#),
        ("e/a/1", r#"{"n":1,"u":"x"}"#, r#"22P02 u "x""#),
        ("e/a/1", "[1]", r#"22P02  "[1]""#),
        ("e/a/007", r#"{"n":1}"#, r#"22P02 id "007""#),
        ("e/a/%empty", r#"{"n":1}"#, "23502 id null"),
        ("e/100%/1", r#"{"n":1}"#, r#"22P02 c "100%""#),
    ] {
        let found = table.check(key.as_bytes(), value.as_bytes(), ValueKind::String).err();
        let shown = found.map(|own| {
            assert!(own.message.contains("events") && own.message.contains(&own.value), "{own}");
            format!("{} {} {}", own.state.0, own.column.unwrap_or_default(), own.value)
        });
        assert_eq!(shown.unwrap_or_default(), expected, "{key} {value}");
    }
    let older = Table::of(declaration("e/{c}/{id}", &["id:bigint"])).expect("valid");
    assert_eq!(older.check(b"e/100%/007", b"any", ValueKind::String), Ok(()));
    assert!(!older.has_one_spelling(&[Value::text("a"), number("7")]));
}

#[test]
fn update_keeps_other_fields_and_stores_null_over_a_default() {
    let (table, old) = (events(), br#"{"x":[1, 2],"price":"1.5","n":1,"plan":"dropped"}"#);
    let mut row = table.decode(b"e/a/1", old, ValueKind::String).expect("fits");
    assert_eq!(row[6], Value::text("free"));
    (row[2], row[6]) = (number("2"), Value::Null);
    let new = table.encode(&row, Some((&old[..], ValueKind::String))).expect("fits");
    assert_eq!(new.value, r#"{"x":[1, 2],"price":"1.5","n":2,"plan":"dropped","plan~2":null}"#);
    assert_eq!(table.decode(&new.key, &new.value, new.kind).as_ref(), Ok(&row));
    // A hash has no null for text.
    let old = hash::encode([("n", "1"), ("x", "y")]);
    let refused = table.encode(&row, Some((&old[..], ValueKind::Hash))).expect_err("no null");
    row[6] = Value::text("free");
    let new = table.encode(&row, Some((&old[..], ValueKind::Hash))).expect("fits");
    let expected = hash::encode([("n", "2"), ("price", "1.50"), ("x", "y")]);
    assert_eq!((refused.state.0, new.value, new.kind), ("0A000", expected, ValueKind::Hash));
}

#[test]
fn record_of_an_import_is_stored_as_an_insert_would() {
    let stored = |json: &str| {
        let encoded =
            events().encode_record(b"e/a/007", json.as_bytes()).map_err(|own| own.state.0)?;
        Ok(format!("{} {}", encoded.key.escape_ascii(), String::from_utf8_lossy(&encoded.value)))
    };
    let expected = r#"e/a/7 {"x":1,"n":2,"price":1.00,"plan~2":"pro"}"#;
    assert_eq!(stored(r#"{"id":7,"n":"2","price":1,"plan":"pro","x":1}"#), Ok(expected.to_owned()));
    assert_eq!([stored(r#"{"id":8,"n":1}"#), stored("{}")], [Err("22000"), Err("23502")]);
}

#[test]
fn key_finds_all_its_tables() {
    let patterns = [("a", "u/{x}"), ("b", "u/e{x}"), ("c", "u/{x}/used"), ("d", "v/{x}")];
    let setting = |(name, key)| (format!("table.{name}"), strict(key, &[]).to_string());
    let tables = Tables::of_settings(&BTreeMap::from(patterns.map(setting)));
    let names = |key: &str| String::from_iter(tables.of_key(key.as_bytes()).map(Table::name));
    assert_eq!(["u/e1", "u/e", "u/1/used", "u/", ""].map(names), ["ab", "a", "c", "", ""]);
}

proptest! {
    #[test]
    fn any_text_comes_back_from_a_key_and_a_field(
        texts in prop::array::uniform3("(|a|/|%|%25|%2F|%empty|\"|\\\\|\n|é){0,3}"),
        units in any::<i32>(),
        micros in -1_000_000_000_000_i64..1_000_000_000_000,
    ) {
        let table = strict("t/{a}/x{b}/{n}/{at}", &["n:numeric(12,2)", "at:timestamp", "c:text"]);
        let [a, b, c] = texts.map(Value::text);
        let time = Value::Time(Time::of_micros(micros).expect("a time"));
        let row = vec![a, b, Value::Number(Exact::new(units.into(), 2)), time, c];
        let stored = table.encode(&row, None).expect("fits");
        prop_assert!(table.has_key(&stored.key));
        prop_assert_eq!(table.check(&stored.key, &stored.value, stored.kind), Ok(()));
        prop_assert_eq!(table.decode(&stored.key, &stored.value, stored.kind), Ok(row));
    }

    #[test]
    fn patterns_overlap_exactly_if_they_share_a_key(
        patterns in prop::array::uniform2("t/[ab]{0,2}\\{x\\}(/[ab]{0,2}(\\{y\\})?)?"),
    ) {
        let [one, other] = patterns.map(|own| strict(&own, &[]));
        let parts = ["a", "b", "aa", "ab", "bab", "bb", "aaa", "aba", "baa", "bba"];
        let key = |pattern: &KeyPattern, at: usize| pattern.key([parts[at / 10], parts[at % 10]].iter());
        let is_shared = (0..100).any(|at| other.has_key(&key(one.key(), at)));
        prop_assert_eq!(one.key().overlaps(other.key()), is_shared);
    }
}

#[test]
fn types_keep_their_names() {
    for name in ["varchar", "varchar(3)", "numeric(10,0)", "double precision", "jsonb", "smallint"]
    {
        assert_eq!(name.parse::<ColumnType>().map(|own| own.to_string()).as_deref(), Ok(name));
    }
    for name in ["varchar(0)", "numeric(2,3)", "real", "timestamp(3)", "text[]"] {
        assert!(name.parse::<ColumnType>().is_err(), "{name}");
    }
}
