//! Reads and writes Parquet.
//!
//! The library allocates what a file asks for, and a failed allocation cannot be caught. So `bounds` and `pages` check
//! all sizes first. Its reader of records has no size limit either, so `nesting` builds rows from single values.

mod bounds;
mod column;
mod column_type;
mod export;
mod nesting;
mod pages;
mod pandas;
mod reader;
mod scalar;
mod thrift;
mod writer;

pub use column_type::ParquetValue;
pub use export::ParquetExport;
pub use reader::read;
pub use writer::ParquetWriter;
