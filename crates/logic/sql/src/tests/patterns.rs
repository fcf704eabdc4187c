//! `starts_with` and `LIKE … ESCAPE`, for names that contain wildcards.

use super::table::Table;
use isotherm_types::ValueKind;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::collections::BTreeSet;

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn spans_agree_with_the_match_of_each_row(
        keys in prop::collection::vec("t_/[é%_!]{0,3}", 30),
        pattern in "t!?_/([é%_]|![%_!]){0,3}",
    ) {
        let table = Table(BTreeSet::from_iter(keys).into_iter().map(|key| (key, pattern.clone().into(), ValueKind::String)).collect());
        let found = |condition: String| {
            let rows = table.ask(&format!("SELECT _key FROM t_ WHERE {condition}")).expect("valid");
            rows.replace("empty_table 0", "")
        };
        for form in ["_key LIKE _value ESCAPE '!'", "starts_with(_key, _value)"] {
            let (expected, constant) = (found(form.to_owned()), form.replace("_value", &format!("'{pattern}'")));
            prop_assert_eq!(&found(format!("NOT NOT {constant}")), &expected);
            prop_assert_eq!(found(constant), expected);
        }
    }
}
