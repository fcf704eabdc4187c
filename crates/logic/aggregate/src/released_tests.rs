//! Partials keep the bytes that release 5 reads and writes.
#![allow(clippy::unwrap_used)]

use crate::Partial;
use crate::tests::{fold, query};

/// Each line has the functions, the kind of value, the grouping, the rows, and what a node of release 5 has sent for them.
const RELEASED: &str = include_str!("released_partials.txt");

/// Release 5 sends the usual decimals of a group apart from its wide ones, and reads them in either place.
const MIXED_ROWS: &str = "a=2.5 b=1e-30";

#[test]
fn partials_of_aggregates_keep_their_bytes() {
    for line in RELEASED.lines() {
        let [functions, value, group_by, rows, hex] = line.split('|').collect::<Vec<_>>()[..]
        else {
            panic!("{line}");
        };
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let sent = Vec::from_iter((0..hex.len()).step_by(2).map(byte));
        let query = query(functions, value, "", group_by);
        let own = fold(&query, rows.split(' ').map(|row| row.split_once('=').unwrap()));
        if rows != MIXED_ROWS {
            assert_eq!(own.encode(&query).unwrap(), sent, "{functions} of {rows}");
        }
        let decoded = Partial::decode(&sent, &query).unwrap();
        assert_eq!(decoded.finish(&query), own.finish(&query), "{functions} of {rows}");
    }
}
