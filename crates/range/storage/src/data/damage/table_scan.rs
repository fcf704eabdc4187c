//! Reads the keys of one table file until they end or fail. Only the C API can leave out the other files.
#![allow(unsafe_code)]

use crate::data::database::Database;
use crate::data::suspects::TableNumber;
use librocksdb_sys as ffi;
use rocksdb::{AsColumnFamilyRef, AsRawPtr};
use std::cell::Cell;
use std::ffi::{CStr, c_char, c_uchar, c_void};
use std::ops::RangeInclusive;

/// The database that the files of snapshots name as their origin. They do not know their number.
const INGESTED: &[u8] = b"SST Writer";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Forward,
    Backward,
}

/// How a scan has ended.
pub(super) struct Scanned {
    /// The last key that it has read. The keys of the file up to it are intact; it may itself be from a memtable.
    pub last: Option<Vec<u8>>,
    pub error: Option<String>,
}

struct Filter {
    /// `None`: all ingested files.
    table: Option<TableNumber>,
    has_matched: Cell<bool>,
}

/// Scans the file, whose keys are within `keys`. Blocking.
pub(super) fn scan(
    db: &Database,
    family: &str,
    table: TableNumber,
    keys: &RangeInclusive<Vec<u8>>,
    direction: Direction,
) -> Scanned {
    let by_number = Filter { table: Some(table), has_matched: Cell::new(false) };
    let scanned = scan_filtered(db, family, &by_number, keys, direction);
    if by_number.has_matched.get() || scanned.error.is_some() {
        return scanned;
    }
    scan_filtered(db, family, &Filter { table: None, ..by_number }, keys, direction)
}

fn scan_filtered(
    db: &Database,
    family: &str,
    filter: &Filter,
    keys: &RangeInclusive<Vec<u8>>,
    direction: Direction,
) -> Scanned {
    let (start, last_key) = (keys.start(), keys.end());
    let end = [last_key, &[0][..]].concat();
    let (mut last, mut error) = (None::<Vec<u8>>, std::ptr::null_mut::<c_char>());
    // SAFETY: the database, the bounds and the filter outlive the iterator and its options, which are destroyed here. The filter
    // is called only on this thread. A key is copied before the iterator moves. The error is null, or a string to free.
    unsafe {
        let options = ffi::rocksdb_readoptions_create();
        ffi::rocksdb_readoptions_set_fill_cache(options, 0);
        // A range deletion would let the scan jump over the damage, but not a compaction.
        ffi::rocksdb_readoptions_set_ignore_range_deletions(options, 1);
        ffi::rocksdb_readoptions_set_iterate_lower_bound(
            options,
            start.as_ptr().cast(),
            start.len(),
        );
        ffi::rocksdb_readoptions_set_iterate_upper_bound(options, end.as_ptr().cast(), end.len());
        let state = std::ptr::from_ref(filter).cast_mut().cast();
        ffi::rocksdb_readoptions_set_table_filter(options, state, None, Some(is_wanted));
        let rows = ffi::rocksdb_create_iterator_cf(db.as_raw_ptr(), options, db.cf(family).inner());
        match direction {
            Direction::Forward => ffi::rocksdb_iter_seek_to_first(rows),
            Direction::Backward => ffi::rocksdb_iter_seek_to_last(rows),
        }
        while ffi::rocksdb_iter_valid(rows) != 0 {
            let mut length = 0;
            let key = ffi::rocksdb_iter_key(rows, &raw mut length);
            std::slice::from_raw_parts(key.cast::<u8>(), length)
                .clone_into(last.get_or_insert_default());
            match direction {
                Direction::Forward => ffi::rocksdb_iter_next(rows),
                Direction::Backward => ffi::rocksdb_iter_prev(rows),
            }
        }
        ffi::rocksdb_iter_get_error(rows, &raw mut error);
        ffi::rocksdb_iter_destroy(rows);
        ffi::rocksdb_readoptions_destroy(options);
        let text = (!error.is_null()).then(|| CStr::from_ptr(error).to_string_lossy().into_owned());
        ffi::rocksdb_free(error.cast());
        Scanned { last, error: text }
    }
}

unsafe extern "C" fn is_wanted(
    filter: *mut c_void,
    table: *const ffi::rocksdb_table_properties_t,
) -> c_uchar {
    let mut length = 0;
    // SAFETY: `filter` is the pointer of `scan_filtered`. The properties and their strings outlive the call.
    let (filter, origin, number) = unsafe {
        let origin = ffi::rocksdb_table_properties_db_id(table, &raw mut length);
        (
            &*filter.cast::<Filter>(),
            std::slice::from_raw_parts(origin.cast::<u8>(), length),
            ffi::rocksdb_table_properties_orig_file_number(table),
        )
    };
    let is_wanted = filter.table == (origin != INGESTED).then_some(TableNumber(number));
    filter.has_matched.set(filter.has_matched.get() || is_wanted);
    c_uchar::from(is_wanted)
}
