//! Reads CSV, TSV, JSON, Parquet and xlsx as keys and values, and writes Parquet, in bounded memory.
//! Knows nothing about clusters.
//!
//! The form of a file is recognized: compression, encoding, line ends, separator and header. What the file does not
//! decide is not guessed: the reading fails, and names the line, the value and the flag of `isotherm import` that decides.
//!
//! Bytes pass through `compression` and `charset`. JSON then goes to `jsonl` or `json_stream`. For other files
//! `header` finds the layout and `separated` reads the rows. All rows and messages leave through `sink`.
//! Parquet and xlsx go from `compression` to `typed`.
//!
//! A first reading of all files makes a [`DataProfile`]. From its `evidence`, later readings choose the type of each
//! column, which `typing` applies to the cells of a `record`.

mod cell;
mod cells;
mod charset;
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
mod missing;
mod numbers;
mod options;
mod partition;
mod profile;
mod record;
mod repeated_header;
mod row_number;
mod separated;
mod sink;
mod sniff;
mod template;
#[cfg(test)]
mod tests;
mod total_names;
mod trailer;
mod type_flags;
mod typed;
mod typing;

pub use column_type::ImportedType;
pub use duplicates::{Repeated, SeenKeys};
pub use json_hash::HASH_FIELDS;
pub use lines::{Sequence, read};
pub use numbers::Thousands;
pub use options::{CellEncoding, Charset, Compression, Format, LineEnds, Options};
pub use partition::Partition;
pub use profile::DataProfile;
pub use row_number::RowNumber;
pub use sink::{Line, Summary};
pub use template::KeyTemplate;
pub use type_flags::{DateFormat, Kind, NamedType};
pub use typed::{ParquetExport, ParquetValue, ParquetWriter, of_temporary};
