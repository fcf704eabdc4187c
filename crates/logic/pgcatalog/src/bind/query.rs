//! `WITH`, `VALUES` and set operations.

use super::select::Tail;
use super::state::{Binder, Named, common, rename};
use crate::error::{Result, fail, unsupported};
use crate::kind::Kind;
use crate::tree::{Body, Node, QueryId, Tree, uses};
use isotherm_pgtypes::{Scalar, Type};
use isotherm_sql::{Checkpoint, StepCounter};
use sqlparser::ast::{self, Cte, SetExpr, SetOperator, SetQuantifier};

pub(crate) fn bind(
    query: &ast::Query,
    parameters: Vec<Option<Type>>,
    checkpoint: Checkpoint,
) -> Result<Tree> {
    let mut binder = Binder::default();
    binder.parameters = parameters;
    binder.steps = StepCounter::new(checkpoint);
    let root = binder.query(query)?;
    let parameters =
        binder.parameters.iter().map(|one| one.unwrap_or(Scalar::Text.into())).collect();
    Ok(Tree { queries: binder.queries, root, parameters })
}

fn keeps_all(quantifier: SetQuantifier) -> Result<bool> {
    match quantifier {
        SetQuantifier::All => Ok(true),
        SetQuantifier::Distinct | SetQuantifier::None => Ok(false),
        _ => Err(unsupported(quantifier)),
    }
}

impl Binder {
    pub fn query(&mut self, query: &ast::Query) -> Result<QueryId> {
        let (ast::Query { with, body, .. }, tail) = (query, Tail::new(query)?);
        let known = self.named.len();
        if let Some(with) = with {
            for cte in &with.cte_tables {
                if self.named[known..].iter().any(|named| named.name == cte.alias.name.value) {
                    fail!(SYNTAX_ERROR, "WITH defines {} more than once", cte.alias.name);
                }
                let query = self.named_query(cte, with.recursive)?;
                rename(&mut self.queries[query].columns, &cte.alias)?;
                self.named.push(Named { name: cte.alias.name.value.clone(), query, round: None });
            }
        }
        let id = match &**body {
            SetExpr::Select(select) => self.select(select, &tail)?,
            _ if tail.is_empty() => self.body(body)?,
            _ => {
                let inner = self.body(body)?;
                self.select_all(inner, &tail)?
            }
        };
        self.named.truncate(known);
        Ok(id)
    }

    fn named_query(&mut self, cte: &Cte, is_recursive: bool) -> Result<QueryId> {
        let query = &*cte.query;
        let is_plain = query.with.is_none() && Tail::new(query)?.is_empty();
        let (true, SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right }) =
            (is_recursive && is_plain, &*query.body)
        else {
            return self.query(query);
        };
        let (first, slot, keeps_all) =
            (self.body(left)?, self.slot()?, keeps_all(*set_quantifier)?);
        rename(&mut self.queries[first].columns, &cte.alias)?;
        self.named.push(Named {
            name: cte.alias.name.value.clone(),
            query: first,
            round: Some(slot),
        });
        let next = self.body(right)?;
        self.named.pop();
        let id = self.set(SetOperator::Union, keeps_all, first, next)?;
        if self.queries[id].uses & (1 << slot) != 0 {
            let mut pairs = self.queries[id].columns.iter().zip(&self.queries[first].columns);
            if let Some(((name, kind), _)) = pairs.find(|(all, first)| all.1 != first.1.settled()) {
                fail!(
                    DATATYPE_MISMATCH,
                    "cast the column \"{name}\" to {kind} in the first part of the recursive query"
                );
            }
            self.queries[id].uses &= !(1 << slot);
            self.queries[id].body = Body::Recursive { slot, keeps_all, first, next };
        }
        Ok(id)
    }

    fn body(&mut self, body: &SetExpr) -> Result<QueryId> {
        match body {
            SetExpr::Select(select) => self.select(select, &Tail::default()),
            SetExpr::Query(query) => self.query(query),
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                let (left, right) = (self.body(left)?, self.body(right)?);
                self.set(*op, keeps_all(*set_quantifier)?, left, right)
            }
            SetExpr::Values(values) => {
                let admitted = std::mem::take(&mut self.scope.admits);
                let rows = values
                    .rows
                    .iter()
                    .map(|row| self.exprs(&row.content))
                    .collect::<Result<_>>()?;
                self.scope.admits = admitted;
                self.values(rows)
            }
            SetExpr::Table(_) => Err(unsupported("TABLE: write SELECT * FROM")),
            _ => fail!(READ_ONLY_SQL_TRANSACTION, "the catalog can only be read"),
        }
    }

    fn set(
        &mut self,
        op: SetOperator,
        keeps_all: bool,
        left: QueryId,
        right: QueryId,
    ) -> Result<QueryId> {
        let (a, b) = (&self.queries[left], &self.queries[right]);
        if a.columns.len() != b.columns.len() {
            fail!(SYNTAX_ERROR, "each {op} query must have the same number of columns");
        }
        let (mut columns, uses) = (a.columns.clone(), a.uses | b.uses);
        for (at, (_, kind)) in columns.iter_mut().enumerate() {
            *kind = common(*kind, self.queries[right].columns[at].1)?.settled();
            for side in [left, right] {
                // This cast only gives a parameter its type. The machine converts the rows.
                if let Body::Select(select) = &self.queries[side].body {
                    self.cast(select.outputs[at].clone(), *kind)?;
                }
            }
        }
        self.add(Body::Set { op, keeps_all, left, right }, columns, uses)
    }

    pub fn values(&mut self, mut rows: Vec<Vec<Node>>) -> Result<QueryId> {
        let width = rows.first().map_or(0, Vec::len);
        if rows.iter().any(|row| row.len() != width) {
            fail!(SYNTAX_ERROR, "VALUES lists must all be the same length");
        }
        let (mut columns, mut used) = (Vec::<(String, Kind)>::new(), 0);
        for at in 0..width {
            let (nodes, kind) = self.unify(rows.iter().map(|row| row[at].clone()).collect())?;
            used |= uses(&nodes);
            rows.iter_mut().zip(nodes).for_each(|(row, node)| row[at] = node);
            columns.push((format!("column{}", at + 1), kind));
        }
        self.add(Body::Values(rows), columns, used)
    }
}
