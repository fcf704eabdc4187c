//! The columns that a partitioned table has only in the names of its folders, such as `month=2026-02/`.

use percent_encoding::percent_decode_str;
use std::path::Path;

/// How Hive, Spark and pyarrow spell null.
const NULL: &str = "__HIVE_DEFAULT_PARTITION__";

/// The name and the value of each such column.
#[derive(Debug, Clone, Default)]
pub struct Partition(pub(crate) Vec<(String, Option<String>)>);

impl Partition {
    /// That of the folders in the path of a file.
    pub fn of(file: &Path) -> Self {
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let folders = file.parent().into_iter().flatten();
        let pairs = folders.filter_map(|folder| folder.to_str()?.split_once('='));
        let named = pairs.filter(|(name, _)| !name.is_empty());
        Self(
            named
                .map(|(name, value)| (decoded(name), (value != NULL).then(|| decoded(value))))
                .collect(),
        )
    }

    /// Without the columns that a file has itself.
    pub(crate) fn beside(mut self, names: &[String]) -> Self {
        self.0.retain(|(name, _)| !names.contains(name));
        self
    }
}
