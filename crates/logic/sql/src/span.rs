//! Which keys a statement reads.

use crate::condition::Condition;
use crate::declared;
use crate::error::{Result, refuse};
use crate::graph::{Graph, Node, NodeId};
use crate::table_name::prefix_of;
use isotherm_plan::expr::{Comparison, Op, Pattern};
use isotherm_plan::value::Value;
use isotherm_schema::{Table, Tables};
use isotherm_types::KeyRange;
use isotherm_types::limits::KEY_BYTES_MAX;
use sqlparser::ast::Ident;
use std::sync::Arc;

/// The keys of a table that its condition can accept.
#[derive(Debug, Clone, Default)]
pub(crate) struct Keys {
    /// The prefix, as the user knows it; `None` without `FROM`.
    pub table: Option<String>,
    /// `None`: no key.
    pub span: Option<KeyRange>,
    /// The span before it was narrowed.
    pub whole: Option<KeyRange>,
    pub is_narrowed: bool,
    /// With its name.
    pub declared: Option<(String, Arc<Table>)>,
}

impl Keys {
    pub fn of(table: &Ident, namespace: &[u8], tables: &Tables) -> Result<Self> {
        let Some(declared) = tables.get(&table.value).and_then(|own| own.within(namespace)) else {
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
            whole,
            table: Some(String::from_utf8_lossy(&prefix).into_owned()),
            is_narrowed: false,
            declared: None,
        })
    }

    /// Narrows the span by conditions on this table, and removes those that it then implies. If none is left, an index can answer.
    pub fn narrow(&mut self, graph: &Graph, conditions: &mut Vec<Condition>, namespace: &[u8]) {
        let (whole, table) = (self.span.clone(), self.table.as_deref().unwrap_or_default());
        if let Some((_, table)) = &self.declared {
            let keys = declared::span(table, graph, conditions, namespace);
            self.span = self.span.take().and_then(|span| span.intersect(&keys));
            conditions.retain(|own| !declared::is_true_in(&keys, graph, own.id, namespace));
        }
        conditions.retain(|condition| {
            let (keys, is_exact) =
                accepted(graph, condition.id, namespace, table).unwrap_or((KeyRange::all(), false));
            self.span = self.span.take().and_then(|span| span.intersect(&keys));
            !is_exact
        });
        self.is_narrowed |= self.span != whole;
    }
}

/// A span outside of which a condition is false, and whether it is true everywhere inside.
fn accepted(
    graph: &Graph,
    condition: NodeId,
    namespace: &[u8],
    table: &str,
) -> Option<(KeyRange, bool)> {
    let Node::Call(op, arguments) = graph.node(condition) else { return None };
    if *op == Op::Or {
        let each: Vec<KeyRange> = arguments
            .iter()
            .map(|id| Some(accepted(graph, *id, namespace, table)?.0))
            .collect::<Option<_>>()?;
        let end = each.iter().map(KeyRange::end).max_by_key(|end| (end.is_empty(), *end))?;
        return Some((
            KeyRange::new(each.iter().map(KeyRange::start).min()?.clone(), end.clone()).ok()?,
            false,
        ));
    }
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
