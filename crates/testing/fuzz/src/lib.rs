//! Runs decoders and parsers on damaged inputs.
//!
//! Each target is an ordinary test that calls [`fuzz`] in the module that it tests, so that private decoders stay
//! private. `make test` runs every seed and some random changes of them; `make fuzz` builds the same tests with
//! coverage counters and lets libFuzzer choose the inputs, for as long as one likes.
//!
//! | module | what |
//! |---|---|
//! | `seeds` | the committed inputs of a target |
//! | `mutation` | random changes of seeds |
//! | `nesting` | deeply nested inputs, which random changes do not produce |
//! | `record` | the properties of records of the codec |
//! | `limits` | runs one input, and limits its memory and time |
//! | `coverage` | runs a target with libFuzzer |

#[cfg(feature = "libfuzzer")]
mod coverage;
mod limits;
mod mutation;
mod nesting;
mod record;
mod seeds;

use limits::run;
pub use nesting::{nested, on_node_stack};
pub use record::check_record;

/// Calls `check` with the seeds of `target`, with `samples`, and with random changes of both. `check` panics if a
/// property does not hold.
///
/// The seeds are the lines of `fuzz/TARGET.hex` in the package of the test. With `ISOTHERM_WRITE_SEEDS=1` the
/// samples are added to that file: valid encodings, without which few inputs get past the first bytes.
pub fn fuzz(target: &str, samples: impl IntoIterator<Item: Into<Vec<u8>>>, check: impl Fn(&[u8])) {
    let samples = samples.into_iter().map(Into::into).collect();
    let seeds = seeds::of(target, samples);
    #[cfg(feature = "libfuzzer")]
    if let Ok(chosen) = std::env::var("ISOTHERM_FUZZ") {
        if chosen == target {
            coverage::run(&seeds, check);
        }
        return;
    }
    for seed in &seeds {
        run(seed, &check);
    }
    mutation::run_changed(&seeds, check);
}
