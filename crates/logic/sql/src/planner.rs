//! Makes a plan of a block, and chooses its sink.

use crate::checks::{note_bounds, text_fields};
use crate::condition::Condition;
use crate::emit::{Emitter, Labels, NodeLocation};
use crate::error::{Result, SqlError, refuse};
use crate::graph::{Graph, Node, NodeId, SourceId};
use crate::layout::{JoinLayout, LookupJoin, Probed};
use crate::stages::{Block, Scan, Stages, row_order};
use crate::zones;
use indexmap::IndexSet;
use isotherm_plan::batch::Field;
use isotherm_plan::expr::{Checks, Expr, ExprId, Op};
use isotherm_plan::join::{Join, JoinKey, JoinKind};
use isotherm_plan::sink::{Aggregate, Function, Ranking};
use isotherm_plan::value::Value;
use isotherm_plan::value::tuple::Direction;
use isotherm_plan::{Finish, Plan, Sink};
use isotherm_types::limits::SQL_COLUMNS_MAX;
use std::collections::BTreeSet;

/// A block that is ready to run.
pub(crate) struct Planned {
    /// The aliases that are not also a field of their own expression.
    pub aliases: Vec<String>,
    pub plan: Plan,
    pub labels: Labels,
    /// For each field of the plan, its spelling if the statement names it.
    pub field_names: Vec<Option<String>>,
    /// For each join of the plan, the nodes that are its columns.
    pub joined: Vec<IndexSet<NodeId>>,
    pub finish: Option<(Finish, Labels)>,
    pub offset: u64,
    /// One pass for each stored table that the plan runs on, or else a single pass without keys.
    pub passes: Vec<Pass>,
    /// See [`Emitter::branches`].
    branches: Vec<(ExprId, Vec<ExprId>)>,
    /// Length of the namespace, if the plan reads stored rows.
    pub namespace_bytes: Option<usize>,
    /// The fields among the [operands](Block::operands) of the block.
    pub operands: BTreeSet<usize>,
    /// The fields that are among the [identities](Stages::identities).
    pub identities: BTreeSet<usize>,
    /// Whether the values have PostgreSQL's types.
    pub has_types: bool,
}

#[derive(Default)]
pub(crate) struct Pass {
    pub scan: Scan,
    /// The fields of the plan that the statement reads of this table.
    pub expected: BTreeSet<usize>,
    /// See [`Emitter::converted`].
    converted: BTreeSet<usize>,
    /// Fields that a name could have meant but was not resolved to, each with the error that is due if a row has it.
    pub hidden: Vec<(usize, SqlError)>,
}

impl Planned {
    /// Points the plan at the table of a pass, or at no table after the last pass. Its expressions keep their positions, so
    /// the partials of all passes can be merged.
    pub fn turn_to(&mut self, pass: usize) {
        let all = &mut self.plan.program.0;
        for (id, each) in &self.branches {
            all[*id] = each.get(pass).map_or(Expr::Constant(Value::Null), |own| all[*own].clone());
        }
        let mut texts = match (self.has_types, self.plan.checks.is_empty_text_a_value) {
            // In PostgreSQL's dialect the type of a field decides whether it is text, and not its use.
            (true, _) => {
                BTreeSet::from_iter(all.iter().filter_map(Expr::field)).into_iter().collect()
            }
            (false, true) => text_fields(&self.plan),
            (false, false) => Vec::new(),
        };
        texts
            .retain(|field| self.passes.get(pass).is_none_or(|own| !own.converted.contains(field)));
        self.plan.checks.texts = texts;
    }

    /// Makes the plan read the keys of its rows, so that its diagnostics can name them. Returns whether the plan has
    /// changed.
    pub fn read_keys(&mut self) -> bool {
        let lacks_keys = self.namespace_bytes.is_some() && !self.plan.fields.contains(&Field::Key);
        if lacks_keys {
            self.plan.fields.push(Field::Key);
            self.field_names.push(None);
        }
        lacks_keys
    }
}

/// Plans a block. The conditions are taken from the `layout`, and not from the block.
pub(crate) fn plan(stages: &mut Stages, block: &Block, mut layout: JoinLayout) -> Result<Planned> {
    if block.outputs.len() > SQL_COLUMNS_MAX {
        return refuse("a join or a subquery has too many columns: select fewer");
    }
    stages.graph.steps.begin_pass();
    let stored = if let Probed::Stored(source) = layout.probed { Some(source) } else { None };
    let scans = stored.into_iter().flat_map(|source| stages.scans(source));
    let mut scans = Vec::from_iter(scans.map(|(table, scan)| (table, scan.clone())));
    if let [(_, scan)] = &mut scans[..] {
        scan.keys.narrow(&stages.graph, &mut layout.conditions, &stages.namespace);
    }
    let condition = Condition::all(&layout.conditions, &mut stages.graph);
    let in_key_order =
        stored.map(|source| (source, row_order(&mut stages.graph, &stages.sources, source)));
    let ties = ties(&mut stages.graph, block, in_key_order.as_ref());
    let first = block.order.first().copied().unwrap_or((ties[0], Direction::default()));
    let is_paged = in_key_order
        .is_some_and(|(_, order)| first.0 == order[0] && !first.1.descending)
        && (block.order.is_empty() || matches!(stages.graph.node(first.0), Node::Key(_)))
        && layout.lookups.iter().all(|one| one.fan_out == 1 && one.kind != JoinKind::Right);

    let mut rows = emitter(stages, &layout);
    rows.fields.extend(
        scans.iter().flat_map(|(_, scan)| &scan.starred).map(|field| (field.clone(), None)),
    );
    let has_star = !rows.fields.is_empty();
    rows.fields.extend(has_star.then_some((Field::Unlisted, None)));
    let condition = condition.map(|id| rows.emit(id)).transpose()?;
    let (sink, finish) = match &block.keys {
        Some(keys) => groups(&stages.graph, (block, keys, &ties), &mut rows)?,
        None if !block.distinct_on.is_empty() => {
            let keys = rows.all(&block.distinct_on)?;
            (Sink::Firsts { keys, ranking: ranking(block, &ties, &mut rows)? }, None)
        }
        None if is_paged => {
            let key = rows.field(Field::Key, None);
            (Sink::Page { key, outputs: rows.all(&block.outputs)?, limit: limit(block) }, None)
        }
        None => (Sink::Best(ranking(block, &ties, &mut rows)?), None),
    };
    let joins = joins(&layout.lookups, &mut rows)?;
    let operands = rows.all(&block.operands)?;
    let operands = operands.into_iter().filter_map(|id| rows.program.0[id].field()).collect();
    let reads_records = rows.fields.keys().any(|field| matches!(field, Field::Path(..)));
    let mut passes = Vec::from_iter(scans.into_iter().map(|scan| pass(scan, &mut rows)));
    passes.resize_with(passes.len().max(1), Pass::default);
    rows.fields.extend(reads_records.then_some((Field::Broken, None)));
    let (fields, field_names): (Vec<Field>, _) = match &layout.probed {
        Probed::Kept(columns) => {
            (vec![Field::Value; columns.values().max().map_or(0, |last| last + 1)], Vec::new())
        }
        _ => rows.fields.into_iter().unzip(),
    };
    note_bounds(&mut rows.program, &mut rows.checks);
    let checks = Checks { is_empty_text_a_value: !stages.empty_is_null, ..rows.checks };
    let identities =
        (0..fields.len()).filter(|at| stages.identities.contains(&fields[*at])).collect();
    let mut planned = Planned {
        aliases: block.aliases.clone(),
        plan: Plan { fields, program: rows.program, condition, sink, checks, joins },
        labels: rows.labels,
        field_names,
        joined: rows.joined,
        finish,
        offset: block.offset,
        passes,
        branches: rows.branches,
        has_types: stages.graph.typing.is_some(),
        namespace_bytes: stored.map(|_| stages.namespace.len()),
        operands,
        identities,
    };
    if stored.is_some() {
        zones::attach(&mut planned.plan, &planned.branches);
    }
    for pass in (0..planned.passes.len()).rev() {
        planned.turn_to(pass);
        planned.plan.validate()?;
    }
    Ok(planned)
}

fn emitter<'g>(stages: &'g Stages, layout: &JoinLayout) -> Emitter<'g> {
    let mut rows = Emitter::over_rows(&stages.graph, stages.namespace.len());
    if let Probed::Kept(columns) = &layout.probed {
        rows.places.extend(columns.iter().map(|(id, at)| (*id, NodeLocation::Column(*at))));
    }
    for (at, lookup) in layout.lookups.iter().enumerate() {
        rows.places.extend(lookup.columns.keys().map(|id| (*id, NodeLocation::Joined(at))));
        rows.joined.push(Default::default());
    }
    rows
}

/// The sort keys that break the ties of `ORDER BY`. Every result has one order, whichever input is probed, so that a client
/// can resume it at another node.
fn ties(graph: &mut Graph, block: &Block, stored: Option<&(SourceId, Vec<NodeId>)>) -> Vec<NodeId> {
    match &block.keys {
        Some(keys) if keys.is_empty() => vec![graph.literal(0)],
        Some(_) if block.is_distinct => block.outputs.clone(),
        Some(keys) => keys.clone(),
        None => Vec::from_iter(block.inputs.iter().flat_map(|input| match stored {
            Some((source, order)) if *source == input.source => order.clone(),
            _ => vec![graph.add(Node::Position(input.source))],
        })),
    }
}

/// The limit of the sink, which includes the rows that `OFFSET` skips.
fn limit(block: &Block) -> u64 {
    block.limit.unwrap_or(u64::MAX).saturating_add(block.offset)
}

fn ranking(block: &Block, ties: &[NodeId], emitter: &mut Emitter<'_>) -> Result<Ranking> {
    let (outputs, mut order) = (emitter.all(&block.outputs)?, Vec::new());
    for (id, direction) in &block.order {
        order.extend(emitter.sort_keys(*id)?.into_iter().map(|key| (key, *direction)));
    }
    order.extend(emitter.all(ties)?.into_iter().map(|key| (key, Direction::default())));
    Ok(Ranking { order, outputs, limit: limit(block) })
}

fn groups(
    graph: &Graph,
    (block, keys, ties): (&Block, &[NodeId], &[NodeId]),
    rows: &mut Emitter<'_>,
) -> Result<(Sink, Option<(Finish, Labels)>)> {
    let (emitted_keys, mut groups) = (rows.all(keys)?, Emitter::over_groups(graph, keys));
    let ranking = ranking(block, ties, &mut groups)?;
    let condition = block.having.map(|id| groups.emit(id)).transpose()?;
    note_bounds(&mut groups.program, &mut groups.checks);
    groups.program.validate(keys.len() + groups.aggregates.len())?;
    let aggregate = |(function, id): (Function, NodeId)| {
        if function.sorts() {
            rows.sorted(if let Node::Call(Op::Pair, pair) = graph.node(id) {
                pair[0]
            } else {
                id
            })?;
        }
        Ok(Aggregate { function, argument: rows.emit(id)? })
    };
    let mut aggregates: Vec<_> =
        groups.aggregates.into_iter().map(aggregate).collect::<Result<_>>()?;
    Aggregate::share_values(&mut aggregates);
    let finish = Finish { program: groups.program, condition, ranking, checks: groups.checks };
    Ok((Sink::Groups { keys: emitted_keys, aggregates }, Some((finish, groups.labels))))
}

/// Emits the joins. A table only gets the columns that are read, so this runs after the sink is emitted, and from the last
/// join to the first.
fn joins(lookups: &[LookupJoin], rows: &mut Emitter<'_>) -> Result<Vec<Join>> {
    let mut joins = Vec::new();
    for (at, lookup) in lookups.iter().enumerate().rev() {
        let [on, filter] =
            [lookup.on, lookup.filter].map(|id| id.map(|id| rows.emit(id)).transpose());
        let (mut keys, mut columns) = (Vec::new(), lookup.columns.clone());
        for key in &lookup.keys {
            let column = rows.joined(at, key.own);
            let sides =
                vec![rows.emit(key.probe)?, rows.program.push(Expr::Joined { join: at, column })];
            keys.push(JoinKey { equality: rows.program.push(Expr::Call(key.op, sides)), column });
            columns.insert(key.own, key.values.clone());
        }
        let columns = rows.joined[at].iter().map(|id| columns[id].clone()).collect();
        let mut join = Join::new(lookup.kind, keys, columns, lookup.rows);
        (join.on, join.filter) = (on?, filter?);
        joins.insert(0, join);
    }
    Ok(joins)
}

fn pass((table, mut scan): (SourceId, Scan), rows: &mut Emitter<'_>) -> Pass {
    // The nodes report which fields they have seen, also those that no expression reads.
    let room = SQL_COLUMNS_MAX.saturating_sub(rows.fields.len());
    let hidden = scan
        .hidden
        .drain(..)
        .take(room)
        .map(|(field, error)| (rows.field(field, None), error))
        .collect();
    let [mut expected, converted]: [BTreeSet<usize>; 2] = [&rows.expected, &rows.converted]
        .map(|all| all.iter().filter(|own| own.0 == table).map(|own| own.1).collect());
    expected
        .retain(|at| rows.fields.get_index(*at).is_none_or(|own| !scan.described.contains(own.0)));
    Pass { scan, expected, converted, hidden }
}
