//! What pandas keeps only in its own notes in the footer.

use parquet::file::metadata::KeyValue;
use serde_json::Value;

/// Most bytes of the notes, which is enough for the widest schema.
const NOTES_BYTES_MAX: usize = 2 << 20;

pub struct Notes(Value);

/// An index of evenly spaced integers, which has a name and no column.
#[derive(Debug, PartialEq, Eq)]
pub struct RangeIndex {
    pub name: String,
    start: i64,
    step: i64,
}

impl RangeIndex {
    /// Its value in a row, counted from 1.
    pub fn at(&self, row: u64) -> i128 {
        i128::from(self.start) + i128::from(self.step) * (i128::from(row) - 1)
    }
}

impl Notes {
    pub fn of(footer: Option<&Vec<KeyValue>>) -> Self {
        let notes = footer.into_iter().flatten().find(|it| it.key == "pandas");
        let notes =
            notes.and_then(|it| it.value.as_deref()).filter(|it| it.len() <= NOTES_BYTES_MAX);
        Self(serde_json::from_str(notes.unwrap_or_default()).unwrap_or_default())
    }

    fn list(&self, name: &str) -> impl Iterator<Item = &Value> {
        self.0[name].as_array().into_iter().flatten()
    }

    pub fn index(&self) -> Option<RangeIndex> {
        self.list("index_columns").find_map(|index| {
            let (start, step) = (index["start"].as_i64()?, index["step"].as_i64()?);
            Some(RangeIndex { name: index["name"].as_str()?.to_owned(), start, step })
        })
    }

    /// The name of each column whose integers stand for something else, with the advice.
    pub fn disguised(&self) -> impl Iterator<Item = (&str, &'static str)> {
        self.list("columns").filter_map(|column| {
            let why = match column["numpy_type"].as_str()?.split_once('[')?.0 {
                "period" => {
                    "has periods, which the file has as counts since 1970: convert them with astype(str) in pandas, or keep \
                     the counts with --type COLUMN=number"
                }
                "timedelta64" | "duration" => {
                    "has durations, which the file has without their unit: convert them with dt.total_seconds() in pandas, \
                     or keep the counts with --type COLUMN=number"
                }
                _ => return None,
            };
            Some((column["name"].as_str()?, why))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_range_is_a_column_and_periods_are_found() {
        let notes = r#"{"index_columns": ["a", {"kind": "range", "name": null, "start": 0, "step": 1},
            {"kind": "range", "name": "id", "start": 10, "step": 5}],
            "columns": [{"name": "a", "numpy_type": "datetime64[us]"}, {"name": "b", "numpy_type": "period[M]"}]}"#;
        let notes = Notes::of(Some(&vec![KeyValue::new("pandas".to_owned(), notes.to_owned())]));
        assert_eq!(
            notes.index().map(|index| (index.at(3), index.name)),
            Some((20, "id".to_owned()))
        );
        assert_eq!(Vec::from_iter(notes.disguised().map(|own| own.0)), ["b"]);
    }
}
