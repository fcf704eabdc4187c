//! The names of the files of segments, and which segments a list of them has.
//!
//! A merged segment is filed under the last timestamp before its end. No other segment has that number, so its manifest
//! replaces no file. And it sorts after its originals, so a prune of any release keeps it as long as it would keep one of them.

use super::Place;
use crate::Result;
use std::collections::{BTreeMap, BTreeSet};

const NUMBER_DIGITS: usize = 20;
/// In the name of a merged object, it precedes the number of the first original. So a listing needs to read no manifest.
const FROM: &str = "-from-";

/// The name of the manifest that is filed under `number`.
pub(super) fn name_of(number: u64) -> String {
    format!("{number:020}.json")
}

/// The number that a file is filed under.
pub(super) fn number_of(name: &str) -> Option<u64> {
    name.get(..NUMBER_DIGITS)?.parse().ok()
}

/// The number that a file is filed under, if the file is a manifest.
pub(super) fn manifest_number(name: &str) -> Option<u64> {
    number_of(name).filter(|number| name_of(*number) == name)
}

/// The name of an object of a merged segment. `writer` is another random number for every attempt.
pub(super) fn merged_object_name(filed: u64, follows: u64, writer: u32, index: usize) -> String {
    format!("{filed:020}{FROM}{follows:020}-{writer:08x}-{index:05}.rows")
}

/// The number of the first original, if the file is a merged object.
pub(super) fn merged_from(name: &str) -> Option<u64> {
    number_of(name.get(NUMBER_DIGITS..)?.strip_prefix(FROM)?)
}

/// The ascending numbers of the segments among the sorted `files`, and under which number each merged one is filed.
/// Segments that a merged one contains are left out.
pub(super) fn segments_in(
    folder: &Place,
    files: &[String],
) -> Result<(Vec<u64>, BTreeMap<u64, u64>)> {
    let mut attempts = BTreeMap::<u64, BTreeSet<u64>>::new();
    for (filed, follows) in files.iter().filter_map(|name| number_of(name).zip(merged_from(name))) {
        attempts.entry(filed).or_default().insert(follows);
    }
    let (mut numbers, mut merged) = (Vec::<u64>::new(), BTreeMap::new());
    for filed in files.iter().rev().map(String::as_str).filter_map(manifest_number) {
        let number = match attempts.get(&filed) {
            None => filed,
            Some(starts) if starts.len() == 1 => starts.first().copied().unwrap_or(filed),
            // An attempt with other originals has left objects.
            Some(_) => match folder.segment(&name_of(filed)) {
                Err(error) if error.is_damage() => filed,
                read => read?.map_or(filed, |segment| segment.follows),
            },
        };
        if numbers.last().is_none_or(|later| number < *later) {
            numbers.push(number);
            if number != filed {
                merged.insert(number, filed);
            }
        }
    }
    numbers.reverse();
    Ok((numbers, merged))
}
