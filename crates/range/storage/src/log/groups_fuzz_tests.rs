//! Write-ahead files that begin, continue or end with anything.

use super::tests::{batch, encode};
use super::{FIRST, FULL, Found, LAST, Mark, Secret};
use crate::log::keys;
use isotherm_fuzz::fuzz;

const FILE: u32 = 7;

#[test]
fn damaged_write_ahead_file_is_scanned_to_its_end() {
    let group = |number, durable| batch(Mark { secret: Secret([7; 16]), number, durable });
    let samples = [[group(8, 7), group(9, 8)].concat(), group(u64::MAX, u64::MAX)];
    fuzz("log_file", samples, |input| {
        let mut found = Found::default();
        found.add(input, FILE);
        // With valid checksums: a client can write a value that looks like records of the file.
        let half = input.len() / 2;
        let records =
            [(FIRST, &input[..half]), (LAST, &input[half..]), (FULL, input), (FULL, input)];
        let records = records.map(|(kind, payload)| encode(kind, FILE, payload));
        found.add(&[&[0], &records.concat()[..]].concat(), FILE);
        let _ =
            (found.check(Some(Secret([7; 16])), 8), keys::index_of(input), keys::replica_of(input));
    });
}
