//! Runs a target with libFuzzer, which prefers inputs that reach new code.
#![allow(unsafe_code)]

use crate::limits;
use std::cell::RefCell;
use std::ffi::{CString, c_char, c_int};
use std::path::PathBuf;
use std::process::exit;

type Check = Box<dyn Fn(&[u8])>;

thread_local! {
    /// libFuzzer passes no context to its callback, and calls it on the thread that started it.
    static CHECK: RefCell<Option<Check>> = const { RefCell::new(None) };
}

unsafe extern "C" {
    fn LLVMFuzzerRunDriver(
        argc: *mut c_int,
        argv: *mut *mut *mut c_char,
        callback: unsafe extern "C" fn(*const u8, usize) -> c_int,
    ) -> c_int;
}

unsafe extern "C" fn one_input(data: *const u8, size: usize) -> c_int {
    // SAFETY: libFuzzer passes `size` readable bytes, and does not change them during the call.
    unsafe { libfuzzer_sys::test_input_wrap(data, size) }
}

/// Called by `libfuzzer_sys`, which turns a panic into a crash that libFuzzer reports with its input.
#[unsafe(no_mangle)]
fn rust_fuzzer_test_input(input: &[u8]) -> i32 {
    CHECK.with_borrow(|check| limits::run(input, check.as_ref().expect("set before the start")));
    0
}

/// Adds `seeds` to the inputs in `ISOTHERM_FUZZ_DIR`, and runs libFuzzer there with the flags of
/// `ISOTHERM_FUZZ_FLAGS`. Ends the process.
pub(crate) fn run(seeds: &[Vec<u8>], check: impl Fn(&[u8])) -> ! {
    let directory =
        PathBuf::from(std::env::var_os("ISOTHERM_FUZZ_DIR").expect("set by the script"));
    for (number, seed) in seeds.iter().enumerate() {
        std::fs::write(directory.join(format!("seed-{number}")), seed).expect("write a seed");
    }
    let flags = std::env::var("ISOTHERM_FUZZ_FLAGS").unwrap_or_default();
    let flags = flags.split_whitespace().map(str::to_owned);
    let words = ["fuzz".to_owned()].into_iter().chain(flags);
    let words = words.chain([directory.to_str().expect("a readable path").to_owned()]);
    let words: Vec<CString> = words.map(|w| CString::new(w).expect("no zero byte")).collect();
    let mut argv: Vec<*mut c_char> = words.iter().map(|word| word.as_ptr().cast_mut()).collect();
    argv.push(std::ptr::null_mut());
    let (mut argc, mut argv) = (words.len() as c_int, argv.as_mut_ptr());

    let check: Box<dyn Fn(&[u8]) + '_> = Box::new(check);
    // SAFETY: this function does not return, so `check` and what it borrows live until the process ends.
    let check: Check = unsafe { std::mem::transmute(check) };
    CHECK.set(Some(check));
    libfuzzer_sys::initialize(std::ptr::null(), std::ptr::null());
    // SAFETY: `argv` has `argc` texts and a null pointer after them, all of which live until the process ends.
    exit(unsafe { LLVMFuzzerRunDriver(&mut argc, &mut argv, one_input) })
}
