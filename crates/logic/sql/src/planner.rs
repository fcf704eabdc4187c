//! Resolves the clauses of a `SELECT`, and chooses its sink.

use crate::checks::{note_bounds, text_fields};
use crate::emit::{Emitter, Labels};
use crate::error::{Result, excerpt, refuse};
use crate::graph::{Node, NodeId};
use crate::lower::{Alias, Lowering};
use crate::sample::Sample;
use crate::select::{Item, Select, Term};
use crate::warning::Warning;
use isotherm_plan::batch::Field;
use isotherm_plan::expr::{Checks, Op};
use isotherm_plan::sink::{Aggregate, Function, Ranking};
use isotherm_plan::value::tuple::Direction;
use isotherm_plan::{Finish, Plan, Sink};
use isotherm_types::limits::{SQL_COLUMNS_MAX, SQL_NAME_BYTES_MAX, cut_to};
use sqlparser::ast::Expr;

/// A `SELECT` that is ready to run.
pub(crate) struct Planned {
    pub columns: Vec<String>,
    /// The aliases that are not also a field of their own expression.
    pub aliases: Vec<String>,
    pub plan: Plan,
    pub labels: Labels,
    /// For each field of the plan, its spelling if the statement names it.
    pub field_names: Vec<Option<String>>,
    pub finish: Option<(Finish, Labels)>,
    pub offset: u64,
    pub warnings: Vec<Warning>,
    /// Fields of the plan that a name was not taken for, each with the warning that is due if a row has it.
    pub hidden: Vec<(usize, Warning)>,
}

/// The clauses as nodes.
#[derive(Default)]
struct Resolved {
    outputs: Vec<NodeId>,
    condition: Option<NodeId>,
    /// `None` if rows are not grouped.
    keys: Option<Vec<NodeId>>,
    having: Option<NodeId>,
    order: Vec<(NodeId, Direction)>,
    /// How many of these keys the statement names. The others only break ties.
    named_keys: usize,
    /// With the rows that `OFFSET` skips.
    limit: u64,
}

pub(crate) fn plan(
    select: &Select,
    mut lowering: Lowering,
    condition: Option<NodeId>,
    sample: &Sample,
) -> Result<Planned> {
    let offset = select.offset.as_ref().map_or(Ok(0), |offset| lowering.count(offset, "OFFSET"))?;
    let limit = select
        .limit
        .as_ref()
        .map_or(Ok(u64::MAX), |limit| lowering.count(limit, "LIMIT"))?
        .saturating_add(offset);
    let star = if select.has_star() { sample.columns() } else { Vec::new() };
    let (columns, outputs) = outputs(select, &mut lowering, &star)?.into_iter().unzip();
    let mut resolved = Resolved { outputs, condition, limit, ..Resolved::default() };
    resolved.resolve(select, &mut lowering)?;

    let mut rows = Emitter::over_rows(&lowering.graph, lowering.context.namespace.len());
    rows.fields.extend(
        star.into_iter()
            .map(|(_, field)| field)
            .chain(select.has_star().then_some(Field::Unlisted))
            .map(|field| (field, None)),
    );
    let condition = resolved.condition.map(|id| rows.emit(id)).transpose()?;
    let mut finish = None;
    let sink = match (&resolved.keys, resolved.order[0]) {
        (Some(keys), _) => {
            let (emitted_keys, mut groups) =
                (rows.all(keys)?, Emitter::over_groups(&lowering.graph, keys));
            let (ranking, condition) = (
                resolved.ranking(&mut groups)?,
                resolved.having.map(|id| groups.emit(id)).transpose()?,
            );
            note_bounds(&mut groups.program, &mut groups.checks);
            groups.program.validate(keys.len() + groups.aggregates.len())?;
            finish = Some((
                Finish { program: groups.program, condition, ranking, checks: groups.checks },
                groups.labels,
            ));
            let aggregate = |(function, id): (Function, NodeId)| {
                Ok(Aggregate {
                    function,
                    argument: if function.is_extreme() { rows.sorted(id)? } else { rows.emit(id)? },
                })
            };
            Sink::Groups {
                keys: emitted_keys,
                aggregates: groups.aggregates.into_iter().map(aggregate).collect::<Result<_>>()?,
            }
        }
        (None, (first, direction))
            if *lowering.graph.node(first) == Node::Key && !direction.descending =>
        {
            Sink::Page {
                key: rows.field(Field::Key, None),
                outputs: rows.all(&resolved.outputs)?,
                limit,
            }
        }
        (None, _) => Sink::Best(resolved.ranking(&mut rows)?),
    };
    let reads_records = rows.fields.keys().any(|field| matches!(field, Field::Path(..)));
    // The nodes report which fields they have seen, also those that no expression reads.
    let room = SQL_COLUMNS_MAX.saturating_sub(rows.fields.len());
    let hidden = std::mem::take(&mut lowering.names.hidden)
        .into_iter()
        .take(room)
        .map(|(field, warning)| (rows.field(field, None), warning))
        .collect();
    rows.fields.extend(reads_records.then_some((Field::Broken, None)));
    let (fields, field_names) = rows.fields.into_iter().unzip();
    note_bounds(&mut rows.program, &mut rows.checks);
    let mut plan = Plan { fields, program: rows.program, condition, sink, checks: None };
    plan.checks = Some(Checks {
        texts: if lowering.empty_is_value == Some(false) { Vec::new() } else { text_fields(&plan) },
        is_empty_text_a_value: lowering.empty_is_value == Some(true),
        ..rows.checks
    });
    plan.validate()?;
    let aliases = lowering
        .aliases
        .into_iter()
        .filter(|alias| !alias.yields_to_field)
        .map(|alias| alias.name)
        .collect();
    Ok(Planned {
        columns,
        aliases,
        plan,
        labels: rows.labels,
        field_names,
        finish,
        offset,
        warnings: lowering.warnings,
        hidden,
    })
}

/// Lets `WHERE` use the aliases that have a value for each row.
pub(crate) fn offer_aliases(select: &Select, lowering: &mut Lowering) -> Result<()> {
    outputs(select, lowering, &[])?;
    lowering.aliases.retain(|alias| !lowering.graph.has_aggregate(alias.id));
    Ok(())
}

/// Whether the rows decide what some name means. An error ends the search, and [`plan`] reports it.
pub(crate) fn is_ambiguous(select: &Select, mut lowering: Lowering) -> bool {
    let mut search = || -> Result<()> {
        outputs(select, &mut lowering, &[])?;
        let (totals, of_rows): (Vec<Alias>, Vec<Alias>) = std::mem::take(&mut lowering.aliases)
            .into_iter()
            .partition(|alias| lowering.graph.has_aggregate(alias.id));
        lowering.aliases = of_rows;
        if let Some(condition) = &select.condition {
            lowering.labelled(condition)?;
        }
        lowering.aliases.extend(totals);
        lowering.names.prefers_aliases = true;
        for term in select.group_by.iter().chain(select.order_by.iter().map(|(term, _)| term)) {
            if let Term::Expr(expr) = term {
                lowering.labelled(expr)?;
            }
        }
        select.having.iter().try_for_each(|having| lowering.labelled(having).map(drop))
    };
    let _reported_later = search();
    lowering.names.needs_sample
}

/// The columns of the result. Their aliases can be used from then on.
fn outputs(
    select: &Select,
    lowering: &mut Lowering,
    star: &[(String, Field)],
) -> Result<Vec<(String, NodeId)>> {
    let mut outputs = Vec::new();
    lowering.aliases.clear();
    lowering.names.expanded = 0;
    for item in &select.items {
        match item {
            Item::Star if select.table.is_none() => return refuse("* needs a table: add FROM"),
            Item::Star => outputs.extend(star.iter().map(|(name, field)| {
                let id = lowering.graph.add(if *field == Field::Key {
                    Node::Key
                } else {
                    Node::Field(field.clone())
                });
                (name.clone(), lowering.label(id, name))
            })),
            Item::Expr(expr, alias) => {
                let before = lowering.names.expanded;
                let id = lowering.labelled(expr)?;
                let (graph, size) = (&lowering.graph, lowering.names.expanded - before);
                lowering.aliases.extend(alias.as_ref().map(|alias| Alias {
                    name: alias.value.clone(),
                    id,
                    yields_to_field: !graph.has_aggregate(id) && graph.reads(id, &alias.value),
                    size,
                }));
                let name = match (alias, &**expr) {
                    (Some(name), _) | (None, Expr::Identifier(name)) => name.value.clone(),
                    _ => expr.to_string(),
                };
                outputs.push((name, id));
            }
        }
        if outputs.len() > SQL_COLUMNS_MAX {
            return refuse(format!(
                "the result has more than {SQL_COLUMNS_MAX} columns: select fewer"
            ));
        }
    }
    outputs.iter_mut().for_each(|(name, _)| cut_to(name, SQL_NAME_BYTES_MAX));
    Ok(outputs)
}

impl Resolved {
    fn resolve(&mut self, select: &Select, lowering: &mut Lowering) -> Result<()> {
        lowering.names.prefers_aliases = true;
        self.having = select.having.as_ref().map(|having| lowering.labelled(having)).transpose()?;
        let in_having = std::mem::take(&mut lowering.names.preferred);
        for (term, direction) in &select.order_by {
            let ids = self.term(term, lowering, "ORDER BY")?;
            self.order.extend(ids.into_iter().map(|id| (id, *direction)));
        }
        // In `ORDER BY` the standard prefers the alias too.
        lowering.names.preferred.clear();
        // In `sum(x) AS x … GROUP BY x`, only the field can be meant.
        lowering.aliases.retain(|alias| {
            !(lowering.graph.has_aggregate(alias.id) && lowering.graph.reads(alias.id, &alias.name))
        });
        let mut keys = Vec::new();
        for term in &select.group_by {
            let ids = self.term(term, lowering, "GROUP BY")?;
            let is_key = |id: &NodeId| {
                !matches!(term, Term::All)
                    || !(lowering.graph.has_aggregate(*id)
                        || lowering.graph.constant(*id).is_some())
            };
            keys.extend(ids.into_iter().filter(is_key));
        }
        let mut ambiguous = std::mem::take(&mut lowering.names.preferred);
        // `HAVING` could mean a field only if the rows are grouped by it.
        ambiguous.extend(in_having.into_iter().filter(|name| lowering.is_field_among(name, &keys)));
        for name in &ambiguous {
            lowering.hide_field(name);
        }
        let graph = &mut lowering.graph;
        let mut ordered = self.order.iter().map(|(id, _)| id);
        let has_aggregate =
            self.outputs.iter().chain(ordered.clone()).any(|id| graph.has_aggregate(*id));
        if select.is_distinct && ordered.any(|id| graph.position(&self.outputs, *id).is_none()) {
            return refuse("with DISTINCT, ORDER BY can only use columns of the result");
        }
        if select.table.is_none() {
            // The one group of no rows is the one row of the result.
            let conditions: Vec<NodeId> =
                self.condition.take().into_iter().chain(self.having).collect();
            (self.keys, self.having) = (Some(Vec::new()), Some(graph.call(Op::And, &conditions)));
        } else if has_aggregate || self.having.is_some() || !keys.is_empty() {
            self.keys = Some(keys);
        } else if select.is_distinct || !select.group_by.is_empty() {
            self.keys = Some(self.outputs.clone());
        }
        self.named_keys = self.order.len();
        // Every result has one order, so that a client can resume it at another node.
        let ties = match &self.keys {
            None => vec![graph.add(Node::Key)],
            Some(keys) if keys.is_empty() => vec![graph.literal(0)],
            Some(_) if select.is_distinct => self.outputs.clone(),
            Some(keys) => keys.clone(),
        };
        self.order.extend(ties.into_iter().map(|id| (id, Direction::default())));
        Ok(())
    }

    fn term(&self, term: &Term, lowering: &mut Lowering, clause: &str) -> Result<Vec<NodeId>> {
        let Term::Expr(expr) = term else { return Ok(self.outputs.clone()) };
        let mut expr = &**expr;
        while let Expr::Nested(inner) = expr {
            expr = inner;
        }
        if let Expr::Identifier(name) = expr
            && let Some(&Alias { id, .. }) = lowering.alias(name)?
        {
            if !lowering.is_field_among(name, &[id]) {
                lowering.names.preferred.push(name.clone());
            }
            return Ok(vec![id]);
        }
        let unsigned = if let Expr::UnaryOp { expr, .. } = expr { expr } else { expr };
        if !matches!(unsigned, Expr::Value(_)) {
            return Ok(vec![lowering.labelled(expr)?]);
        }
        let position = expr.to_string().parse::<usize>().ok();
        match position.and_then(|position| self.outputs.get(position.checked_sub(1)?)) {
            Some(id) => Ok(vec![*id]),
            None => refuse(format!(
                "{clause} {} names no column: write a name without single quotes, or a position from 1 to {}",
                excerpt(expr),
                self.outputs.len()
            )),
        }
    }

    fn ranking(&self, emitter: &mut Emitter<'_>) -> Result<Ranking> {
        let outputs = emitter.all(&self.outputs)?;
        let mut order = Vec::new();
        for (at, (id, direction)) in self.order.iter().enumerate() {
            let keys = if at < self.named_keys {
                emitter.sort_keys(*id)?
            } else {
                vec![emitter.emit(*id)?]
            };
            order.extend(keys.into_iter().map(|key| (key, *direction)));
        }
        Ok(Ranking { order, outputs, limit: self.limit })
    }
}
