//! The keys whose reads are shared through all nodes, in `hot`, `range list --hot` and `range explain`.

use crate::args::Global;
use crate::failure::Failure;
use crate::output;
use isotherm_client::HotKey;
use isotherm_console::json as console;
use isotherm_types::RangeId;
use serde_json::Value;

const HEADER: [&str; 4] = ["RANGE", "KEY", "READS/s OF CLIENTS", "REQUESTS/s AT THE LEADER"];

/// The hot keys that are in `range`, as JSON.
pub fn hot_keys_json(global: &Global, all: &[HotKey], range: RangeId) -> Value {
    let with_key = |hot: &HotKey| {
        let mut value = console::demand(hot);
        if let Some(object) = value.as_object_mut() {
            global.encoding().field(object, "key", &hot.key);
        }
        value
    };
    all.iter().filter(|hot| hot.range == range).map(with_key).collect()
}

/// One line about a key.
pub fn hot_key_text(global: &Global, hot: &HotKey) -> String {
    format!(
        "hot key {}: {:.0} reads/s are shared through all nodes, and the leader answers {:.0} requests/s",
        global.encoding().show(&hot.key),
        hot.reads,
        hot.requests
    )
}

/// Prints a table below another one, unless it is empty.
pub fn show_hot_keys(global: &Global, keys: &[HotKey]) -> Result<(), Failure> {
    if keys.is_empty() {
        return Ok(());
    }
    let row = |hot: &HotKey| {
        vec![
            hot.range.to_string(),
            global.encoding().show(&hot.key),
            format!("{:.0}", hot.reads),
            format!("{:.0}", hot.requests),
        ]
    };
    output::line("\nhot keys, whose reads are shared through all nodes:")?;
    output::table(&HEADER, keys.iter().map(row).collect())
}
