//! Which keys a statement reads.

use crate::condition::Condition;
use crate::declared;
use crate::error::{Result, refuse};
use crate::graph::{Graph, Node, NodeId};
use crate::span_set::SpanSet;
use crate::table_name::prefix_of;
use isotherm_plan::expr::{Comparison, Op, Pattern};
use isotherm_plan::value::Value;
use isotherm_schema::{Table, Tables};
use isotherm_types::KeyRange;
use isotherm_types::limits::KEY_BYTES_MAX;
use sqlparser::ast::Ident;
use std::collections::HashMap;
use std::sync::Arc;

/// Depth to which `AND` within `OR` is searched for keys.
const AND_LEVELS_MAX: usize = 2;
/// A span that is copied and sorted counts as this many steps.
const SPAN_STEPS: usize = 8;

/// The keys of a table that its condition can accept.
#[derive(Debug, Clone, Default)]
pub(crate) struct Keys {
    /// The prefix, as the user knows it; `None` without `FROM`.
    pub table: Option<String>,
    /// The smallest span around `parts`; `None` if no key can be accepted.
    pub span: Option<KeyRange>,
    /// The spans within `span` that have to be read. The condition rejects the other keys, so reading them does no harm.
    pub parts: SpanSet,
    /// The span before it was narrowed.
    pub whole: Option<KeyRange>,
    /// The [table](table_of) that the prefix is a part of. Its keys show whether it exists, and which columns it has.
    pub table_span: Option<KeyRange>,
    pub is_narrowed: bool,
    /// The name and the declaration of the table, if it has one.
    pub declared: Option<(String, Arc<Table>)>,
}

impl Keys {
    pub fn of(table: &Ident, namespace: &[u8], tables: &Tables) -> Result<Self> {
        let Some(declared) = tables.readable(&table.value).and_then(|own| own.within(namespace))
        else {
            return Self::of_prefix(prefix_of(table), namespace);
        };
        let keys = Self::of_prefix(declared.key().prefix(), namespace)?;
        Ok(Self { declared: Some((table.value.clone(), declared.into())), ..keys })
    }

    pub fn of_prefix(prefix: Vec<u8>, namespace: &[u8]) -> Result<Self> {
        if namespace.len() + prefix.len() > KEY_BYTES_MAX {
            return refuse(format!(
                "the name of the table is longer than a key, which has at most {KEY_BYTES_MAX} bytes"
            ));
        }
        let whole = Some(KeyRange::prefix(&[namespace, &prefix].concat()));
        Ok(Self {
            span: whole.clone(),
            parts: SpanSet::of(whole.clone()),
            whole,
            table_span: Some(KeyRange::prefix(&[namespace, table_of(&prefix)].concat())),
            table: Some(String::from_utf8_lossy(&prefix).into_owned()),
            is_narrowed: false,
            declared: None,
        })
    }

    /// Narrows the span by conditions on this table, and removes those that it then implies. If none is left, an index can answer.
    pub fn narrow(&mut self, graph: &Graph, conditions: &mut Vec<Condition>, namespace: &[u8]) {
        let (whole, table) = (self.span.clone(), self.table.as_deref().unwrap_or_default());
        let mut parts = SpanSet::of(whole.iter().flat_map(|span| self.parts.within(span)));
        if let Some((_, table)) = &self.declared {
            let keys = SpanSet::of(declared::spans(table, graph, conditions, namespace));
            parts = parts.intersect(&keys);
            let hull = keys.hull().unwrap_or_default();
            conditions.retain(|own| !declared::is_true_in(&hull, graph, own.id, namespace));
        }
        let mut search = KeySearch { graph, namespace, table, known: HashMap::new() };
        conditions.retain(|condition| {
            if graph.steps.check().is_err() {
                return true;
            }
            if let Some(keys) = search.possible(condition.id, AND_LEVELS_MAX) {
                graph.steps.take(parts.count());
                parts = parts.intersect(&keys);
            }
            !accepted(graph, condition.id, namespace, table).is_some_and(|(_, is_exact)| is_exact)
        });
        self.span = parts.hull();
        self.is_narrowed |= self.span != whole || parts.count() > 1;
        self.parts = parts.for_reading();
    }
}

/// Finds the keys that the conditions on one table can accept.
struct KeySearch<'a> {
    graph: &'a Graph,
    namespace: &'a [u8],
    table: &'a str,
    /// Caches the result for each `AND` and `OR`, by the levels that were left. Aliases and `WITH` can lead to one node on
    /// many paths.
    known: HashMap<(NodeId, usize), Option<SpanSet>>,
}

impl KeySearch<'_> {
    /// The keys outside of which a condition is false, if that can be derived. `levels` limits the depth of `AND`.
    fn possible(&mut self, condition: NodeId, levels: usize) -> Option<SpanSet> {
        let graph = self.graph;
        graph.steps.take(1);
        let Node::Call(op @ (Op::And | Op::Or), parts) = graph.node(condition) else {
            return Some(SpanSet::of([accepted(graph, condition, self.namespace, self.table)?.0]));
        };
        // The search may give up only at `AND` and `OR`, because a comparison that the span implies is removed from the
        // conditions.
        graph.steps.check().ok()?;
        let levels = levels.checked_sub((*op == Op::And).into())?;
        if !self.known.contains_key(&(condition, levels)) {
            let each = parts.iter().map(|id| self.possible(*id, levels));
            let keys = if *op == Op::And {
                each.flatten().reduce(|a, b| {
                    graph.steps.take(a.count());
                    a.intersect(&b)
                })
            } else {
                let each: Option<Vec<SpanSet>> = each.collect();
                each.map(|each| SpanSet::of(each.into_iter().flat_map(SpanSet::into_spans)))
            };
            self.known.insert((condition, levels), keys);
        }
        let keys = self.known[&(condition, levels)].clone()?;
        graph.steps.take(keys.count() * SPAN_STEPS);
        Some(keys)
    }
}

/// A span outside of which a comparison is false, and whether it is true everywhere inside.
fn accepted(
    graph: &Graph,
    condition: NodeId,
    namespace: &[u8],
    table: &str,
) -> Option<(KeyRange, bool)> {
    let Node::Call(op, arguments) = graph.node(condition) else { return None };
    let [left, right] = arguments[..] else { return None };
    let (Node::Key(_), Node::Constant(Value::Text(text))) = (graph.node(left), graph.node(right))
    else {
        return None;
    };
    let pattern = op.pattern(text);
    let text = pattern.as_ref().map_or(&text[..], Pattern::bytes);
    let key =
        Some([namespace, text].concat()).filter(|key| (1..=KEY_BYTES_MAX).contains(&key.len()))?;
    let point = KeyRange::point(&key);
    // A `_` in the name of the table can only match itself.
    let known = if text.starts_with(table.as_bytes()) { table.len() } else { 0 };
    let span = match op {
        Op::Compare(Comparison::Equal) => Ok(point),
        Op::Compare(Comparison::Less) => KeyRange::new("", key),
        Op::Compare(Comparison::LessOrEqual) => KeyRange::new("", point.end().clone()),
        Op::Compare(Comparison::Greater) => KeyRange::new(point.end().clone(), ""),
        Op::Compare(Comparison::GreaterOrEqual) => KeyRange::new(key, ""),
        _ => match pattern.as_ref()?.wildcards().find(|at| text[*at] == b'%' || *at >= known) {
            Some(fixed) => {
                return Some((
                    KeyRange::prefix(&key[..namespace.len() + fixed]),
                    text[fixed..] == *b"%",
                ));
            }
            None => Ok(point),
        },
    };
    Some((span.ok()?, true))
}

/// The table that a prefix is a part of. A last part that begins with a digit is a value, such as a month, and not a name.
fn table_of(prefix: &[u8]) -> &[u8] {
    let parts = Vec::from_iter(prefix.split_inclusive(|byte| matches!(byte, b'/' | b':')));
    let values = parts.iter().skip(1).rev().take_while(|part| part[0].is_ascii_digit());
    &prefix[..prefix.len() - values.map(|part| part.len()).sum::<usize>()]
}
