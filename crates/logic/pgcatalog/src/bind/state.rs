//! The names in scope, the types of parameters, and the limits of the binder.

use crate::cell::ReadDatum;
use crate::error::{Result, fail, too_complex, unsupported};
use crate::kind::{BOOL, Kind};
use crate::schema::functions::Class;
use crate::tree::{Body, EFFECT, Node, Op, Query, QueryId, Select, Slot, Slots};
use isotherm_pgtypes::{Type, WireFormat, Zone, decode};
use isotherm_sql::StepCounter;
use sqlparser::ast::{ObjectName, TableAlias};
use std::rc::Rc;

/// Most work of the binder, in visited nodes.
const WORK_MAX: usize = 1 << 20;
/// Most columns of a result, as in PostgreSQL.
pub(super) const COLUMNS_MAX: usize = 1664;

#[derive(Clone)]
pub(super) struct Field {
    pub table: Rc<str>,
    pub name: Rc<str>,
    pub node: Node,
    /// Whether `USING` has replaced the field, so that it is found only with the name of its table.
    pub is_merged: bool,
}

/// A `SELECT` that is being bound.
#[derive(Default)]
pub(super) struct Scope {
    pub fields: Vec<Field>,
    /// The number of fields that are out of scope, for `ON` and for a subquery that is not lateral.
    pub hidden: usize,
    /// The classes of calls over several rows that the current clause can have.
    pub admits: &'static [Class],
    pub select: Select,
}

/// A query of `WITH`.
pub(super) struct Named {
    pub name: String,
    pub query: QueryId,
    /// The slot of the previous round, while the query's own recursive part is bound.
    pub round: Option<Slot>,
}

#[derive(Default)]
pub(super) struct Binder {
    pub queries: Vec<Query>,
    pub parameters: Vec<Option<Type>>,
    pub scope: Scope,
    pub outer: Vec<Scope>,
    pub named: Vec<Named>,
    /// The columns that a subquery has read from a query around it.
    pub correlated: Vec<(QueryId, Node)>,
    pub depth: usize,
    /// Lets the caller pause or end the binder. The binder's own limit is lower than that of the counter.
    pub steps: StepCounter,
    slots: usize,
    work: usize,
}

impl Binder {
    pub fn spend(&mut self, work: usize) -> Result<()> {
        self.work = self.work.saturating_add(work);
        if self.work > WORK_MAX {
            return Err(too_complex());
        }
        self.steps.take(work);
        Ok(self.steps.check()?)
    }

    /// Charges the copy of a column, which keeps `*` and long names within a few MiB.
    pub fn spend_column(&mut self, name: &str) -> Result<()> {
        self.spend(96 + name.len())
    }

    pub fn slot(&mut self) -> Result<Slot> {
        self.slots += 1;
        if self.slots < Slots::BITS as usize { Ok(self.slots) } else { Err(too_complex()) }
    }

    pub fn add(
        &mut self,
        body: Body,
        columns: Vec<(String, Kind)>,
        uses: Slots,
    ) -> Result<QueryId> {
        if columns.len() > COLUMNS_MAX {
            return Err(too_complex());
        }
        columns.iter().try_for_each(|column| self.spend_column(&column.0))?;
        self.queries.push(Query { body, columns, uses: uses & !EFFECT });
        Ok(self.queries.len() - 1)
    }

    pub fn column(&mut self, table: Option<&str>, name: &str) -> Result<Node> {
        self.spend(
            self.outer.iter().chain([&self.scope]).map(|scope| scope.fields.len() / 64).sum(),
        )?;
        for (level, scope) in [&self.scope].into_iter().chain(self.outer.iter().rev()).enumerate() {
            let fields = scope.fields[scope.hidden..].iter();
            let mut fields = fields
                .filter(|field| table.map_or(!field.is_merged, |table| *field.table == *table));
            let mut found = fields.clone().filter(|field| *field.name == *name);
            match (found.next(), found.next(), table.zip(fields.next())) {
                (Some(field), None, _) => {
                    self.correlated
                        .extend((level > 0).then(|| (self.queries.len(), field.node.clone())));
                    return Ok(field.node.clone());
                }
                (Some(_), ..) => {
                    fail!(AMBIGUOUS_COLUMN, "column reference \"{name}\" is ambiguous")
                }
                // An unknown function has no declared columns.
                (.., Some((_, field)))
                    if field.node.kind == Kind::Opaque && field.name == field.table =>
                {
                    return Ok(field.node.clone());
                }
                (.., Some((table, _))) => {
                    fail!(UNDEFINED_COLUMN, "column {table}.{name} does not exist")
                }
                _ => {}
            }
        }
        match table {
            Some(table) => {
                fail!(UNDEFINED_TABLE, "missing FROM-clause entry for table \"{table}\"")
            }
            None => fail!(UNDEFINED_COLUMN, "column \"{name}\" does not exist"),
        }
    }

    /// A cast. It gives a parameter its type, if that has none yet.
    pub fn cast(&mut self, mut node: Node, to: Kind) -> Result<Node> {
        match (&node.op, node.kind) {
            (Op::Parameter(at), Kind::Untyped) => {
                node.kind = (*self.parameters[*at].get_or_insert(to.announced())).into()
            }
            (Op::Constant(value), _) if value.is_null() => node.kind = to,
            // Times and the names of objects depend on the facts.
            (Op::Constant(value), Kind::Untyped)
                if to == BOOL || to.is_number() && !matches!(to, Kind::Reg(_)) =>
            {
                let value = decode(
                    to.announced(),
                    WireFormat::Text,
                    value.text().as_bytes(),
                    &Zone::default(),
                )?;
                return Ok(Node::leaf(Op::Constant(value), to));
            }
            _ => {}
        }
        Ok(if node.kind == to { node } else { Node::new(Op::Cast, vec![node], to) })
    }

    /// An implicit cast.
    pub fn coerce(&mut self, node: Node, to: Kind) -> Result<Node> {
        if node.kind.common(to).is_none() {
            fail!(DATATYPE_MISMATCH, "an argument must be of type {to}, not {}", node.kind);
        }
        self.cast(node, to)
    }

    /// Converts nodes to their common type.
    pub fn unify(&mut self, nodes: Vec<Node>) -> Result<(Vec<Node>, Kind)> {
        let kind =
            nodes.iter().try_fold(Kind::Untyped, |kind, node| common(kind, node.kind))?.settled();
        Ok((nodes.into_iter().map(|node| self.cast(node, kind)).collect::<Result<_>>()?, kind))
    }
}

pub(super) fn common(a: Kind, b: Kind) -> Result<Kind> {
    match a.common(b) {
        Some(kind) => Ok(kind),
        None => fail!(DATATYPE_MISMATCH, "types {a} and {b} cannot be matched"),
    }
}

/// The schema and the last part of a name. A database before them is not checked, because there is only one.
pub(super) fn qualified(name: &ObjectName) -> Result<(Option<&str>, &str)> {
    let parts: Option<Vec<_>> =
        name.0.iter().map(|part| Some(&part.as_ident()?.value[..])).collect();
    match parts.as_deref() {
        Some(&[name]) => Ok((None, name)),
        Some(&[schema, name] | &[_, schema, name]) => Ok((Some(schema), name)),
        _ => Err(unsupported(format_args!("the name {name}"))),
    }
}

pub(super) fn rename<T>(columns: &mut [(String, T)], alias: &TableAlias) -> Result<()> {
    if alias.at.is_some() || alias.columns.iter().any(|column| column.data_type.is_some()) {
        return Err(unsupported(format_args!("the alias {alias}")));
    }
    if alias.columns.len() > columns.len() {
        fail!(SYNTAX_ERROR, "{} has only {} columns", alias.name, columns.len());
    }
    for (column, new) in columns.iter_mut().zip(&alias.columns) {
        column.0.clone_from(&new.name.value);
    }
    Ok(())
}
