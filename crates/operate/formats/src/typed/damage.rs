//! Turns the errors and panics of libraries into messages.

use crate::message::problem;
use std::cell::Cell;
use std::fmt::Display;
use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

thread_local! {
    static IS_GUARDED: Cell<bool> = const { Cell::new(false) };
}

pub fn damaged(why: impl Display) -> io::Error {
    // The cause can quote the file.
    let why: String = why.to_string().chars().take(200).flat_map(char::escape_debug).collect();
    problem(format!("the file is truncated or damaged: copy or write it again ({why})"))
}

/// Says where a temporary file that could not be written was to be.
pub fn of_temporary(error: io::Error) -> io::Error {
    io::Error::other(format!("cannot write a temporary file: {error}; TMPDIR names its folder"))
}

/// Runs a decoder that may panic at a wrong length. After an error the decoder must not be used again.
pub fn guarded<T>(decode: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let report = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IS_GUARDED.get() {
                report(info);
            }
        }));
    });
    let outer = IS_GUARDED.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(decode));
    IS_GUARDED.set(outer);
    result.unwrap_or_else(|_| Err(damaged("its data cannot be decoded")))
}
