//! Names: fields, paths and aliases.

use super::scope::{field, is_built_in, is_named, step};
use super::state::{Alias, Lowering, Relation};
use crate::ambiguity;
use crate::depth::TOKENS_MAX;
use crate::error::{Result, excerpt, refuse, unsupported};
use crate::graph::{Node, NodeId};
use isotherm_plan::batch::Step;
use isotherm_plan::value::Value;
use sqlparser::ast::{AccessExpr, Expr, Ident, Subscript};

/// Each column can double the size of the one before it, by using its alias twice.
const EXPANDED_MAX: usize = 8 * TOKENS_MAX;

impl Lowering {
    /// The column of the result that has this name.
    pub fn alias(&self, name: &Ident) -> Result<Option<&Alias>> {
        let (wanted, has_exact) =
            (step(name), self.aliases.iter().any(|alias| alias.name == name.value));
        let mut found = self.aliases.iter().filter(|alias| {
            if has_exact { alias.name == name.value } else { is_named(&wanted, &alias.name) }
        });
        let first = found.next();
        if first.is_some_and(|first| found.any(|other| other.id != first.id)) {
            return refuse(format!(
                "several columns of the result are called {}: rename one with AS",
                excerpt(name)
            ));
        }
        Ok(first)
    }

    /// Makes the statement fail if a row has a field with the name of this alias.
    pub fn hide_field(&mut self, alias: &Ident) {
        let error = || ambiguity::alias_or_field(&excerpt(alias));
        for relation in self.names.relations.clone() {
            if !relation.columns_named(&step(alias)).is_empty() {
                self.note_ambiguity(ambiguity::alias_or_column(&excerpt(alias)));
            } else if let Some(table) = relation.table.filter(|_| !relation.is_declared) {
                self.scan(table).hidden.entry(field(&[step(alias)])).or_insert_with(error);
            }
        }
    }

    /// Whether a field or a column with this name is one of `keys`.
    pub fn is_field_among(&mut self, name: &Ident, keys: &[NodeId]) -> bool {
        self.names.relations.iter().any(|relation| {
            let own = relation
                .table
                .map(|table| self.graph.add(Node::Field(table, field(&[step(name)]))));
            let mut all = relation.columns_named(&step(name)).into_iter().chain(own);
            all.any(|id| self.graph.position(keys, id).is_some())
        })
    }

    /// Counts the `size` of the expression that a name stands for, and fails at the limit.
    pub fn expand(&mut self, size: usize) -> Result<()> {
        self.names.expanded = self.names.expanded.saturating_add(size);
        if self.names.expanded > EXPANDED_MAX {
            return refuse("the statement is too long with its aliases written out: simplify it");
        }
        Ok(())
    }

    /// The column of the result that a name within an expression means, unless it means a field.
    fn aliased(&mut self, name: &Ident) -> Result<Option<NodeId>> {
        if !self.names.prefers_aliases {
            let wanted = step(name);
            let is_alias = self
                .aliases
                .iter()
                .any(|alias| is_named(&wanted, &alias.name) && !alias.yields_to_field);
            if !is_alias
                || is_built_in(&wanted)
                || self.names.relations.clone().iter().any(|relation| self.has(relation, &wanted))
            {
                return Ok(None);
            }
        }
        let Some(Alias { id, size, mentioned, yields_to_field: false, .. }) =
            self.alias(name)?.cloned()
        else {
            return Ok(None);
        };
        self.names.mentioned.extend(mentioned);
        if self.names.prefers_aliases {
            self.names.preferred.push(name.clone());
        } else {
            self.hide_field(name);
            self.expand(size)?;
        }
        Ok(Some(id))
    }

    /// The path that `table.name…` means. As in DuckDB, the column `name` takes precedence over a member of a column called
    /// `table`.
    fn qualified<'s>(&mut self, relation: &Relation, steps: &'s [Step], expr: &Expr) -> &'s [Step] {
        let can_be_field = relation.name_can_be_field && !steps[..2].iter().any(is_built_in);
        let Some(table) = relation.table.filter(|_| can_be_field) else { return &steps[1..] };
        let (nested, plain) = (&steps[..2], &steps[1..2]);
        let is_nested = self.is_sampled(table, nested) && !self.is_sampled(table, plain);
        self.scan(table)
            .hidden
            .entry(field(if is_nested { plain } else { nested }))
            .or_insert_with(|| ambiguity::table_or_field(&excerpt(expr)));
        if is_nested { steps } else { &steps[1..] }
    }

    pub(super) fn column(&mut self, expr: &Expr) -> Result<NodeId> {
        if let Expr::Identifier(name) = expr
            && let Some(id) = self.aliased(name)?
        {
            return Ok(id);
        }
        let mut steps = Vec::new();
        self.collect_steps(expr, &mut steps)?;
        if self.is_postgres() {
            self.settle_start(&mut steps);
        }
        let (steps, relation) =
            match self.names.relations.iter().find(|one| one.qualifies(&steps)).cloned() {
                Some(relation) => (self.qualified(&relation, &steps, expr), relation),
                None => (&steps[..], self.owner(&steps, expr)?),
            };
        let id = self.read(&relation, steps, expr)?;
        self.expand(self.graph.size(id) - 1)?;
        match steps {
            [first, _] if !is_named(first, "_value") => {}
            [name] | [_, name] => {
                self.names.mentioned.extend(name.name().map(<[u8]>::to_ascii_lowercase))
            }
            _ => {}
        }
        Ok(self.label(id, expr))
    }

    fn collect_steps(&mut self, expr: &Expr, steps: &mut Vec<Step>) -> Result<()> {
        match expr {
            Expr::Identifier(name) => steps.push(step(name)),
            Expr::CompoundIdentifier(names) => steps.extend(names.iter().map(step)),
            Expr::CompoundFieldAccess { root, access_chain } => {
                self.collect_steps(root, steps)?;
                for access in access_chain {
                    match access {
                        AccessExpr::Dot(name) => self.collect_steps(name, steps)?,
                        AccessExpr::Subscript(Subscript::Index { index }) => {
                            steps.push(match self.constant(index, "a subscript")? {
                                Value::Text(name) => Step::Exact(name.to_vec()),
                                _ => Step::Index(
                                    self.count(index, "a position in an array")? as usize
                                ),
                            })
                        }
                        AccessExpr::Subscript(Subscript::Slice { .. }) => {
                            return unsupported("a slice of an array");
                        }
                    }
                }
            }
            other => return unsupported(format_args!("a path through {other}")),
        }
        Ok(())
    }
}
