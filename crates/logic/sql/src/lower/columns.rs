//! Names: fields, paths and aliases.

use super::state::{Alias, Lowering};
use crate::depth::TOKENS_MAX;
use crate::error::{Result, excerpt, refuse, unsupported};
use crate::graph::{Node, NodeId};
use crate::warning::Warning;
use isotherm_plan::batch::{Field, Records, Step};
use isotherm_plan::value::Value;
use sqlparser::ast::{AccessExpr, Expr, Ident, Subscript};

/// Each column can double the size of the one before it, by using its alias twice.
const EXPANDED_MAX: usize = 8 * TOKENS_MAX;

fn step(name: &Ident) -> Step {
    let bytes = name.value.clone().into_bytes();
    if name.quote_style.is_some() { Step::Exact(bytes) } else { Step::AnyCase(bytes) }
}

fn is_named(step: &Step, name: &str) -> bool {
    match step {
        Step::AnyCase(own) => own.eq_ignore_ascii_case(name.as_bytes()),
        other => other.name() == Some(name.as_bytes()),
    }
}

fn is_built_in(step: &Step) -> bool {
    is_named(step, "_key") || is_named(step, "_value")
}

fn field(path: &[Step]) -> Field {
    Field::Path(path.to_vec(), Records::All)
}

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

    /// Asks for a warning if a row has a field with the name of this alias.
    pub fn hide_field(&mut self, alias: &Ident) {
        self.names
            .hidden
            .entry(field(&[step(alias)]))
            .or_insert_with(|| Warning::hidden_by_alias(&excerpt(alias)));
    }

    /// Whether the field with this name is one of `keys`.
    pub fn is_field_among(&mut self, name: &Ident, keys: &[NodeId]) -> bool {
        let id = self.graph.add(Node::Field(field(&[step(name)])));
        self.graph.position(keys, id).is_some()
    }

    fn is_sampled(&mut self, path: &[Step]) -> bool {
        self.names.needs_sample = true;
        self.names.sampled.iter().any(|names| {
            names.len() == path.len()
                && path
                    .iter()
                    .zip(names)
                    .all(|(step, name)| is_named(step, &String::from_utf8_lossy(name)))
        })
    }

    /// The column of the result that a name within an expression means, unless it means a field.
    fn aliased(&mut self, name: &Ident) -> Result<Option<NodeId>> {
        if !self.names.prefers_aliases {
            let wanted = step(name);
            let is_alias = self
                .aliases
                .iter()
                .any(|alias| is_named(&wanted, &alias.name) && !alias.yields_to_field);
            if !is_alias || is_built_in(&wanted) || self.is_sampled(&[wanted]) {
                return Ok(None);
            }
        }
        let Some(&Alias { id, size, yields_to_field: false, .. }) = self.alias(name)? else {
            return Ok(None);
        };
        if self.names.prefers_aliases {
            self.names.preferred.push(name.clone());
        } else {
            self.hide_field(name);
            self.names.expanded += size;
            if self.names.expanded > EXPANDED_MAX {
                return refuse(
                    "the statement is too long with its aliases written out: simplify it",
                );
            }
        }
        Ok(Some(id))
    }

    /// The path that `table.name…` means. As in DuckDB, the column `name` precedes a part of the column `table`.
    fn qualified<'s>(&mut self, steps: &'s [Step], expr: &Expr) -> &'s [Step] {
        if !self.names.qualifier_can_be_field || steps[..2].iter().any(is_built_in) {
            return &steps[1..];
        }
        let (nested, plain) = (&steps[..2], &steps[1..2]);
        let is_nested = self.is_sampled(nested) && !self.is_sampled(plain);
        self.names
            .hidden
            .entry(field(if is_nested { plain } else { nested }))
            .or_insert_with(|| Warning::table_or_field(&excerpt(expr), is_nested));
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
        let Some(qualifier) = &self.qualifier else {
            return refuse(format!(
                "the column {} needs a table: add FROM, or write text in single quotes",
                excerpt(expr)
            ));
        };
        let steps = match &steps[..] {
            [first, rest @ ..]
                if is_named(first, qualifier) && rest.first().and_then(Step::name).is_some() =>
            {
                self.qualified(&steps, expr)
            }
            all => all,
        };
        let node = match steps {
            [only] if is_named(only, "_key") => Node::Key,
            [only] if is_named(only, "_value") => Node::Field(Field::Value),
            [first, path @ ..] if is_named(first, "_value") => Node::Field(field(path)),
            path => Node::Field(field(path)),
        };
        let id = self.graph.add(node);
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
