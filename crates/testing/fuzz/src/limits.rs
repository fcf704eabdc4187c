//! Runs one input, and limits its memory and time.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

/// Memory that every input may use. Serde reserves up to 1 MiB for a list, whatever length the input claims.
const BYTES_BASE: usize = 4 << 20;
/// Further memory per byte of the input. A byte can stand for an empty item of a list.
const BYTES_PER_BYTE: usize = 512;
/// Processor time per input, so that a busy machine makes no difference.
const TIME_MAX: Duration = Duration::from_secs(2);

/// Calls `check` with `input`. Panics if it panics, or if it uses more memory or time than an input of this size
/// may need. A check that never returns is ended by the test runner.
pub(crate) fn run(input: &[u8], check: impl Fn(&[u8])) {
    let began = processor_time();
    let mut result = Ok(());
    // The panic has to be caught inside, or the count of the thread would continue.
    let used = allocation_counter::measure(|| {
        result = catch_unwind(AssertUnwindSafe(|| check(input)));
    });
    if let Err(panic) = result {
        resume_unwind(panic);
    }
    let bytes_max = BYTES_BASE + BYTES_PER_BYTE * input.len();
    assert!(
        used.bytes_max <= bytes_max as u64,
        "an input of {} bytes uses {} bytes of memory, and {bytes_max} are allowed: {}",
        input.len(),
        used.bytes_max,
        hex::encode(input)
    );
    let time = processor_time().saturating_sub(began);
    assert!(time <= TIME_MAX, "an input takes {time:?}: {}", hex::encode(input));
}

fn processor_time() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    now.try_into().expect("a clock is not negative")
}

#[cfg(test)]
mod tests {
    use super::run;

    #[test]
    fn small_input_that_needs_little_memory_passes() {
        run(b"abc", |input| assert_eq!(input.to_vec(), b"abc"));
    }

    #[test]
    #[should_panic(expected = "an input of 3 bytes uses")]
    fn memory_far_beyond_the_input_is_noticed() {
        run(b"abc", |_| drop(std::hint::black_box(vec![0_u8; 64 << 20])));
    }
}
