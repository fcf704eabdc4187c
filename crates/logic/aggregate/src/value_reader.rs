//! How a query reads the values of rows.

use crate::ValueSource;
use crate::field_names::FieldNames;
use crate::json_paths::JsonPaths;

/// The format of the values, and all JSON paths and fields that the query reads.
#[derive(Debug, Clone)]
pub(crate) struct ValueReader {
    pub source: ValueSource,
    pub paths: JsonPaths,
    /// Slot of the number in `paths`, if values are JSON.
    pub source_slot: Option<usize>,
    pub fields: FieldNames,
    /// Slot of the number in `fields`, if values are hashes.
    pub source_field: Option<usize>,
}

impl ValueReader {
    /// Adds the path of `source` to `paths`.
    pub fn new(
        source: ValueSource,
        mut paths: JsonPaths,
        fields: FieldNames,
        source_field: Option<usize>,
    ) -> Self {
        let source_slot = source.path().map(|path| paths.add(path));
        Self { source, paths, source_slot, fields, source_field }
    }

    /// Whether both read the same number from every row.
    pub fn has_same_source(&self, other: &Self) -> bool {
        // A path has several spellings.
        std::mem::discriminant(&self.source) == std::mem::discriminant(&other.source)
            && self.source.path() == other.source.path()
            && self.fields.name(self.source_field) == other.fields.name(other.source_field)
    }
}
