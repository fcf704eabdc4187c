//! The keys that a statement can read. They have to be authorized before any sample is taken, so they depend on none.

use crate::condition::Condition;
use crate::error::Result;
use crate::lower::{Context, Lowering, Relation};
use crate::span::Keys;
use crate::stages::Source;
use crate::syntax::{Syntax, TableRef, conjuncts};

/// For each mention of a table, the keys that the conditions of its own `SELECT` can accept.
pub(crate) fn spans(syntax: &Syntax<'_>, context: &Context) -> Result<Vec<Keys>> {
    let all = syntax.tables.iter().map(|name| Keys::of(name, &context.namespace, &context.tables));
    let mut all: Vec<Keys> = all.collect::<Result<_>>()?;
    let sources = vec![Source::Table(Box::default())];
    let mut lowering = Lowering { sources, ..Lowering::new(context.clone()) };
    for select in &syntax.selects {
        for (at, item) in select.from.iter().enumerate() {
            let TableRef::Stored(table) = item.table else { continue };
            // The columns of other tables pass for fields here, and a `_key` that is ambiguous is refused later.
            let name = item.name.map(|name| name.value.clone());
            let mut relation = Relation { name, table: Some(0), ..Relation::default() };
            if let Some((_, declared)) = &all[table].declared {
                relation.columns = lowering.key_parts(0, declared);
                relation.shared = item.using.iter().map(|name| (*name).clone()).collect();
            }
            lowering.names.relations = vec![relation.into()];
            let mut parts = Vec::new();
            // A later left join keeps the rows that fail its condition.
            let later = select.from[at + 1..].iter().filter(|item| !item.is_left);
            let conditions = later.chain([item]).filter_map(|item| item.on).chain(select.condition);
            for expr in conditions.flat_map(conjuncts) {
                (lowering.depth, lowering.names.expanded) = (0, 0);
                // An error is reported when the names are known.
                if let Ok(id) = lowering.labelled(expr) {
                    parts.extend(Condition::parts(&lowering.graph, id, ""));
                }
                lowering.graph.steps.check()?;
            }
            all[table].narrow(&lowering.graph, &mut parts, &context.namespace);
            lowering.graph.steps.check()?;
        }
    }
    Ok(all)
}
