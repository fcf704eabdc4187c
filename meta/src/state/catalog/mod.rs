//! The catalog: users with their grants, tokens, revoked certificates, indexes, declared tables, and the protected timestamps of backups
//! (ADR 0028). Before [`isotherm_types::ClusterVersion::CATALOG`] it is empty, and all of these are settings.

mod change;
mod entries;
mod entry;

pub use change::CatalogCommand;
pub use entries::Catalog;
pub use entry::{Entry, Kind, StoredGrant};
