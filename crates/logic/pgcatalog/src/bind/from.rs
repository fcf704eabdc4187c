//! The `FROM` clause.

use super::join_order::Unordered;
use super::state::{Binder, Field, qualified, rename};
use crate::cell::IntoDatum;
use crate::constraints;
use crate::content::{CONTENTS, Content, EMPTY, KEYWORD_LIST};
use crate::error::{Result, fail, unsupported};
use crate::kind::{BOOL, INT8, Kind, TEXT};
use crate::schema::functions::{Class, FUNCTIONS};
use crate::schema::relations::{Relation, is_system_schema};
use crate::tree::{Node, Op, QueryId, Source, Step};
use isotherm_pgtypes::Scalar;
use sqlparser::ast::{
    JoinConstraint, JoinOperator as J, ObjectName, TableAlias, TableFactor, TableWithJoins,
};
use std::mem::{replace, swap};
use std::rc::Rc;

/// The steps that produce the rows of a table, and its columns.
type FromItem = (Unordered, Vec<(String, Node)>);

impl Binder {
    pub fn joined(&mut self, tables: &TableWithJoins) -> Result<Unordered> {
        let first = self.scope.fields.len();
        let mut left = self.factor(&tables.relation)?;
        for join in &tables.joins {
            let (constraint, is_outer, is_right) = match &join.join_operator {
                _ if join.global => return Err(unsupported("GLOBAL JOIN")),
                J::Join(on) | J::Inner(on) | J::CrossJoin(on) => (on, false, false),
                J::Left(on) | J::LeftOuter(on) => (on, true, false),
                J::Right(on) | J::RightOuter(on) => (on, true, true),
                _ => return Err(unsupported("other joins than inner, cross, left and right ones")),
            };
            let middle = self.scope.fields.len();
            let mut right = self.factor(&join.relation)?;
            if is_right {
                swap(&mut left, &mut right);
            }
            let hidden = replace(&mut self.scope.hidden, first);
            match constraint {
                JoinConstraint::On(condition) => right.require(self.condition(condition)?),
                JoinConstraint::Using(names) => {
                    for (at, name) in names.iter().enumerate() {
                        right.require(self.merge(
                            qualified(name)?.1,
                            first + at,
                            middle + at,
                            is_right,
                        )?);
                    }
                }
                JoinConstraint::None if matches!(join.join_operator, J::CrossJoin(_)) => {}
                _ => return Err(unsupported("a join without ON or USING")),
            }
            self.scope.hidden = hidden;
            if is_outer {
                let optional = right.order()?;
                let (slots, uses) = (optional.slots, optional.uses);
                right = Step::new(Source::Optional(optional), slots, uses).into();
            }
            left.append(right);
        }
        Ok(left)
    }

    /// The condition for a name in `USING`. The fields of the two sides begin at `left` and `right`.
    fn merge(&mut self, name: &str, left: usize, right: usize, keeps_right: bool) -> Result<Node> {
        let (a, b) = self.scope.fields[left..].split_at_mut(right - left);
        let [Some(a), Some(b)] = [a, b].map(|side| {
            let mut found =
                side.iter_mut().filter(|field| !field.is_merged && *field.name == *name);
            let field = found.next().filter(|_| found.next().is_none())?;
            field.is_merged = true;
            Some(field.node.clone())
        }) else {
            fail!(UNDEFINED_COLUMN, "column \"{name}\" of USING must exist once on each side");
        };
        let node = self.unify(vec![a.clone(), b.clone()])?.0.swap_remove(keeps_right.into());
        self.scope
            .fields
            .insert(left, Field { table: "".into(), name: name.into(), node, is_merged: false });
        self.binary("=", a, b)
    }

    fn factor(&mut self, factor: &TableFactor) -> Result<Unordered> {
        let (name, alias, (join, mut columns)) = match factor {
            TableFactor::Table { with_hints, .. } if !with_hints.is_empty() => {
                return Err(unsupported(factor));
            }
            TableFactor::Table {
                name,
                alias,
                args: None,
                sample: None,
                version: None,
                with_ordinality: false,
                ..
            } => (qualified(name)?.1, alias, self.table(name)?),
            TableFactor::Table {
                name,
                alias,
                args: Some(sqlparser::ast::TableFunctionArgs { args, settings: None }),
                sample: None,
                with_ordinality,
                ..
            }
            | TableFactor::Function { name, alias, args, with_ordinality, lateral: _ } => {
                let (name, args) = (qualified(name)?.1, self.arguments(args)?);
                (name, alias, self.function_rows(name, args, alias.as_ref(), *with_ordinality)?)
            }
            TableFactor::UNNEST {
                alias, array_exprs, with_offset: false, with_ordinality, ..
            } => {
                let args = self.exprs(array_exprs)?;
                (
                    "unnest",
                    alias,
                    self.function_rows("unnest", args, alias.as_ref(), *with_ordinality)?,
                )
            }
            TableFactor::Derived { lateral, subquery, alias, sample: None } => {
                let hidden = replace(
                    &mut self.scope.hidden,
                    if *lateral { 0 } else { self.scope.fields.len() },
                );
                let query = self.query(subquery)?;
                self.scope.hidden = hidden;
                ("", alias, self.rows_of(query, Source::Query(query))?)
            }
            TableFactor::NestedJoin { table_with_joins, alias: None } => {
                return self.joined(table_with_joins);
            }
            _ => return Err(unsupported(factor)),
        };
        if let Some(alias) = alias {
            rename(&mut columns, alias)?;
        }
        let table: Rc<str> = alias.as_ref().map_or(name, |alias| &alias.name.value).into();
        for (name, node) in columns {
            self.spend_column(&name)?;
            self.scope.fields.push(Field {
                table: table.clone(),
                name: name.into(),
                node,
                is_merged: false,
            });
        }
        Ok(join)
    }

    fn table(&mut self, written: &ObjectName) -> Result<FromItem> {
        let (schema, name) = qualified(written)?;
        if let Some(named) = self.named.iter().rfind(|named| schema.is_none() && named.name == name)
        {
            return self.rows_of(
                named.query,
                named.round.map_or(Source::Query(named.query), Source::Round),
            );
        }
        match Relation::find(schema, name) {
            Some(relation) => {
                let content = CONTENTS
                    .iter()
                    .chain(constraints::CONTENTS)
                    .find(|content| content.relation == name);
                self.relation(content.unwrap_or(&EMPTY), &relation.columns)
            }
            None if schema.map_or(name.starts_with("pg_"), is_system_schema) => {
                fail!(
                    UNDEFINED_TABLE,
                    "relation \"{written}\" does not exist in Isotherm's catalog"
                )
            }
            None => fail!(
                FEATURE_NOT_SUPPORTED,
                "one statement cannot use both the catalog or its functions and the table {written}: send two statements, or in place of pg_typeof use \\gdesc in psql"
            ),
        }
    }

    fn relation(
        &mut self,
        content: &'static Content,
        columns: &[(&str, Kind)],
    ) -> Result<FromItem> {
        let slot = self.slot()?;
        let mut join = Unordered::from(Step::new(Source::Relation(content), 1 << slot, 0));
        let cells = |slot, names: &'static str| {
            names.split(' ').enumerate().map(move |(at, name)| (name, Op::Column(slot, at)))
        };
        let mut given: Vec<_> = cells(slot, content.given).collect();
        if let Some((names, row)) = content.per_column {
            let inner = self.slot()?;
            join.steps.push(Step::new(Source::Columns(slot, row), 1 << inner, 1 << slot));
            given.extend(cells(inner, names));
        }
        let fixed = content.fixed.split(' ').filter_map(|entry| entry.split_once('='));
        let fixed: Vec<_> = fixed
            .flat_map(|(names, value)| names.split(',').map(move |name| (name, value)))
            .collect();
        let columns = columns.iter().enumerate().map(|(at, &(name, kind))| {
            let value = match fixed.iter().find(|fixed| fixed.0 == name).map(|fixed| fixed.1) {
                Some(value) if kind == BOOL => (value == "t").cell(),
                Some(value) if kind.is_number() => value.parse::<i64>().ok().cell(),
                value => value.cell(),
            };
            let op = given
                .iter()
                .find(|given| given.0 == name)
                .map_or(Op::Fixed(slot, at, value), |given| given.1.clone());
            (name.to_owned(), Node::leaf(op, kind))
        });
        Ok((join, columns.collect()))
    }

    /// A source with the columns of `query`.
    pub fn rows_of(&mut self, query: QueryId, source: Source) -> Result<FromItem> {
        let (slot, query) = (self.slot()?, &self.queries[query]);
        let uses = if let Source::Round(round) = source { 1 << round } else { query.uses };
        let columns = query.columns.iter().enumerate();
        let columns = columns.map(|(at, (name, kind))| {
            (name.clone(), Node::leaf(Op::Column(slot, at), kind.settled()))
        });
        Ok((Step::new(source, 1 << slot, uses).into(), columns.collect()))
    }

    fn function_rows(
        &mut self,
        name: &str,
        args: Vec<Node>,
        alias: Option<&TableAlias>,
        is_numbered: bool,
    ) -> Result<FromItem> {
        if name == KEYWORD_LIST.relation && args.is_empty() && !is_numbered {
            return self
                .relation(&KEYWORD_LIST, &[("word", TEXT), ("catcode", Kind::One(Scalar::Char))]);
        }
        if FUNCTIONS
            .get(name)
            .is_some_and(|one| matches!(one.class, Class::Aggregate | Class::Window))
        {
            fail!(GROUPING_ERROR, "{name} is not allowed in FROM");
        }
        let (call, slot) = (self.apply(name, args)?, self.slot()?);
        let column = (
            alias.map_or(name, |alias| &alias.name.value).to_owned(),
            Node::leaf(Op::Column(slot, 0), call.kind),
        );
        let width = alias
            .filter(|_| matches!(call.op, Op::Fail(_)))
            .map_or(1, |alias| alias.columns.len().max(1));
        (0..width).try_for_each(|_| self.spend_column(&column.0))?;
        let mut columns = vec![column; width];
        columns.extend(
            is_numbered.then(|| ("ordinality".to_owned(), Node::leaf(Op::Column(slot, 1), INT8))),
        );
        let uses = call.uses;
        Ok((Step::new(Source::Function(call), 1 << slot, uses).into(), columns))
    }
}
