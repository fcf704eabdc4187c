//! The columns that a partitioned table has only in the names of its folders, such as `month=2026-02/`.

use percent_encoding::percent_decode_str;
use std::path::Path;

/// How Hive, Spark and pyarrow spell null.
const NULL: &str = "__HIVE_DEFAULT_PARTITION__";

/// The name and the value of each such column.
#[derive(Debug, Clone, Default)]
pub struct Partition(pub(crate) Vec<(String, Option<String>)>);

impl Partition {
    /// The columns of all folders in the path of a file.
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

    /// The columns of the folders directly above a file, up to the first that has none.
    pub(crate) fn above(file: &Path) -> Self {
        Self::of(file.strip_prefix(Self::table_of(file.parent().unwrap_or(file))).unwrap_or(file))
    }

    /// The folder of the whole table, if `folder` is one of its partitions, and otherwise `folder` itself.
    pub fn table_of(folder: &Path) -> &Path {
        let has_column = |name: &&std::ffi::OsStr| name.as_encoded_bytes().contains(&b'=');
        folder.ancestors().nth(folder.iter().rev().take_while(has_column).count()).unwrap_or(folder)
    }

    /// Removes the columns that the file has itself.
    pub(crate) fn beside(mut self, names: &[String]) -> Self {
        self.0.retain(|(name, _)| !names.contains(name));
        self
    }
}
