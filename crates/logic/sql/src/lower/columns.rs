//! Names: fields, paths and aliases.

use super::state::{Alias, Lowering};
use crate::error::{Result, excerpt, refuse, unsupported};
use crate::graph::{Node, NodeId};
use isotherm_plan::batch::{Field, Records, Step};
use isotherm_plan::value::Value;
use sqlparser::ast::{AccessExpr, Expr, Ident, Subscript};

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

    pub(super) fn column(&mut self, expr: &Expr) -> Result<NodeId> {
        if let Expr::Identifier(name) = expr
            && let Some(alias) = self.alias(name)?
            && !alias.yields_to_field
        {
            return Ok(alias.id);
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
                rest
            }
            all => all,
        };
        let node = match steps {
            [only] if is_named(only, "_key") => Node::Key,
            [only] if is_named(only, "_value") => Node::Field(Field::Value),
            [first, path @ ..] if is_named(first, "_value") => {
                Node::Field(Field::Path(path.to_vec(), Records::All))
            }
            path => Node::Field(Field::Path(path.to_vec(), Records::All)),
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
