//! Replaces functions of the C library, so that time, randomness and the number of cores come from the simulation.
//!
//! All code of the process uses them: the standard library (`Instant`, `SystemTime`, the order of hash maps),
//! tokio, openraft and `rand`. They behave as usual on other threads, such as those of RocksDB.
#![allow(unsafe_code)]

use isotherm_types::Fault;
use std::cell::Cell;
use std::time::Duration;

/// Seconds since 1970 at the start of every simulation.
const START_SECONDS: u64 = 1_790_000_000;
/// The monotonic clock at the start: not zero, because code subtracts durations from it.
const BOOT_SECONDS: u64 = 100_000;
const SECOND_NS: u64 = 1_000_000_000;

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
    /// Nanoseconds since the start. They stand still while a process has its turn.
    static NOW_NS: Cell<u64> = const { Cell::new(0) };
    /// Difference of the wall clock of the process that is running, in nanoseconds.
    static WALL_OFFSET_NS: Cell<i64> = const { Cell::new(0) };
    /// Nanoseconds for which all clocks of that process have stood still.
    static LAG_NS: Cell<u64> = const { Cell::new(0) };
    /// Nanoseconds by which each reading advances the clock.
    static STEP_NS: Cell<u64> = const { Cell::new(0) };
    static RANDOM: Cell<u64> = const { Cell::new(0) };
}

/// Sets a fault switch for all hosts, unless the environment does. Call it before the process has a second thread.
pub fn set_default_switch(fault: Fault, value: u64) {
    if std::env::var_os(fault.variable()).is_none() {
        // SAFETY: no other thread can read the environment.
        unsafe { std::env::set_var(fault.variable(), value.to_string()) };
    }
}

/// Makes time and randomness of this thread depend on `seed` only. Call it first on a new thread: the standard
/// library reads some randomness once per thread.
pub fn simulate(seed: u64) {
    RANDOM.set(seed);
    IS_SIMULATED.set(true);
}

/// Simulated time since the start.
pub fn now() -> Duration {
    Duration::from_nanos(NOW_NS.get())
}

/// Advances the clock between two turns.
pub fn advance(by: Duration) {
    NOW_NS.set(NOW_NS.get() + by.as_nanos() as u64);
}

/// Runs `turn` of a process whose clocks are all behind by `lag`, and whose wall clock also differs by `wall_offset_ns`.
pub fn with_clocks<T>(lag: Duration, wall_offset_ns: i64, turn: impl FnOnce() -> T) -> T {
    LAG_NS.set(lag.as_nanos() as u64);
    WALL_OFFSET_NS.set(wall_offset_ns);
    let output = turn();
    LAG_NS.set(0);
    WALL_OFFSET_NS.set(0);
    output
}

/// Runs `wait`, which waits for the clock, on a clock that advances by a millisecond whenever it is read.
pub fn with_fast_clock<T>(wait: impl FnOnce() -> T) -> T {
    IS_SIMULATED.set(true);
    STEP_NS.set(1_000_000);
    let output = wait();
    IS_SIMULATED.set(false);
    STEP_NS.set(0);
    NOW_NS.set(0);
    output
}

/// The next 64 random bits (SplitMix64).
fn random() -> u64 {
    let state = RANDOM.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
    RANDOM.set(state);
    let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Replaces getrandom(2).
///
/// # Safety
/// `buffer` must be valid for writes of `length` bytes, as for the function of the C library.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(
    buffer: *mut libc::c_void,
    length: libc::size_t,
    flags: libc::c_uint,
) -> libc::ssize_t {
    if !IS_SIMULATED.get() {
        // SAFETY: the arguments are those of the caller.
        return unsafe {
            libc::syscall(libc::SYS_getrandom, buffer, length, flags) as libc::ssize_t
        };
    }
    // SAFETY: the caller guarantees `length` writable bytes.
    let buffer = unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), length) };
    for chunk in buffer.chunks_mut(8) {
        chunk.copy_from_slice(&random().to_le_bytes()[..chunk.len()]);
    }
    length as libc::ssize_t
}

/// Replaces sched_getaffinity(2): a simulated host has one core. Nodes report their number of cores and size their pools
/// by it, so a seed would otherwise give another life on a larger machine.
///
/// # Safety
/// `cores` must be valid for writes of `length` bytes, as for the function of the C library.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn sched_getaffinity(
    process: libc::pid_t,
    length: libc::size_t,
    cores: *mut libc::cpu_set_t,
) -> libc::c_int {
    // SAFETY: the caller guarantees `length` writable bytes.
    let bits = unsafe { std::slice::from_raw_parts_mut(cores.cast::<u8>(), length) };
    // The kernel writes only as many bytes as it needs.
    bits.fill(0);
    if IS_SIMULATED.get()
        && let Some(first) = bits.first_mut()
    {
        *first = 1;
        return 0;
    }
    // SAFETY: the arguments are those of the caller.
    unsafe {
        libc::syscall(libc::SYS_sched_getaffinity, process, length, cores).min(0) as libc::c_int
    }
}

/// Replaces clock_gettime(2).
///
/// # Safety
/// `time` must be valid for writes, as for the function of the C library.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(
    clock: libc::clockid_t,
    time: *mut libc::timespec,
) -> libc::c_int {
    let start = match clock {
        libc::CLOCK_MONOTONIC | libc::CLOCK_BOOTTIME => BOOT_SECONDS as i64 * SECOND_NS as i64,
        libc::CLOCK_REALTIME => START_SECONDS as i64 * SECOND_NS as i64 + WALL_OFFSET_NS.get(),
        _ => 0,
    };
    if start == 0 || !IS_SIMULATED.get() {
        // SAFETY: the arguments are those of the caller.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) as libc::c_int };
    }
    NOW_NS.set(NOW_NS.get() + STEP_NS.get());
    let now = start as u64 + NOW_NS.get() - LAG_NS.get();
    let value = libc::timespec {
        tv_sec: (now / SECOND_NS) as libc::time_t,
        tv_nsec: (now % SECOND_NS) as libc::c_long,
    };
    // SAFETY: the caller guarantees that `time` is writable.
    unsafe { time.write(value) };
    0
}
