//! The clauses of a `SELECT` that use its tables.

use super::binder::{Binder, Bound};
use super::output_names::{SubqueryNames, output_name};
use super::rollup::Groupings;
use crate::error::{Result, excerpt, refuse, refuse_as, refuse_feature, unsupported};
use crate::graph::NodeId;
use crate::lower::{Alias, Lowering, is_called};
use crate::stages::Block;
use crate::syntax::{FromItem, Item, Select, TableRef, Term};
use isotherm_pgtypes::SqlState;
use isotherm_plan::expr::Op;
use isotherm_types::limits::{SQL_COLUMNS_MAX, SQL_NAME_BYTES_MAX, cut_to};
use sqlparser::ast::{Expr, Ident, Value};
use std::mem::take;

impl<'a> Binder<'a> {
    /// Binds the clauses after `FROM`. `block` already has the tables.
    pub(super) fn clauses(&mut self, select: &Select<'a>, mut block: Block) -> Result<Bound> {
        let lowering = &mut self.lowering;
        lowering.names.windows = select.windows.into();
        lowering.names.inputs = block.inputs.iter().map(|input| input.source).collect();
        block.offset = lowering.row_count(select.offset, "OFFSET")?.unwrap_or(0);
        block.limit = lowering.row_count(select.limit, "LIMIT")?;
        // Programs read such a result by names like `t.price`.
        let keeps_paths = self.depth == 1
            && matches!(select.from[..], [FromItem { table: TableRef::Stored(_), .. }]);
        let mut bound = Bound { block, ..Bound::default() };
        bound.add_outputs(select, lowering, keeps_paths, &self.subquery_names)?;

        // `WHERE` can use the aliases that have a value for each row. The alias of a window is refused later.
        let aliases = lowering.aliases.clone();
        lowering.aliases.retain(|alias| {
            !lowering.graph.has_aggregate(alias.id)
                || (lowering.graph.has_window(alias.id) && !alias.reads_own_name())
        });
        bound.block.conditions.extend(self.conditions(select.condition)?);
        self.lowering.aliases = aliases;

        let groupings = bound.group_and_order(select, &mut self.lowering)?;
        self.group(select, &mut bound.block, groupings.keys().to_vec())?;
        self.roll_up(select, &mut bound, &groupings)?;
        self.windows(select, &mut bound)?;
        bound.drop_duplicates(select, &self.lowering)?;
        self.distinct_on(select.distinct_on.len(), bound)
    }

    fn group(&mut self, select: &Select<'_>, block: &mut Block, keys: Vec<NodeId>) -> Result<()> {
        let mut shown = block.outputs.iter().chain(block.order.iter().map(|(id, _)| id));
        let has_totals =
            block.having.is_some() || shown.any(|id| self.lowering.graph.has_aggregate(*id));
        if block.inputs.is_empty() && has_totals && self.lowering.is_postgres() {
            // Without `FROM` there is one row to count, unless `WHERE` removes it.
            block.inputs = self.values(&[&[Expr::value(Value::Null)]])?.block.inputs;
        }
        if block.inputs.is_empty() {
            // The one group of no rows is the one row of the result.
            let conditions =
                Vec::from_iter(block.conditions.drain(..).map(|part| part.id).chain(block.having));
            (block.keys, block.having) =
                (Some(Vec::new()), Some(self.lowering.graph.call(Op::And, &conditions)));
        } else if has_totals || !keys.is_empty() {
            block.keys = Some(keys);
        } else if !select.group_by.is_empty() {
            block.keys = Some(block.outputs.clone());
        }
        Ok(())
    }
}

impl Bound {
    /// Binds the columns of the result. Later clauses can use their aliases.
    fn add_outputs(
        &mut self,
        select: &Select<'_>,
        lowering: &mut Lowering,
        keeps_paths: bool,
        subquery_names: &SubqueryNames,
    ) -> Result<()> {
        for item in &select.items {
            match *item {
                Item::Star(table) => self.add_star(table, &select.from, lowering)?,
                Item::Expr(expr, alias) => {
                    let before = lowering.names.expanded;
                    lowering.names.mentioned.clear();
                    let id = lowering.labelled(expr)?;
                    self.of_columns.extend((!lowering.names.mentioned.is_empty()).then_some(id));
                    let name = match (alias, expr) {
                        (Some(name), _) | (None, Expr::Identifier(name)) => name.value.clone(),
                        _ if lowering.is_postgres() => output_name(expr, subquery_names),
                        (None, Expr::CompoundIdentifier(path)) if !keeps_paths => {
                            path[path.len() - 1].value.clone()
                        }
                        _ => expr.to_string(),
                    };
                    if lowering.is_postgres() {
                        let is_new = !lowering
                            .names
                            .mentioned
                            .contains(name.to_ascii_lowercase().as_bytes());
                        lowering
                            .names
                            .unusable
                            .extend(alias.filter(|_| is_new).map(ToString::to_string));
                    } else if alias.is_some() {
                        let (size, mentioned) =
                            (lowering.names.expanded - before, take(&mut lowering.names.mentioned));
                        let mut alias = Alias {
                            name: name.clone(),
                            id,
                            yields_to_field: false,
                            mentioned,
                            size,
                        };
                        alias.yields_to_field =
                            !lowering.graph.has_aggregate(id) && alias.reads_own_name();
                        lowering.aliases.push(alias);
                    }
                    self.names.push(name);
                    self.block.outputs.push(id);
                }
            }
            if self.names.len() > SQL_COLUMNS_MAX {
                return refuse(format!(
                    "the result has more than {SQL_COLUMNS_MAX} columns: select fewer"
                ));
            }
        }
        self.names.iter_mut().for_each(|name| cut_to(name, SQL_NAME_BYTES_MAX));
        Ok(())
    }

    fn add_star(
        &mut self,
        table: Option<&Ident>,
        from: &[FromItem<'_>],
        lowering: &mut Lowering,
    ) -> Result<()> {
        let mut relations = lowering.names.relations.clone();
        if let Some(table) = table {
            relations.retain(|one| {
                one.name.as_ref().is_some_and(|name| match lowering.is_postgres() {
                    true => *name == table.value,
                    false => name.eq_ignore_ascii_case(&table.value),
                })
            });
            if relations.is_empty() {
                return unsupported(format_args!("{table}.*, which names no table of FROM,"));
            }
        } else if relations.is_empty() {
            return refuse_as(SqlState::SYNTAX_ERROR, "* needs a table: add FROM");
        }
        let mut start = 0;
        for (relation, item) in relations.iter().zip(from) {
            if !item.is_joined {
                start = self.names.len();
            } else if lowering.is_postgres() {
                self.move_to(start, &relation.shared);
            }
            for (name, id) in lowering.star(relation) {
                if table.is_some() || !relation.shared.iter().any(|own| is_called(own, &name)) {
                    self.block.outputs.push(lowering.label(id, &name));
                    self.of_columns.push(id);
                    self.names.push(name);
                }
            }
            self.is_blank |= relation.is_blank || lowering.is_empty_table(relation);
            self.is_sampled |= relation.is_sampled;
            self.stars.extend(&relation.stars);
        }
        Ok(())
    }

    /// Moves the `shared` columns of `USING` to the `start` of their join, as PostgreSQL does.
    fn move_to(&mut self, start: usize, shared: &[Ident]) {
        for name in shared.iter().rev() {
            if let Some(at) = self.names[start..].iter().position(|own| is_called(name, own)) {
                self.names[start..=start + at].rotate_right(1);
                self.block.outputs[start..=start + at].rotate_right(1);
            }
        }
    }

    /// Binds `HAVING`, `DISTINCT ON`, `ORDER BY` and `GROUP BY`. Returns the keys of `GROUP BY`.
    fn group_and_order(
        &mut self,
        select: &Select<'_>,
        lowering: &mut Lowering,
    ) -> Result<Groupings> {
        lowering.names.prefers_aliases = true;
        self.block.having = select.having.map(|having| lowering.condition(having)).transpose()?;
        let in_having = take(&mut lowering.names.preferred);
        for key in select.distinct_on {
            let ids = self.term(&Term::Expr(key), lowering, "DISTINCT ON")?;
            self.block.order.push((ids[0], Default::default()));
        }
        for (term, direction) in &select.order_by {
            let ids = self.term(term, lowering, "ORDER BY")?;
            self.block.order.extend(ids.into_iter().map(|id| (id, *direction)));
        }
        // In `ORDER BY` the standard prefers the alias too.
        lowering.names.preferred.clear();
        // In `sum(x) AS x … GROUP BY x`, only the field can be meant.
        lowering
            .aliases
            .retain(|alias| !(lowering.graph.has_aggregate(alias.id) && alias.reads_own_name()));
        let mut groupings = Groupings::default();
        for term in &select.group_by {
            if let Term::Expr(Expr::Rollup(levels)) = term {
                let mut all = vec![Vec::new(); levels.len()];
                for (ids, level) in all.iter_mut().zip(levels) {
                    for key in level {
                        ids.extend(self.term(&Term::Expr(key), lowering, "GROUP BY")?);
                    }
                }
                groupings.roll_up(&all)?;
                continue;
            }
            let ids = self.term(term, lowering, "GROUP BY")?;
            let is_key = |id: &NodeId| {
                !matches!(term, Term::All)
                    || !(lowering.graph.has_aggregate(*id)
                        || lowering.graph.has_window(*id)
                        || (lowering.graph.sources(*id) == 0 && !self.of_columns.contains(id)))
            };
            groupings.extend(&Vec::from_iter(ids.into_iter().filter(is_key)));
        }
        let mut ambiguous = take(&mut lowering.names.preferred);
        // `HAVING` could mean a field only if the rows are grouped by it.
        ambiguous.extend(
            in_having.into_iter().filter(|name| lowering.is_field_among(name, groupings.keys())),
        );
        for name in &ambiguous {
            lowering.hide_field(name);
        }
        self.block.aliases.extend(
            lowering
                .aliases
                .iter()
                .filter(|alias| !alias.yields_to_field)
                .map(|alias| alias.name.clone()),
        );
        Ok(groupings)
    }

    fn drop_duplicates(&mut self, select: &Select<'_>, lowering: &Lowering) -> Result<()> {
        let Block { outputs, order, keys, is_distinct, .. } = &mut self.block;
        if select.is_distinct {
            if order.iter().any(|(id, _)| lowering.graph.position(outputs, *id).is_none()) {
                return refuse_as(
                    SqlState("42P10"),
                    "with DISTINCT, ORDER BY can only use columns of the result",
                );
            }
            *is_distinct = true;
            keys.get_or_insert_with(|| outputs.clone());
        }
        Ok(())
    }

    /// The column of the result that a bare name means in PostgreSQL. Only `GROUP BY` prefers the column of a table.
    fn output(
        &self,
        name: &Ident,
        lowering: &mut Lowering,
        clause: &str,
    ) -> Result<Option<NodeId>> {
        let all = self.names.iter().zip(&self.block.outputs);
        let mut named = all.filter(|(own, _)| **own == name.value).map(|(_, id)| *id);
        let is_grouped = clause == "GROUP BY";
        let Some(id) = named.next().filter(|_| !(is_grouped && lowering.has_exact_column(name)))
        else {
            return Ok(None);
        };
        if named.any(|other| other != id) {
            return refuse_as(
                SqlState::AMBIGUOUS_COLUMN,
                format!(
                    "{clause} {} is ambiguous: rename a column of the result with AS",
                    excerpt(name)
                ),
            );
        }
        Ok(Some(id))
    }

    fn term(&self, term: &Term<'_>, lowering: &mut Lowering, clause: &str) -> Result<Vec<NodeId>> {
        let Term::Expr(expr) = term else { return Ok(self.block.outputs.clone()) };
        let mut expr = &**expr;
        while let Expr::Nested(inner) = expr {
            expr = inner;
        }
        if matches!(expr, Expr::Cube(_) | Expr::GroupingSets(_)) {
            return refuse_feature(
                "CUBE and GROUPING SETS are not supported: write ROLLUP, or a query for each grouping, with UNION ALL between them",
            );
        }
        if let Expr::Identifier(name) = expr
            && lowering.is_postgres()
        {
            let output = self.output(name, lowering, clause)?;
            return Ok(vec![output.map_or_else(|| lowering.labelled(expr), Ok)?]);
        }
        if let Expr::Identifier(name) = expr
            && let Some(&Alias { id, .. }) = lowering.alias(name)?
        {
            if !lowering.is_field_among(name, &[id]) {
                lowering.names.preferred.push(name.clone());
            }
            return Ok(vec![id]);
        }
        // If several tables have such a column, the name means the one in the select list.
        if let (Expr::Identifier(name), [_, _, ..]) = (expr, &lowering.names.relations[..])
            && let [at] =
                Vec::from_iter((0..self.names.len()).filter(|at| is_called(name, &self.names[*at])))
                    [..]
            && lowering.is_field_among(name, &self.block.outputs[at..=at])
        {
            return Ok(vec![self.block.outputs[at]]);
        }
        let unsigned = if let Expr::UnaryOp { expr, .. } = expr { expr } else { expr };
        if !matches!(unsigned, Expr::Value(_)) {
            return Ok(vec![lowering.labelled(expr)?]);
        }
        let position = expr.to_string().parse::<usize>().ok();
        match position.and_then(|position| self.block.outputs.get(position.checked_sub(1)?)) {
            Some(id) => Ok(vec![*id]),
            None => refuse_as(
                SqlState("42P10"),
                format!(
                    "{clause} {} names no column: write a name without single quotes, or a position from 1 to {}",
                    excerpt(expr),
                    self.block.outputs.len()
                ),
            ),
        }
    }
}
