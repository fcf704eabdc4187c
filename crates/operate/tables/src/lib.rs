//! Reads CSV, TSV, JSON, Parquet and xlsx as keys and values, and writes Parquet, in bounded memory.
//! Knows nothing about clusters.
//!
//! The form of a file is recognized: compression, encoding, line ends, separator and header. What would change a
//! value is not guessed: the value stays as it is, and a warning names the flag of `isotherm import` that decides.
//!
//! Bytes pass through `compression` and `charset`. JSON then goes to `jsonl` or `json_stream`. For other files
//! `header` finds the layout and `separated` reads the rows. All rows and messages leave through `sink`.
//! Parquet and xlsx go from `compression` to `typed`.
//!
//! For records, `sample` reads ahead, `evidence` chooses the type of each column, and `typing` applies it.

mod cells;
mod charset;
mod checking;
mod column_type;
mod columns;
mod compression;
mod dates;
mod duplicates;
mod evidence;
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
mod json_wrapper;
mod jsonl;
mod lines;
mod message;
mod numbers;
mod options;
mod partition;
mod pipe;
mod sample;
mod separated;
mod sink;
mod sniff;
mod surveying;
mod template;
#[cfg(test)]
mod tests;
mod type_flags;
mod typed;
mod typing;

pub use checking::check;
pub use column_type::ColumnType;
pub use evidence::Survey;
pub use json_hash::HASH_FIELDS;
pub use lines::{Sequence, read};
pub use numbers::Thousands;
pub use options::{CellEncoding, Charset, Compression, Format, LineEnds, Options};
pub use partition::Partition;
pub use pipe::Pipe;
pub use sink::{Line, Summary};
pub use surveying::survey;
pub use template::KeyTemplate;
pub use type_flags::{DateFormat, NamedType};
pub use typed::{Cell, ParquetExport, ParquetWriter};
