//! Indexes over the fields of hashes.
#![allow(clippy::unwrap_used)]

use crate::{IndexBuilder, IndexDefinition, RangeIndexes};
use isotherm_aggregate::{Fold, Partial};
use isotherm_types::{Key, KeyRange, RowChange, Timestamp, ValueKind};
use isotherm_values::hash;
use std::sync::Arc;

#[test]
fn index_of_a_field_follows_changes_of_value_and_type() {
    let row = |n: &str, group: &str| hash::encode([("n", n), ("g", group)]);
    let shared = row("2", "b");
    let versions = [
        (row("1.5", "a"), ValueKind::Hash),
        (shared.clone(), ValueKind::Hash),
        (shared.clone(), ValueKind::Hash),
        (shared, ValueKind::String),
        (row("3", "a"), ValueKind::Hash),
    ];
    let (all, key) = (KeyRange::all(), Key::from_static(b"k"));
    for group_by in ["", "field:g"] {
        let definition =
            Arc::new(IndexDefinition::new(all.clone(), "count,sum", "field:n", group_by).unwrap());
        let query = definition.query();
        let mut indexes = RangeIndexes::new(all.clone());
        indexes.set_definitions(std::slice::from_ref(&definition));
        let build = indexes.next_builds(None).pop().unwrap();
        let mut ts = Timestamp(1);
        let mut builder = IndexBuilder::new(build.clone(), ts);
        assert!(builder.add_typed(&key, &versions[0].0, versions[0].1));
        assert!(indexes.finish_build(build.number, Some(builder.finish())));

        for pair in versions.windows(2) {
            let ((old, old_kind), (new, new_kind)) = (pair[0].clone(), pair[1].clone());
            let mut scan = Fold::new(query);
            scan.add_typed(&key, &new, new_kind, None).unwrap();
            ts = ts.next();
            let (old, new) = (Some(old), Some(new));
            indexes.apply(vec![RowChange {
                expires_at: None,
                key: key.clone(),
                ts,
                old,
                new,
                old_kind,
                new_kind,
            }]);

            let mut total = Partial::new();
            for (_, partial) in indexes.read(&all, ts, query).unwrap().unwrap().known {
                total.merge(partial, query).unwrap();
            }
            assert_eq!(total.finish(query), scan.finish().finish(query), "{group_by} {pair:?}");
        }
    }
}
