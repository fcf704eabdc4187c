//! What exists in every catalog, whatever the facts are.

pub(crate) mod functions;
pub(crate) mod names;
pub(crate) mod relations;
pub(crate) mod types;
