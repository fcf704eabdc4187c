//! Names of the metrics.

pub(crate) use isotherm_types::metrics::*;
