//! Finds the table that a name belongs to. Rows have no schema, so where a name can belong to several, their samples decide.

use super::state::{Lowering, Relation};
use crate::ambiguity;
use crate::error::{Result, excerpt, refuse, refuse_as, refuse_feature};
use crate::graph::{Node, NodeId, SourceId};
use crate::kinds::is_text;
use crate::sample::Sample;
use crate::stages::{Scan, Source};
use isotherm_pgtypes::SqlState;
use isotherm_plan::batch::{Field, Records, Step};
use isotherm_plan::similar;
use isotherm_plan::value::Value;
use sqlparser::ast::Ident;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;

pub(super) fn step(name: &Ident) -> Step {
    let bytes = name.value.clone().into_bytes();
    if name.quote_style.is_some() { Step::Exact(bytes) } else { Step::AnyCase(bytes) }
}

pub(super) fn is_named(step: &Step, name: &str) -> bool {
    match step {
        Step::AnyCase(own) => own.eq_ignore_ascii_case(name.as_bytes()),
        other => other.name() == Some(name.as_bytes()),
    }
}

pub(super) fn is_built_in(step: &Step) -> bool {
    is_named(step, "_key") || is_named(step, "_value")
}

/// The column that every declared table has, unless it declares one with this name.
pub(super) const WRITTEN_AT: &str = "_written_at";

pub(super) fn field(path: &[Step]) -> Field {
    Field::Path(path.to_vec(), Records::All)
}

pub(crate) fn is_called(written: &Ident, name: &str) -> bool {
    is_named(&step(written), name)
}

impl Relation {
    /// Whether a path begins with the name of this relation.
    pub(super) fn qualifies(&self, steps: &[Step]) -> bool {
        steps.get(1).and_then(Step::name).is_some()
            && self.name.as_ref().is_some_and(|name| is_named(&steps[0], name))
    }

    /// The columns with exactly this name, or else those with another letter case.
    pub(super) fn columns_named(&self, wanted: &Step) -> Vec<NodeId> {
        let is_exact = |name: &str| wanted.name() == Some(name.as_bytes());
        let has_exact = self.columns.iter().any(|(name, _)| is_exact(name));
        let fits = |name: &str| if has_exact { is_exact(name) } else { is_named(wanted, name) };
        self.columns.iter().filter(|(name, _)| fits(name)).map(|(_, id)| *id).collect()
    }

    pub(super) fn shown(&self) -> String {
        excerpt(self.name.as_deref().unwrap_or("the subquery"))
    }
}

impl Lowering {
    pub fn scan(&mut self, table: SourceId) -> &mut Scan {
        let Source::Table(scan) = &mut self.sources[table] else { unreachable!("it is stored") };
        scan
    }

    /// The sample of a table. If the caller has not provided it, it is empty and is noted as [missed](Self::missed).
    pub fn sample(&mut self, table: SourceId) -> Arc<Sample> {
        let Some(span) = self.scan(table).authorized.clone() else { return Arc::default() };
        self.samples.get(&span).cloned().unwrap_or_else(|| {
            self.missed.insert(span);
            Arc::default()
        })
    }

    /// Whether the relation is a table whose columns are unknown, because it has no rows.
    pub fn is_empty_table(&mut self, relation: &Relation) -> bool {
        !relation.is_declared && relation.table.is_some_and(|table| self.sample(table).rows() == 0)
    }

    pub(super) fn is_sampled(&mut self, table: SourceId, path: &[Step]) -> bool {
        let fits = |(step, name): (&Step, &Vec<u8>)| is_named(step, &String::from_utf8_lossy(name));
        self.sample(table)
            .paths()
            .any(|own| own.len() == path.len() && path.iter().zip(own).all(fits))
    }

    pub(super) fn has(&mut self, relation: &Relation, name: &Step) -> bool {
        !relation.columns_named(name).is_empty()
            || relation.table.is_some_and(|table| {
                is_built_in(name)
                    || (relation.is_declared && is_named(name, WRITTEN_AT))
                    || self.is_sampled(table, std::slice::from_ref(name))
            })
    }

    /// Finds the table of a path that does not begin with the name of a table.
    pub(super) fn owner(&mut self, steps: &[Step], written: &dyn Display) -> Result<Rc<Relation>> {
        let (mut own, outer) = (self.names.relations.clone(), self.outer.clone());
        own.retain(|one| !one.shared.iter().any(|name| is_named(&steps[0], &name.value)));
        let names_outer = outer.iter().any(|one| one.qualifies(steps));
        if own.len() == 1
            && !names_outer
            && outer.iter().all(|one| one.table.is_none() && one.columns.is_empty())
        {
            return Ok(own.remove(0));
        }
        let written = excerpt(written);
        match &Vec::from_iter(own.iter().filter(|one| self.has(one, &steps[0])))[..] {
            [] => {}
            [only] => {
                let others = own.iter().filter(|one| !one.is_declared && !Rc::ptr_eq(one, only));
                for table in others.filter_map(|one| one.table) {
                    if self.sample(table).is_partial() {
                        let error = ambiguity::of_later_rows(&written, &only.shown());
                        self.scan(table).hidden.entry(field(&steps[..1])).or_insert(error);
                    }
                }
                return Ok(Rc::clone(only));
            }
            [first, second, ..] => {
                let (first, second) = (first.shown(), second.shown());
                return refuse_as(
                    SqlState::AMBIGUOUS_COLUMN,
                    format!(
                        "{written} is ambiguous, because both {first} and {second} have it: write the name of its table and a point before it"
                    ),
                );
            }
        }
        let empty = own.iter().find(|one| one.is_blank || self.is_empty_table(one));
        // Whatever the name means, an inner join with an empty table has no rows.
        let can_have_rows = empty.is_none_or(|one| one.is_optional);
        if names_outer || (can_have_rows && outer.iter().any(|one| self.has(one, &steps[0]))) {
            return refuse_feature(format!(
                "{written} belongs to a table outside of its subquery, and a correlated subquery is not supported: group the subquery by the columns that it compares and join it, or write IN or a window; if a table of the subquery is meant, write its name before the column"
            ));
        }
        match (empty, &own[..]) {
            (_, [only]) => Ok(only.clone()),
            (Some(empty), _) => {
                for table in own.iter().filter(|one| !one.is_declared).filter_map(|one| one.table) {
                    let error = ambiguity::of_empty_table(&written, &empty.shown());
                    self.scan(table).hidden.entry(field(&steps[..1])).or_insert(error);
                }
                Ok(empty.clone())
            }
            (None, []) => refuse_as(
                SqlState::UNDEFINED_COLUMN,
                format!(
                    "the column {written} needs a table: add FROM, or write text in single quotes"
                ),
            ),
            _ => {
                let names =
                    Vec::from_iter(own.iter().flat_map(|one| self.star(one)).map(|own| own.0));
                let later = match own.iter().any(|one| one.is_sampled) {
                    true => {
                        " (if only rows after the sample have it, write the name of its table before it)"
                    }
                    false => "",
                };
                refuse_as(
                    SqlState::UNDEFINED_COLUMN,
                    format!(
                        "no table that can be used here has the column {written}{later}; {}",
                        advice(&written, &names)
                    ),
                )
            }
        }
    }

    /// The columns that `*` stands for.
    pub fn star(&mut self, relation: &Relation) -> Vec<(String, NodeId)> {
        let (Some(table), []) = (relation.table, &relation.columns[..]) else {
            return relation.columns.clone();
        };
        let columns = self.sample(table).columns();
        let node = |own| if own == Field::Key { Node::Key(table) } else { Node::Field(table, own) };
        columns.into_iter().map(|(name, own)| (name, self.graph.add(node(own)))).collect()
    }

    /// Whether every column with this name only passes on the field of the same name in the table of the relation.
    fn are_own_fields(&self, relation: &Relation, wanted: &Step) -> bool {
        let mut named = relation.columns.iter().filter(|(name, _)| is_named(wanted, name));
        relation.table.is_some_and(|table| {
            named.all(|(name, id)| {
                *self.graph.node(*id)
                    == Node::Field(table, field(&[Step::Exact(name.clone().into())]))
            })
        })
    }

    /// The node of a path within a table.
    pub(super) fn read(
        &mut self,
        relation: &Relation,
        steps: &[Step],
        written: &dyn Display,
    ) -> Result<NodeId> {
        let mut named = relation.columns_named(&steps[0]);
        // `*` has a column for each letter case of a field, and a name without quotes means them all.
        let table = relation.table.filter(|_| !relation.is_declared || is_built_in(&steps[0]));
        if !is_built_in(&steps[0]) && table.is_some() && self.are_own_fields(relation, &steps[0]) {
            named.clear();
        } else if relation.is_sampled && relation.table.is_none() {
            let all = relation.columns.iter().filter(|(name, _)| is_named(&steps[0], name));
            named = all.map(|(_, id)| *id).collect();
        }
        let rest = &steps[1..];
        if let Some(table) = table.filter(|_| is_named(&steps[0], "_value")) {
            let is_field =
                |id: &NodeId| matches!(self.graph.node(*id), Node::Field(_, Field::Path(..)));
            // Otherwise a declared field would be text here, and sort by its bytes.
            if let [only] = rest
                && self.is_postgres()
                && relation.columns_named(only).iter().any(is_field)
            {
                return self.read(relation, rest, written);
            }
            // Writing `_value.name` allows a field that no row has.
            self.scan(table).described.insert(field(rest));
        }
        let node = match (named.first(), table) {
            (Some(id), _) if named.iter().any(|other| other != id) => {
                return refuse_as(
                    SqlState::AMBIGUOUS_COLUMN,
                    format!(
                        "{} has several columns for {}: rename them with AS, or use double quotes if their letter case differs",
                        relation.shown(),
                        excerpt(written)
                    ),
                );
            }
            (Some(id), _) if rest.is_empty() => return Ok(*id),
            (Some(id), _) => match self.graph.node(*id) {
                Node::Field(table, Field::Value) => Node::Field(*table, field(rest)),
                Node::Field(table, Field::Path(own, _)) => {
                    let member = Node::Field(*table, field(&[own, rest].concat()));
                    return self.path_into(*id, member, written);
                }
                _ => {
                    return refuse(format!(
                        "{} is a path into a computed column: select it within the subquery",
                        excerpt(written)
                    ));
                }
            },
            (None, Some(table)) => match steps {
                [only] if is_named(only, "_key") => Node::Key(table),
                [only] if is_named(only, "_value") => Node::Field(table, Field::Value),
                [first, ..] if is_named(first, "_value") => Node::Field(table, field(rest)),
                _ => Node::Field(table, field(steps)),
            },
            (None, None)
                if let (Some(table), [only]) = (relation.table, steps)
                    && is_named(only, WRITTEN_AT) =>
            {
                Node::Field(table, Field::WrittenAt)
            }
            (None, None) if relation.is_blank => Node::Constant(Value::Null),
            (None, None) => {
                let name = excerpt(String::from_utf8_lossy(steps[0].name().unwrap_or_default()));
                let names = Vec::from_iter(relation.columns.iter().map(|own| own.0.clone()));
                let advice = match self.names.unusable.contains(&excerpt(written)) {
                    true => "an alias only works as a whole entry of ORDER BY or GROUP BY: repeat its expression".to_owned(),
                    false => advice(&name, &names),
                };
                // PostgreSQL takes the first of several names for a table.
                let state = match rest {
                    [] => SqlState::UNDEFINED_COLUMN,
                    _ => SqlState::UNDEFINED_TABLE,
                };
                let why = format!("{} has no column {name}; {advice}", relation.shown());
                return refuse_as(state, why);
            }
        };
        Ok(self.graph.add(node))
    }

    /// The condition that `USING` stands for, between the tables so far and the `next`.
    pub fn shared_column(&mut self, next: &Relation, name: &Ident) -> Result<NodeId> {
        let steps = [step(name)];
        let earlier = self.owner(&steps, name)?;
        let sides = [self.read(&earlier, &steps, name)?, self.read(next, &steps, name)?];
        let sides = sides.map(|id| self.label(id, name));
        // PostgreSQL would give the shared column the wider type, and here it is the earlier one.
        if let Some(own) = self.type_of(sides[0]).filter(|own| !is_text(own.scalar))
            && !self.graph.scalar(sides[1]).is_none_or(is_text)
            && self.common_type(&sides)? != Some(own.scalar)
        {
            return refuse_feature(format!(
                "USING ({}) is not supported between {own} and a wider type: join with ON, or cast the column",
                excerpt(name)
            ));
        }
        self.equal(sides)
    }
}

fn advice(typed: &str, names: &[String]) -> String {
    let names = Vec::from_iter(names.iter().map(excerpt));
    similar::advice(typed, &Vec::from_iter(names.iter().map(String::as_str)), |name| name)
}
