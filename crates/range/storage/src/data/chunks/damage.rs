//! Notices damage in the files of `agg`, and keeps it from stopping the engine.
//!
//! RocksDB takes no writes after a failed compaction, unless a listener resets the error. The compaction has changed nothing, so
//! that is safe. Only the C API has listeners.
#![allow(unsafe_code)]

use crate::data::database::AGG;
use crate::error::tells_of_damage;
use librocksdb_sys as ffi;
use rocksdb::{AsRawPtr, Options};
use std::cell::Cell;
use std::ffi::{CStr, c_char, c_void};
use std::sync::{Arc, OnceLock};

/// `BackgroundErrorReason::kCompaction`.
const COMPACTION: u32 = 1;
/// RocksDB opens most files only when it needs them.
const MISSING_FILE: &str = "No such file or directory: While open a file for random read";

thread_local! {
    /// An error names no column family. But `DBImpl::BackgroundCompaction` reports the end of the compaction just before it, on the
    /// same thread.
    static NEXT_ERROR_IS_HARMLESS: Cell<bool> = const { Cell::new(false) };
}

/// The damage that was found in `agg` since the start.
#[derive(Default)]
pub(in crate::data) struct PatchDamage(OnceLock<String>);

impl PatchDamage {
    /// The error that showed it.
    pub fn first(&self) -> Option<&str> {
        self.0.get().map(String::as_str)
    }

    /// Takes an error of RocksDB that concerns only `agg`, and returns whether it is damage.
    pub fn note(&self, error: &str) -> bool {
        let is_damage = tells_of_damage(error) || error.contains(MISSING_FILE);
        if is_damage {
            self.0.get_or_init(|| error.to_owned());
        }
        is_damage
    }

    /// Watches the compactions of the database that is opened with `options`.
    pub fn listen(self: &Arc<Self>, options: &mut Options) {
        // SAFETY: the listener owns a count of the `Arc` until it calls `release`. The options, which are borrowed exclusively,
        // take over the listener and share it with the database. No callback is null, because RocksDB calls them all.
        unsafe {
            let listener = ffi::rocksdb_eventlistener_create(
                Arc::into_raw(self.clone()).cast_mut().cast(),
                Some(release),
                Some(ignore_job),
                Some(ignore_job),
                Some(ignore_job),
                Some(on_compaction_completed),
                Some(ignore),
                Some(ignore),
                Some(ignore_job),
                Some(on_background_error),
                Some(ignore),
                Some(ignore),
            );
            ffi::rocksdb_options_add_eventlistener(options.as_raw_ptr(), listener);
        }
    }
}

extern "C" fn ignore<T>(_: *mut c_void, _: *const T) {}

extern "C" fn ignore_job<T>(_: *mut c_void, _: *mut ffi::rocksdb_t, _: *const T) {}

unsafe extern "C" fn release(damage: *mut c_void) {
    // SAFETY: it is the pointer of `listen`, and this is the last call with it.
    drop(unsafe { Arc::from_raw(damage.cast::<PatchDamage>()) });
}

unsafe extern "C" fn on_compaction_completed(
    damage: *mut c_void,
    _: *mut ffi::rocksdb_t,
    job: *const ffi::rocksdb_compactionjobinfo_t,
) {
    let (mut length, mut error) = (0, std::ptr::null_mut::<c_char>());
    // SAFETY: `damage` is the pointer of `listen`. The job and its name outlive the call. The error is null, or a string to free.
    unsafe {
        let family = ffi::rocksdb_compactionjobinfo_cf_name(job, &raw mut length);
        ffi::rocksdb_compactionjobinfo_status(job, &raw mut error);
        NEXT_ERROR_IS_HARMLESS.set(
            !error.is_null()
                && std::slice::from_raw_parts(family.cast::<u8>(), length) == AGG.as_bytes()
                && (*damage.cast::<PatchDamage>()).note(&CStr::from_ptr(error).to_string_lossy()),
        );
        ffi::rocksdb_free(error.cast());
    }
}

unsafe extern "C" fn on_background_error(
    _: *mut c_void,
    reason: u32,
    status: *mut ffi::rocksdb_status_ptr_t,
) {
    if NEXT_ERROR_IS_HARMLESS.take() && reason == COMPACTION {
        // SAFETY: the status outlives the call.
        unsafe { ffi::rocksdb_reset_status(status) };
    }
}
