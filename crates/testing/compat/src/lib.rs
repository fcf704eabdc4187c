//! Compares the public surface and stored records with their snapshots (`docs/compatibility.md`).
//!
//! | module | what |
//! |---|---|
//! | `snapshot` | a committed set of lines that can only grow |
//! | `samples` | a value for every variant inside of a type |
//! | `stored` | the pinned bytes of records |
//! | `page` | a generated page of the reference in the book |

mod page;
mod samples;
mod snapshot;
mod stored;

pub use page::{Page, code, prose};
pub use snapshot::{Lines, Snapshot};
pub use stored::check_stored;
