//! The memory of an index. Not a unit test, because those have smaller blocks of leaves.
#![allow(clippy::unwrap_used, clippy::print_stdout)]

use isotherm_index::{IndexBuilder, IndexDefinition, RangeIndexes};
use isotherm_types::{KeyRange, Timestamp};
use std::sync::Arc;

#[test]
fn index_allocates_a_fraction_of_a_byte_for_each_row() {
    const ROWS: u32 = 500_000;
    for (functions, bytes_max) in
        [("count,sum,avg,stddev", 0.2), ("count,sum,avg,stddev,min,max", 0.5)]
    {
        let definition =
            Arc::new(IndexDefinition::new(KeyRange::all(), functions, "text", "").unwrap());
        let mut indexes = RangeIndexes::new(KeyRange::all());
        indexes.set_definitions(std::slice::from_ref(&definition));
        let allocated = allocation_counter::measure(|| {
            let build = indexes.next_builds(None).pop().unwrap();
            let mut builder = IndexBuilder::new(build.clone(), Timestamp(1));
            assert!((0..ROWS).all(|n| builder.add(format!("orders/{n:017}").as_bytes(), b"1.5")));
            indexes.finish_build(build.number, Some(builder.finish()));
            indexes.read(&KeyRange::all(), Timestamp(1), definition.query()).unwrap().unwrap();
        });
        let per_row = |bytes| bytes as f64 / f64::from(ROWS);
        let (allocated, reported) =
            (per_row(allocated.bytes_current as usize), per_row(indexes.status()[0].bytes));
        println!("{functions}: {allocated} bytes allocated, {reported} reported");
        assert!(allocated <= reported && reported < bytes_max);
    }
}
