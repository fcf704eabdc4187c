//! Limits on the messages between the PostgreSQL ports of two nodes.

use super::bound::Bound::Bytes;
use super::bound::FieldLimit;
use isotherm_types::limits::POSTGRES_NAME_BYTES_MAX;

pub(super) const FIELDS: &[FieldLimit] = &[(
    "isotherm.internal.v1.SessionSignal.user",
    Bytes(POSTGRES_NAME_BYTES_MAX),
    "crates/serve/postgres/src/login.rs",
)];
