//! `heatmap`: the load of all keys over time.

use super::client;
use crate::args::{Global, Output};
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use isotherm_client::{Key, LoadHistory};
use isotherm_console::{heat_map_page, json as console};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Size of the map on a terminal.
const ROWS_MAX: usize = 24;
const COLUMNS_MAX: usize = 60;
/// From no load to the highest one.
const SHADES: [char; 5] = [' ', '░', '▒', '▓', '█'];
/// Number of changes that are listed.
const EVENTS_MAX: usize = 10;

pub async fn run(global: &Global, since: Duration, html: Option<&Path>) -> Result<(), Failure> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let after_ms = now.saturating_sub(since).as_millis() as u64;
    let client = client(global)?;
    let history = client.admin().load_history(after_ms).await?;
    // An older leader of the meta service knows no hot prefixes.
    let activity = client.admin().activity_history(after_ms).await.unwrap_or_default();
    if let Some(file) = html {
        std::fs::write(file, heat_map_page(&history, &activity))?;
        return output::line(&format!("written to {}", file.display()));
    }
    if global.output == Some(Output::Html) {
        return output::line(&heat_map_page(&history, &activity));
    }
    match global.format() {
        OutputFormat::Json => output::json(&console::load_history(&history, &activity)),
        OutputFormat::Table => show(global, &history),
    }
}

/// The loads of all spans, in cores, as a table of rows of keys and columns of time.
struct Map {
    /// The first key of each row.
    starts: Vec<Key>,
    /// The highest load of a span in each column, by row.
    cores: Vec<Vec<f32>>,
}

impl Map {
    fn new(history: &LoadHistory) -> Self {
        // The rows are those of the last column: what the ranges are now.
        let last = history.columns.last().map(|column| &column.spans[..]).unwrap_or_default();
        let every = last.len().div_ceil(ROWS_MAX).max(1);
        let starts: Vec<Key> = last.iter().step_by(every).map(|span| span.start.clone()).collect();
        let width = history.columns.len().div_ceil(COLUMNS_MAX).max(1);
        let mut cores = vec![vec![0.0_f32; history.columns.len().div_ceil(width)]; starts.len()];
        for (n, column) in history.columns.iter().enumerate() {
            for (at, span) in column.spans.iter().enumerate() {
                let end = column.spans.get(at + 1).map(|next| &next.start);
                let from = starts.partition_point(|start| *start <= span.start).saturating_sub(1);
                let to =
                    end.map_or(starts.len(), |end| starts.partition_point(|start| start < end));
                for row in cores.iter_mut().take(to.max(from + 1)).skip(from) {
                    row[n / width] = row[n / width].max(span.cores);
                }
            }
        }
        Self { starts, cores }
    }

    /// The load of each row as shades, on a logarithmic scale of three decades.
    fn shades(&self) -> Vec<String> {
        let most = self.cores.iter().flatten().fold(0.0_f32, |most, load| most.max(*load));
        let shade = |load: &f32| {
            let part = if most > 0.0 { (1.0 + load / most * 999.0).log10() / 3.0 } else { 0.0 };
            SHADES[((part * SHADES.len() as f32) as usize).min(SHADES.len() - 1)]
        };
        self.cores.iter().map(|row| row.iter().map(shade).collect()).collect()
    }
}

fn show(global: &Global, history: &LoadHistory) -> Result<(), Failure> {
    let Some(last) = history.columns.last() else {
        return output::line(
            "no load was recorded in this time: the first column appears after ten seconds",
        );
    };
    let map = Map::new(history);
    let now = |start: &Key| {
        let spans = last.spans.partition_point(|span| span.start <= *start);
        last.spans.get(spans.saturating_sub(1)).map_or(0.0, |span| span.cores)
    };
    let rows = map.starts.iter().zip(map.shades()).map(|(start, shades)| {
        let key = if start.is_empty() { "-inf".to_owned() } else { global.encoding().show(start) };
        vec![key, format!("|{shades}|"), super::hot::cores(now(start).into())]
    });
    output::table(&["START", "LOAD, NEWEST AT THE RIGHT", "CORES NOW"], rows.collect())?;
    for event in history.events.iter().rev().take(EVENTS_MAX) {
        let ended = UNIX_EPOCH + Duration::from_millis(event.at_ms);
        let failure =
            event.failure.as_ref().map_or(String::new(), |why| format!(" (failed: {why})"));
        let ended = humantime::format_rfc3339_seconds(ended);
        output::line(&format!("{ended}  {}: {}{failure}", event.action, event.reason))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_client::{LoadColumn, SpanLoad};

    #[test]
    fn range_that_was_split_is_shown_in_all_of_its_rows() {
        let column = |spans: &[(&'static str, f32)]| {
            let span = |(start, cores): &(&'static str, f32)| SpanLoad {
                start: Key::from_static(start.as_bytes()),
                cores: *cores,
                ..SpanLoad::default()
            };
            LoadColumn { spans: spans.iter().map(span).collect(), ..LoadColumn::default() }
        };
        let before = column(&[("", 0.0), ("m", 1.0)]);
        let after = column(&[("", 0.0), ("m", 0.01), ("t", 0.0)]);
        let map = Map::new(&LoadHistory { columns: vec![before, after], events: Vec::new() });
        assert_eq!(map.starts, ["", "m", "t"]);
        assert_eq!(map.shades(), ["  ", "█░", "█ "]);
    }
}
