//! The clauses of a `SELECT`.

use super::join_order::Unordered;
use super::state::{Binder, qualified};
use crate::error::{Result, fail, unsupported};
use crate::kind::INT8;
use crate::schema::functions::Class;
use crate::tree::{Body, Node, Op, Order, QueryId, Select, Source, uses};
use sqlparser::ast::{
    self, Distinct, Expr, Fetch, GroupByExpr, LimitClause, OrderBy, OrderByExpr, OrderByKind,
    OrderBySort, SelectItem, SelectItemQualifiedWildcardKind,
};
use std::mem::{replace, take};

type Outputs = [(String, Node)];

/// The clauses that follow the body of a query.
#[derive(Default)]
pub(super) struct Tail<'s> {
    order: &'s [OrderByExpr],
    limit: Option<&'s Expr>,
    offset: Option<&'s Expr>,
}

impl<'s> Tail<'s> {
    pub fn new(query: &'s ast::Query) -> Result<Self> {
        let foreign = || unsupported("FOR, SETTINGS or FORMAT");
        let ast::Query {
            with: _,
            body: _,
            order_by: order,
            limit_clause: limit,
            fetch,
            locks,
            for_clause: None,
            settings: None,
            format_clause: None,
            pipe_operators,
        } = query
        else {
            return Err(foreign());
        };
        if !locks.is_empty() || !pipe_operators.is_empty() {
            return Err(foreign());
        }
        let order = match order {
            None => &[][..],
            Some(OrderBy { kind: OrderByKind::Expressions(keys), interpolate: None }) => keys,
            Some(other) => return Err(unsupported(other)),
        };
        let (limit, offset) = match limit {
            None => (None, None),
            Some(LimitClause::LimitOffset { limit, offset, limit_by }) if limit_by.is_empty() => {
                (limit.as_ref(), offset.as_ref().map(|offset| &offset.value))
            }
            Some(other) => return Err(unsupported(other)),
        };
        let limit = match (limit, fetch) {
            (_, None) => limit,
            (None, Some(Fetch { with_ties: false, percent: false, quantity: Some(count) })) => {
                Some(count)
            }
            _ => return Err(unsupported("this FETCH: write LIMIT")),
        };
        Ok(Self { order, limit, offset })
    }

    pub fn is_empty(&self) -> bool {
        self.order.is_empty() && self.limit.or(self.offset).is_none()
    }
}

impl Binder {
    pub fn select(&mut self, select: &ast::Select, tail: &Tail<'_>) -> Result<QueryId> {
        let foreign = || unsupported("INTO, WINDOW, QUALIFY or the clauses of other dialects");
        let ast::Select {
            select_token: _,
            optimizer_hints: _,
            top_before_distinct: _,
            window_before_qualify: _,
            select_modifiers: None,
            top: None,
            exclude: None,
            into: None,
            prewhere: None,
            qualify: None,
            value_table_mode: None,
            flavor: ast::SelectFlavor::Standard,
            lateral_views,
            connect_by,
            cluster_by,
            distribute_by,
            sort_by,
            named_window,
            distinct,
            projection,
            from,
            selection,
            group_by: GroupByExpr::Expressions(groups, modifiers),
            having,
        } = select
        else {
            return Err(foreign());
        };
        if lateral_views.len()
            + connect_by.len()
            + cluster_by.len()
            + distribute_by.len()
            + sort_by.len()
            + named_window.len()
            + modifiers.len()
            > 0
        {
            return Err(foreign());
        }
        self.open(tail)?;
        let mut join = Unordered::default();
        for tables in from {
            join.append(self.joined(tables)?);
        }
        if let Some(condition) = selection {
            join.require(self.condition(condition)?);
        }
        self.scope.select.from = join.order()?;
        let first_subquery = self.queries.len();
        self.scope.admits = &[Class::Aggregate];
        self.scope.select.having =
            having.iter().map(|having| self.condition(having)).collect::<Result<_>>()?;
        self.scope.admits = &[Class::Aggregate, Class::Window, Class::Set];
        let mut outputs = Vec::new();
        for item in projection {
            outputs.extend(self.item(item)?);
        }
        self.scope.select.order = self.order(tail.order, Some(&outputs))?;
        self.scope.select.distinct = match distinct {
            None | Some(Distinct::All) => None,
            Some(Distinct::Distinct) => {
                Some(outputs.iter().map(|output| output.1.clone()).collect())
            }
            Some(Distinct::On(keys)) => {
                Some(keys.iter().map(|key| self.key(key, &outputs)).collect::<Result<_>>()?)
            }
        };
        if !groups.is_empty() || having.is_some() || !self.scope.select.aggregates.all.is_empty() {
            self.group(groups, &outputs, first_subquery)?;
        }
        self.close(outputs)
    }

    /// Sorts and limits the rows of another query.
    pub fn select_all(&mut self, query: QueryId, tail: &Tail<'_>) -> Result<QueryId> {
        self.open(tail)?;
        let (join, outputs) = self.rows_of(query, Source::Query(query))?;
        self.scope.select.from = join.order()?;
        self.scope.select.order = self.order(tail.order, Some(&outputs))?;
        self.close(outputs)
    }

    fn open(&mut self, tail: &Tail<'_>) -> Result<()> {
        self.outer.push(take(&mut self.scope));
        self.scope.select.limit = tail.limit.map(|count| self.typed(count, INT8)).transpose()?;
        self.scope.select.offset = tail.offset.map(|count| self.typed(count, INT8)).transpose()?;
        Ok(())
    }

    fn close(&mut self, outputs: Vec<(String, Node)>) -> Result<QueryId> {
        let mut select = replace(&mut self.scope, self.outer.pop().unwrap_or_default()).select;
        let columns;
        (columns, select.outputs) =
            outputs.into_iter().map(|(name, node)| ((name, node.kind), node)).unzip();
        select.slots |= select.from.slots;
        let others = select.groups.iter().flatten().chain(&select.limit).chain(&select.offset);
        let used = after_groups(&select)
            .into_iter()
            .chain(others)
            .fold(select.from.uses, |all, node| all | node.uses);
        let used =
            select.aggregates.all.iter().fold(used, |all, call| all | call.uses()) & !select.slots;
        self.add(Body::Select(Box::new(select)), columns, used)
    }

    fn item(&mut self, item: &SelectItem) -> Result<Vec<(String, Node)>> {
        let table = match item {
            SelectItem::UnnamedExpr(expr) => {
                let node = self.expr(expr)?;
                return Ok(vec![(self.label(expr, &node), node)]);
            }
            SelectItem::ExprWithAlias { expr, alias } => {
                return Ok(vec![(alias.value.clone(), self.expr(expr)?)]);
            }
            SelectItem::Wildcard(_) => None,
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                Some(qualified(name)?.1)
            }
            _ => return Err(unsupported(item)),
        };
        let fields = self
            .scope
            .fields
            .iter()
            .filter(|field| table.map_or(!field.is_merged, |table| *field.table == *table));
        let outputs: Vec<_> =
            fields.map(|field| (field.name.to_string(), field.node.clone())).collect();
        if outputs.is_empty() {
            fail!(UNDEFINED_TABLE, "missing FROM-clause entry for {item}");
        }
        outputs.iter().try_for_each(|output| self.spend_column(&output.0))?;
        Ok(outputs)
    }

    /// An expression, or an output by its position or name.
    fn key(&mut self, key: &Expr, outputs: &Outputs) -> Result<Node> {
        let output = match key {
            Expr::Identifier(name) => {
                let mut found = outputs.iter().filter(|output| output.0 == name.value);
                self.spend(found.clone().map(|output| output.1.size).sum())?;
                let first = found.next();
                if found.any(|other| Some(other) != first) {
                    fail!(AMBIGUOUS_COLUMN, "the name {name} is ambiguous");
                }
                first
            }
            Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(position, _), .. }) => {
                match position.parse().ok().and_then(|at: usize| outputs.get(at.checked_sub(1)?)) {
                    None => {
                        fail!(UNDEFINED_COLUMN, "position {position} is not in the select list")
                    }
                    output => output,
                }
            }
            Expr::Value(ast::ValueWithSpan {
                value: ast::Value::SingleQuotedString(_), ..
            }) => {
                fail!(SYNTAX_ERROR, "{key} is a constant: write a name in double quotes")
            }
            _ => None,
        };
        output.map_or_else(|| self.expr(key), |output| Ok(output.1.clone()))
    }

    pub fn order(&mut self, keys: &[OrderByExpr], outputs: Option<&Outputs>) -> Result<Order> {
        let mut order = Order::default();
        for key @ OrderByExpr { expr, options, with_fill } in keys {
            if with_fill.is_some() || matches!(options.sort, Some(OrderBySort::Using(_))) {
                return Err(unsupported(key));
            }
            let descends = matches!(options.sort, Some(OrderBySort::Desc));
            order.directions.push((descends, options.nulls_first.unwrap_or(descends)));
            order.keys.push(match outputs {
                Some(outputs) => self.key(expr, outputs)?,
                None => self.expr(expr)?,
            });
        }
        Ok(order)
    }

    /// The machine lets any row stand for its group, so this checks that nothing else can depend on the choice.
    fn group(&mut self, groups: &[Expr], outputs: &Outputs, first_subquery: QueryId) -> Result<()> {
        let mut keys = Vec::new();
        for key in groups {
            let is_field = matches!(key, Expr::Identifier(name) if self.scope.fields.iter().any(|field| *field.name == name.value));
            keys.push(if is_field { self.expr(key)? } else { self.key(key, outputs)? });
        }
        if uses(&keys) & self.scope.select.slots != 0 {
            fail!(
                GROUPING_ERROR,
                "GROUP BY cannot have an aggregate, a window or a function that returns rows"
            );
        }
        // As a primary key, `oid` decides the other columns of its relation.
        let mut varying = self.scope.select.from.slots;
        for step in &self.scope.select.from.steps {
            if matches!(step.source, Source::Relation(content) if content.given.starts_with("oid "))
                && keys
                    .iter()
                    .any(|key| key.uses == step.slots && matches!(key.op, Op::Column(_, 0)))
            {
                varying &= !step.slots;
            }
        }
        let mut open: Vec<_> = after_groups(&self.scope.select).into_iter().cloned().collect();
        open.extend(outputs.iter().map(|output| output.1.clone()));
        while let Some(node) = open.pop() {
            self.spend(1 + keys.len() * node.size / 16)?;
            if node.uses & varying == 0 || keys.contains(&node) {
                continue;
            }
            match node.op {
                Op::Column(..) | Op::Fixed(..) => {
                    let name = self
                        .scope
                        .fields
                        .iter()
                        .find(|field| field.node == node)
                        .map_or("", |field| &field.name);
                    fail!(
                        GROUPING_ERROR,
                        "column \"{name}\" must appear in the GROUP BY clause or be used in an aggregate function"
                    );
                }
                Op::Value(id) | Op::Exists(id) | Op::ArrayOf(id) | Op::In(id) => {
                    self.spend(self.correlated.len() / 16)?;
                    let read = self
                        .correlated
                        .iter()
                        .filter(|read| (first_subquery..=id).contains(&read.0));
                    open.extend(read.map(|read| read.1.clone()));
                }
                _ => {}
            }
            open.extend_from_slice(&node.args);
        }
        self.scope.select.groups = Some(keys);
        Ok(())
    }
}

/// The expressions that see groups, if there are any.
fn after_groups(select: &Select) -> Vec<&Node> {
    let mut lists = vec![&select.having, &select.order.keys, &select.outputs];
    lists.extend(&select.distinct);
    for call in select.windows.all.iter().chain(&select.sets.all) {
        lists.extend([&call.args, &call.filter, &call.partition, &call.order.keys]);
    }
    lists.into_iter().flatten().collect()
}
