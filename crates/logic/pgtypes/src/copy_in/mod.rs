//! Reads the data of `COPY FROM`, which arrives in pieces that may end anywhere.
//!
//! | module | what |
//! |---|---|
//! | `record` | the fields of one row, before they have types |
//! | `lines` | finds the records of the formats text and CSV |
//! | `tuples` | finds those of the binary format |
//! | `reader` | keeps an incomplete record, and gives the fields their types |

mod lines;
mod reader;
mod record;
#[cfg(test)]
mod tests;
mod tuples;

pub use reader::CopyReader;
