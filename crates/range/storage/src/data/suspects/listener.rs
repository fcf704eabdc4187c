//! Keeps a compaction that fails on a damaged file from stopping the engine.
//!
//! RocksDB takes no writes after a failed compaction, unless a listener resets the error. The compaction has changed nothing, so
//! that is safe. Only the C API has listeners.
#![allow(unsafe_code)]

use super::{FAMILIES, Suspects};
use crate::data::chunks::PatchDamage;
use crate::data::database::AGG;
use librocksdb_sys as ffi;
use rocksdb::{AsRawPtr, Options};
use std::cell::Cell;
use std::ffi::{CStr, c_char, c_void};
use std::sync::Arc;

/// `BackgroundErrorReason::kCompaction`.
const COMPACTION: u32 = 1;

thread_local! {
    /// An error names no column family. But `DBImpl::BackgroundCompaction` reports the end of the compaction just before it, on the
    /// same thread.
    static NEXT_ERROR_IS_HARMLESS: Cell<bool> = const { Cell::new(false) };
}

struct Listener {
    patches: Arc<PatchDamage>,
    suspects: Arc<Suspects>,
}

impl Listener {
    /// Takes the error of a compaction, and returns whether it is damage that will be removed.
    fn note(&self, family: &[u8], error: &str) -> bool {
        match FAMILIES.into_iter().find(|name| name.as_bytes() == family) {
            Some(family) => self.suspects.note(error, Some(family)),
            None => family == AGG.as_bytes() && self.patches.note(error),
        }
    }
}

/// Watches the compactions of the database that is opened with `options`.
pub(in crate::data) fn listen(
    options: &mut Options,
    patches: Arc<PatchDamage>,
    suspects: Arc<Suspects>,
) {
    // SAFETY: RocksDB's listener owns the box until it calls `release`. The options, which are borrowed exclusively, take over
    // the listener and share it with the database. No callback is null, because RocksDB calls them all.
    unsafe {
        let listener = ffi::rocksdb_eventlistener_create(
            Box::into_raw(Box::new(Listener { patches, suspects })).cast(),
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

extern "C" fn ignore<T>(_: *mut c_void, _: *const T) {}

extern "C" fn ignore_job<T>(_: *mut c_void, _: *mut ffi::rocksdb_t, _: *const T) {}

unsafe extern "C" fn release(listener: *mut c_void) {
    // SAFETY: it is the pointer of `listen`, and this is the last call with it.
    drop(unsafe { Box::from_raw(listener.cast::<Listener>()) });
}

unsafe extern "C" fn on_compaction_completed(
    listener: *mut c_void,
    _: *mut ffi::rocksdb_t,
    job: *const ffi::rocksdb_compactionjobinfo_t,
) {
    let (mut length, mut error) = (0, std::ptr::null_mut::<c_char>());
    // SAFETY: `listener` is the pointer of `listen`. The job and its name outlive the call. The error is null, or a string to free.
    unsafe {
        let family = ffi::rocksdb_compactionjobinfo_cf_name(job, &raw mut length);
        ffi::rocksdb_compactionjobinfo_status(job, &raw mut error);
        let family = std::slice::from_raw_parts(family.cast::<u8>(), length);
        NEXT_ERROR_IS_HARMLESS.set(
            !error.is_null()
                && (*listener.cast::<Listener>())
                    .note(family, &CStr::from_ptr(error).to_string_lossy()),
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
