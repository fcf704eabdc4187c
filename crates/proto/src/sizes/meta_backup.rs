//! Limits on the messages for the recovery of the meta service.

use super::bound::Bound::{Bytes, Items, Within};
use super::bound::FieldLimit;
use isotherm_types::limits::{CATALOG_BYTES_MAX, DESCRIPTORS_LISTED_MAX, META_COPY_BYTES_MAX};

pub(super) const FIELDS: &[FieldLimit] = &[
    ("isotherm.internal.v1.MetaCopy.state", Bytes(META_COPY_BYTES_MAX), "meta/src/state/copy.rs"),
    (
        "isotherm.internal.v1.KeptMetaCopy.catalog",
        Within(CATALOG_BYTES_MAX),
        "meta/src/state/catalog/change.rs",
    ),
    (
        "isotherm.internal.v1.ListDescriptorsResponse.descriptors",
        Items(DESCRIPTORS_LISTED_MAX),
        "node/src/service/meta_backup.rs",
    ),
];
