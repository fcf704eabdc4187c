//! The lines of `EXPLAIN`, as pairs of a topic and a text.

use super::workspace::Workspace;
use crate::condition::Condition;
use crate::graph::{NodeId, SourceId};
use crate::planner::Planned;
use crate::span::Keys;
use crate::stages::{Block, StageKind, Stages};
use isotherm_plan::Sink;
use isotherm_types::limits::cut_text;

/// Bounds the size of the single message that has all lines.
const LINES_MAX: usize = 500;

fn span(keys: &Keys) -> Option<String> {
    let span = keys.span.as_ref()?;
    let [start, end] = [span.start(), span.end()].map(|key| key.escape_ascii());
    Some(match keys.parts.count() {
        count @ 2.. => format!("{count} spans from \"{start}\" to \"{end}\""),
        _ => format!("from \"{start}\" to \"{end}\""),
    })
}

/// Explains a statement that is a single plan.
pub(super) fn of_plan(
    Planned { plan, labels, field_names, passes, .. }: &Planned,
) -> Vec<(String, String)> {
    let list = |names: Vec<&String>| {
        (!names.is_empty()).then(|| Vec::from_iter(names.into_iter().cloned()).join(", "))
    };
    let sent = match &plan.sink {
        Sink::Groups { keys, .. } => {
            match list(keys.iter().filter_map(|key| labels.get(key)).collect()) {
                Some(keys) => format!("totals by {keys}"),
                None => "totals".to_owned(),
            }
        }
        Sink::Best(ranking) if ranking.limit == u64::MAX => "all rows, sorted".to_owned(),
        Sink::Best(ranking) => format!("their best {} rows", ranking.limit),
        Sink::Firsts { keys, .. } => {
            let keys = list(keys.iter().filter_map(|key| labels.get(key)).collect());
            format!("their first row for each {}", keys.as_deref().unwrap_or("key"))
        }
        Sink::Page { .. } => "pages of rows in key order".to_owned(),
    };
    let condition = plan.condition.and_then(|id| labels.get(&id)).cloned();
    let topics = [
        ("keys", span(&passes[0].scan.keys)),
        ("named fields", list(field_names.iter().flatten().collect())),
        ("condition", condition),
        ("nodes send", Some(sent)),
    ];
    topics.map(|(topic, text)| (topic.to_owned(), text.unwrap_or_else(|| "none".to_owned()))).into()
}

/// Explains a statement with stages, and says how they have run so far.
pub(super) fn of_stages(Workspace { stages, notes, .. }: &Workspace) -> Vec<(String, String)> {
    let mut lines = Vec::new();
    for (at, stage) in stages.list.iter().enumerate() {
        let mut own = match &stage.work {
            StageKind::Select(block) => of_block(stages, block),
            _ => stages
                .read_by(at)
                .iter()
                .map(|read| ("from", format!("stage {}", read + 1)))
                .collect(),
        };
        if let StageKind::Windows { calls, .. } = &stage.work {
            let labels = calls.iter().filter_map(|id| stages.graph.labels.get(id));
            own.extend(labels.map(|label| ("window", label.clone())));
            // `avg` consists of two calls.
            own.dedup();
        }
        own.extend(notes.iter().filter(|note| note.0 == at).map(|note| ("ran", note.1.clone())));
        lines.push((format!("stage {}", at + 1), stage.name.clone()));
        lines.extend(own.into_iter().map(|(topic, text)| (topic.to_owned(), text)));
    }
    if lines.len() > LINES_MAX {
        let left_out = lines.drain(LINES_MAX..).len();
        lines.push(("left out".to_owned(), format!("{left_out} further lines")));
    }
    lines.iter_mut().for_each(|(_, text)| cut_text(text));
    lines
}

fn of_source(stages: &Stages, source: SourceId) -> String {
    let spans = stages.scans(source).into_iter().filter_map(|(_, scan)| span(&scan.keys));
    match (stages.stage_of(source), &Vec::from_iter(spans)[..]) {
        (Some(stage), _) => format!("stage {}", stage + 1),
        (None, []) => "no keys".to_owned(),
        (None, spans) => format!("the keys {}", spans.join(", and ")),
    }
}

fn of_block(stages: &Stages, block: &Block) -> Vec<(&'static str, String)> {
    let list = |ids: &[NodeId]| {
        Vec::from_iter(ids.iter().filter_map(|id| stages.graph.labels.get(id).cloned())).join(", ")
    };
    let mut lines = Vec::new();
    for (at, input) in block.inputs.iter().enumerate() {
        let source = of_source(stages, input.source);
        lines.push(match &input.on {
            Some(on) => ("left join", format!("{source} on {}", Condition::spelled(on))),
            None => (if at == 0 { "from" } else { "join" }, source),
        });
    }
    lines.push(("condition", Condition::spelled(&block.conditions)));
    lines.extend(block.keys.iter().filter(|_| !block.inputs.is_empty()).map(|keys| {
        (
            "totals",
            if keys.is_empty() { "of all rows".to_owned() } else { format!("by {}", list(keys)) },
        )
    }));
    // Without `FROM`, `HAVING` is a constant, whose label may belong to another expression.
    lines.push(("having", list(block.having.filter(|_| !block.inputs.is_empty()).as_slice())));
    lines.push(("distinct on", list(&block.distinct_on)));
    lines.push(("order", list(&Vec::from_iter(block.order.iter().map(|(id, _)| *id)))));
    lines.extend(block.limit.map(|limit| ("limit", limit.to_string())));
    lines.retain(|(_, text)| !text.is_empty());
    lines
}
