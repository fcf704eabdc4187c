//! Warns of what pandas keeps only in its own notes in the footer.

use crate::sink::Sink;
use parquet::file::metadata::KeyValue;
use serde_json::Value;

/// Enough for the widest schema.
const NOTES_BYTES_MAX: usize = 2 << 20;

pub fn warn(footer: &[KeyValue], sink: &mut Sink<'_>) {
    let notes = footer.iter().find(|it| it.key == "pandas").and_then(|it| it.value.as_deref());
    let notes = notes.filter(|notes| notes.len() <= NOTES_BYTES_MAX).unwrap_or_default();
    let notes: Value = serde_json::from_str(notes).unwrap_or_default();
    let list = |name: &str| notes[name].as_array().into_iter().flatten();
    if let Some(name) = list("index_columns").find_map(|index| index["name"].as_str()) {
        let why = "is an index of pandas that has no column, and is left out: write the file with index=True";
        sink.warn(("index", 0), 1, name.as_bytes(), why);
    }
    for (at, column) in list("columns").enumerate() {
        let why = match column["numpy_type"].as_str().and_then(|kind| kind.split_once('[')) {
            Some(("period", _)) => {
                "has periods, which are stored as counts since 1970: convert them with astype(str) in pandas"
            }
            Some(("timedelta64" | "duration", _)) => {
                "has durations, which are stored without their unit: convert them with dt.total_seconds() in pandas"
            }
            _ => continue,
        };
        sink.warn((why, at), 1, column["name"].as_str().unwrap_or_default().as_bytes(), why);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Options;

    #[test]
    fn named_range_and_period_get_a_warning() {
        let notes = r#"{"index_columns": ["a", {"kind": "range", "name": null}, {"kind": "range", "name": "id"}],
            "columns": [{"name": "a", "numpy_type": "datetime64[us]"}, {"name": "b", "numpy_type": "period[M]"}]}"#;
        let mut named = Vec::new();
        let mut note = |text: &str| named.extend(text.split('"').nth(1).map(str::to_owned));
        let footer = [KeyValue::new("pandas".to_owned(), notes.to_owned())];
        warn(&footer, &mut Sink::new(&Options::default(), &mut |_| true, &mut note));
        assert_eq!(named, ["id", "b"]);
    }
}
