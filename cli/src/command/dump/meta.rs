//! The directory of a member of the meta service.

use super::Object;
use crate::args::Global;
use crate::failure::{Failure, UNEXPECTED};
use crate::output::{self, OutputFormat, digits};
use isotherm_meta::inspect;
use isotherm_storage::inspect::ReadOnlyDir;
use serde_json::{Value, json};

/// Adds the replicated state to `object`, or prints it as a table.
pub fn dump(global: &Global, dir: &ReadOnlyDir, object: &mut Object) -> Result<(), Failure> {
    let unreadable = |error| Failure::new(UNEXPECTED, format!("the state is unreadable: {error}"));
    let Some(state) = inspect::read(dir).map_err(unreadable)? else {
        object.insert("state".to_owned(), Value::Null);
        return match global.format() {
            OutputFormat::Table => output::line("no state: the member never wrote any"),
            OutputFormat::Json => Ok(()),
        };
    };
    let (first, last) = state.window;
    if global.format() == OutputFormat::Table {
        let rows = [
            ("state as of log index", format!("{} of {}", state.applied_index, state.last_index)),
            ("term", state.term.to_string()),
            ("cluster", state.cluster.map_or("-".to_owned(), |id| id.get().to_string())),
            ("cluster version", state.version.to_string()),
            ("ranges", state.ranges.to_string()),
            ("nodes", state.nodes.to_string()),
            ("moves under way", state.moves.to_string()),
            ("merges under way", state.merges.to_string()),
            ("changed settings", state.settings.to_string()),
            ("timestamps", format!("{first} to {last}, by member {}", state.window_member)),
            ("safe point", state.safe_point.to_string()),
        ];
        output::line("")?;
        let rows = rows.into_iter().map(|(name, value)| vec![name.to_owned(), value]);
        return output::table(&["STATE", "VALUE"], rows.collect());
    }
    let state = json!({
        "applied_index": state.applied_index,
        "last_index": state.last_index,
        "term": state.term,
        "cluster_id": state.cluster.map(|id| digits(id.get())),
        "cluster_version": state.version.0,
        "ranges": state.ranges,
        "nodes": state.nodes,
        "moves": state.moves,
        "merges": state.merges,
        "settings": state.settings,
        "window": {
            "first": digits(first.get()),
            "last": digits(last.get()),
            "member": state.window_member,
        },
        "safe_point": digits(state.safe_point.get()),
    });
    object.insert("state".to_owned(), state);
    Ok(())
}
