//! Reads CSV, TSV and JSON files as keys and values, in bounded memory. Knows nothing about clusters.
//!
//! The form of a file is recognized: compression, encoding, line ends, separator and header. What would change a
//! value is not guessed: the value stays as it is, and a warning names the flag of `isotherm import` that decides.
//!
//! Bytes pass through `compression` and `charset`. JSON then goes to `jsonl` or `json_stream`. For other files
//! `header` finds the layout and `separated` reads the rows. All rows and messages leave through `sink`.

mod cells;
mod charset;
mod checking;
mod columns;
mod compression;
mod duplicates;
mod fields;
mod file_lines;
#[cfg(test)]
mod fuzz_tests;
mod gzip;
mod header;
mod input;
mod json_hash;
mod json_object;
mod json_stream;
mod jsonl;
mod lines;
mod message;
mod numbers;
mod options;
mod separated;
mod sink;
mod sniff;
mod template;
#[cfg(test)]
mod tests;

pub use checking::check;
pub use json_hash::HASH_FIELDS;
pub use lines::read;
pub use options::{CellEncoding, Charset, Compression, Format, LineEnds, Options, Thousands};
pub use sink::{Line, Summary};
pub use template::KeyTemplate;
