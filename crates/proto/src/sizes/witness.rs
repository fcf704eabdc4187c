//! Limits on the messages for the recovery of the meta service.

use super::bound::Bound::{Bytes, Items, Texts, Within};
use super::bound::FieldLimit;
use isotherm_types::limits::{
    ADDRESS_BYTES_MAX, CATALOG_BYTES_MAX, DESCRIPTORS_LISTED_MAX, MEMBERS_MAX, META_COPY_BYTES_MAX,
};

pub(super) const FIELDS: &[FieldLimit] = &[
    ("isotherm.internal.v1.MetaCopy.state", Bytes(META_COPY_BYTES_MAX), "meta/src/state/copy.rs"),
    ("isotherm.internal.v1.KeptMetaCopy.catalog", Within(CATALOG_BYTES_MAX), "meta/src/state/catalog/change.rs"),
    ("isotherm.internal.v1.ListDescriptorsResponse.descriptors", Items(DESCRIPTORS_LISTED_MAX), "node/src/service/witness.rs"),
    ("isotherm.internal.v1.MetaGeneration.addresses", Texts(MEMBERS_MAX, ADDRESS_BYTES_MAX), "crates/transport/src/generation.rs"),
];
