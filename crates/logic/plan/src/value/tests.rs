//! Numbers against large integers, and the encoding against the order of values.

use super::tuple::{self, Direction};
use super::{Exact, Rounding, TextKind, Time, Value, digits};
use num_bigint::BigInt;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

fn units() -> impl Strategy<Value = i128> {
    prop_oneof![
        -20..20_i128,
        (any::<i128>(), 0..127).prop_map(|(units, shift)| units >> shift),
        Just(i128::MIN),
        (0..38_u32).prop_map(|n| 10_i128.pow(n) - 1)
    ]
}

fn value() -> impl Strategy<Value = Value> {
    prop_oneof![
        any::<bool>().prop_map(Value::Bool),
        (units(), -50..50_i64)
            .prop_map(|(units, exponent)| Value::Number(Exact::of_big(units.into(), exponent))),
        (-200..200_i128, 0..3_u32)
            .prop_map(|(units, scale)| Value::Number(Exact::new(units, scale))),
        (-3..3_i64).prop_map(|days| Value::Time(Time::of_days(days).expect("near 1970"))),
        prop::collection::vec(prop::sample::select(&[0, 1, b'a', 255]), 0..4).prop_map(Value::text),
    ]
}

#[test]
fn uuid_with_the_start_of_a_month_is_no_date() {
    assert_eq!(TextKind::of(b"9b2e0c1a-dece-4011-8077-0123456789ab"), TextKind::Word);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 5000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn arithmetic_equals_that_of_large_integers(a in units(), b in units(), s in 0..25_u32, t in 0..25_u32) {
        let (x, y) = (Exact::new(a, s), Exact::new(b, t));
        let (a, b) = (BigInt::from(10).pow(25 - s) * a, BigInt::from(10).pow(25 - t) * b);
        prop_assert_eq!(x.plus(&y).to_string(), digits::format(&(&a + &b), -25));
        prop_assert_eq!(x.times(&y).to_string(), digits::format(&(&a * &b), -50));
        prop_assert_eq!(x.cmp(&y), a.cmp(&b));
        prop_assert_eq!(Exact::parse(x.to_string().as_bytes()), Some(x.clone()));
        if y.sign().is_gt() {
            let (units, exponent) = digits::quotient(&a, &b, 0);
            prop_assert_eq!(x.divided_by(&y), Some(Exact::of_big(units, exponent)));
            prop_assert_eq!(x.remainder(&y), Some(Exact::of_big(a % b, -25)));
        }
        let floor = x.rounded(0, Rounding::Floor);
        prop_assert!(floor <= x && x < floor.plus(&Exact::new(1, 0)));
    }

    #[test]
    fn encoded_tuples_keep_their_order_and_values(a in [value(), value()], b in [value(), value()]) {
        let key = |values: &[Value], descending| {
            let mut key = Vec::new();
            values.iter().for_each(|value| tuple::push_key(value, Direction { descending, nulls_first: false }, &mut key));
            key
        };
        prop_assert_eq!(key(&a, false).cmp(&key(&b, false)), a.cmp(&b));
        prop_assert_eq!(key(&a, true).cmp(&key(&b, true)), b.cmp(&a));
        prop_assert!(key(&a, true) < key(&[Value::Null], true));
        prop_assert!(tuple::parts(&key(&a, false)).eq(a.chunks(1).map(|one| key(one, false))));
        prop_assert_eq!(tuple::decode(&key(&a, false), 2)?, a);
    }
}

#[test]
fn times_are_read_by_iso_8601_and_shown_in_utc() {
    let shown = |text: &str| Time::parse(text.as_bytes()).map(|time| time.to_string());
    for (text, expected) in [
        ("0001-01-01", "0001-01-01"),
        ("9999-12-31 23:59:59.9999999", "9999-12-31T23:59:59.999999Z"),
        ("2024-03-01T00:30+01:00", "2024-02-29T23:30:00Z"),
        ("1969-12-31 10:00:10.50 -0230", "1969-12-31T12:30:10.5Z"),
    ] {
        assert_eq!(shown(text).as_deref(), Some(expected));
    }
    for text in [
        "2023-02-29",
        "0000-12-31",
        "2024-1-1",
        "2024-01-01T24:00",
        "2024-01-01 ",
        "2024-01-01T10:00CET",
        "9999-12-31T23:00-02",
    ] {
        assert_eq!(shown(text), None, "{text}");
    }
}

#[test]
fn to_f64_returns_the_nearest_double() {
    let mut units = 1_i128;
    for step in 0..2_000_i128 {
        units = units.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(step) >> (step % 19);
        for units in [units, !units, units >> 70, units >> 74, i128::MIN, step] {
            let number = Exact::new(units, (step % 20) as u32);
            assert_eq!(Ok(number.to_f64()), number.to_string().parse::<f64>(), "{number}");
        }
    }
}

#[test]
fn short_text_gives_the_units_and_scale_of_a_long_one() {
    for text in [
        "0",
        "-0",
        "+7",
        "007",
        "-12.50",
        "5.",
        "100",
        "100.0",
        "0.000",
        "99999999999999999.",
        "0.00012345678901234567",
        "18446744073709551615",
        "18446744073709551616",
    ] {
        let [short, long] = [text.to_owned(), format!("{text}e0")]
            .map(|text| Exact::parse(text.as_bytes()).and_then(|number| number.small()));
        assert!(short.is_some() && short == long, "{text}: {short:?}, {long:?}");
    }
}

proptest! {
    #[test]
    fn distant_and_close_numbers_are_ordered_like_large_integers(
        (a, b, near) in (units(), units(), -2..3_i128),
        (own, others) in (0..340_u32, 0..340_u32),
    ) {
        let at_340 = |units: i128, scale: u32| BigInt::from(10).pow(340 - scale) * units;
        for units in [at_340(b, others), at_340(a, own) + near, at_340(a, own) * near] {
            let expected = at_340(a, own).cmp(&units);
            prop_assert_eq!(Exact::new(a, own).cmp(&Exact::of_big(units, -340)), expected);
        }
    }
}
