//! Binds a query and its subqueries, and collects their stages.

use super::output_names::SubqueryNames;
use crate::depth::{DEPTH_MAX, TOKENS_MAX, TOO_DEEP};
use crate::error::{Result, excerpt, refuse, refuse_as};
use crate::graph::{Node, NodeId, SourceId, Sources, StageId};
use crate::identities::identities;
use crate::kinds;
use crate::lower::Lowering;
use crate::result_types::result_types;
use crate::span::Keys;
use crate::stages::{Block, Source, Stage, StageKind, Stages};
use crate::syntax::{Select, Subquery, SubqueryUse};
use isotherm_pgtypes::{Description, SqlState};
use isotherm_plan::value::Value;
use isotherm_schema::Column;
use std::collections::HashMap;
use std::mem::take;

/// Each query of `WITH` can double the expressions of the one before it, by reading it twice.
const EXPANDED_MAX: usize = 16 * TOKENS_MAX;

#[derive(Default)]
pub(crate) struct Binder<'a> {
    pub lowering: Lowering,
    pub(super) tables: &'a [Keys],
    stages: Vec<Stage>,
    /// The queries that have become stages, so that each runs once. A union is known by its first part.
    pub(super) known: HashMap<*const Select<'a>, (StageId, Bound)>,
    pub(super) subquery_names: SubqueryNames,
    pub(super) depth: usize,
    expanded: usize,
}

/// A query whose names are resolved.
#[derive(Clone, Default)]
pub(super) struct Bound {
    pub block: Block,
    pub names: Vec<String>,
    /// This field and the next two are explained at [`Relation`](crate::lower::Relation).
    pub stars: Vec<SourceId>,
    pub is_blank: bool,
    pub is_sampled: bool,
    /// The outputs that name a column. They can be constants of a merged subquery.
    pub of_columns: Vec<NodeId>,
}

impl<'a> Binder<'a> {
    /// `tables` has the authorized keys of each mention of a table.
    pub fn new(lowering: Lowering, tables: &'a [Keys]) -> Self {
        Self { lowering, tables, ..Self::default() }
    }

    /// Binds a whole query. The first columns of the source of a write are converted for their `targets`.
    pub fn statement(&mut self, select: &Select<'a>, targets: &[Option<Column>]) -> Result<Stages> {
        let mut bound = self.select(select)?;
        for (id, target) in bound.block.outputs.iter_mut().zip(targets) {
            *id = target.as_ref().map_or(Ok(*id), |column| self.lowering.assigned(*id, column))?;
        }
        bound.block.outputs.iter_mut().for_each(|id| *id = self.lowering.graph.shown(*id));
        self.stage_of("the result", &bound);
        if let Some(error) = self.lowering.ambiguity.take() {
            return Err(error);
        }
        let types = match self.lowering.is_postgres() {
            true => Vec::new(),
            false => result_types(&self.lowering.graph, &self.lowering.sources, &self.stages),
        };
        let Lowering { graph, sources, context, empty_is_null, warnings, .. } = &mut self.lowering;
        let column =
            |(name, id): (&String, &NodeId)| kinds::column(name.clone(), graph.column_type(&[*id]));
        let columns = bound.names.iter().zip(&bound.block.outputs).map(column).collect();
        let mut stages = Stages {
            description: Description { columns, parameters: Vec::new() },
            types,
            graph: take(graph),
            sources: take(sources),
            list: take(&mut self.stages),
            columns: bound.names,
            namespace: context.namespace.clone(),
            tables: context.tables.clone(),
            empty_is_null: *empty_is_null,
            identities: Default::default(),
            warnings: take(warnings),
        };
        stages.identities = identities(&stages);
        stages.filter_before_windows();
        Ok(stages)
    }

    pub(super) fn select(&mut self, select: &Select<'a>) -> Result<Bound> {
        if self.depth > DEPTH_MAX {
            return refuse(TOO_DEEP);
        }
        if self.expanded > EXPANDED_MAX {
            return refuse("the statement is too long with WITH written out: simplify it");
        }
        let enclosing = (take(&mut self.lowering.names), take(&mut self.lowering.aliases));
        self.depth += 1;
        let bound = self.tables_of(select).and_then(|block| self.clauses(select, block))?;
        self.depth -= 1;
        self.expanded += self.lowering.names.expanded + bound.names.len();
        (self.lowering.names, self.lowering.aliases) = enclosing;
        Ok(bound)
    }

    pub(super) fn subqueries(&mut self, all: &[Subquery<'a>]) -> Result<()> {
        for (at, Subquery { query, usage, select }) in all.iter().enumerate() {
            // `GROUP BY` has to recognize an expression that it repeats.
            let twin =
                all[..=at].iter().find(|other| other.usage == *usage && other.query == *query);
            let known =
                twin.and_then(|twin| self.lowering.subqueries.get(&std::ptr::from_ref(twin.query)));
            if let Some((twin, &known)) = twin.zip(known) {
                let name = self.subquery_names[&std::ptr::from_ref(twin.query)].clone();
                self.subquery_names.insert(*query, name);
                self.lowering.subqueries.insert(*query, known);
                continue;
            }
            let mut bound = self.select(select)?;
            self.subquery_names.insert(*query, bound.names.first().cloned().unwrap_or_default());
            let (name, block) = (format!("the subquery ({})", excerpt(query)), &mut bound.block);
            match usage {
                SubqueryUse::Exists => {
                    // With `DISTINCT` and `OFFSET`, the other columns decide whether a row is left.
                    block.outputs.retain(|_| block.is_distinct);
                    block.outputs.insert(0, self.lowering.graph.literal(Value::Bool(true)));
                    (block.limit, bound.stars) =
                        (Some(block.limit.unwrap_or(1).min(1)), Vec::new());
                }
                _ if block.outputs.len() != 1 => {
                    return refuse_as(
                        SqlState::SYNTAX_ERROR,
                        format!(
                            "{name} has {} columns: select one, or join it in FROM",
                            block.outputs.len()
                        ),
                    );
                }
                // Two rows are enough to report that the subquery has more than one.
                SubqueryUse::Value => block.limit = Some(block.limit.unwrap_or(2).min(2)),
                SubqueryUse::In if block.is_plain() => block.keys = Some(block.outputs.clone()),
                SubqueryUse::In => {}
            }
            let (output, stage) = (block.outputs[0], self.stage_of(&name, &bound));
            let graph = &mut self.lowering.graph;
            let value = graph.add(Node::Scalar(stage, graph.origin(output)));
            let is_json = graph.is_json(output);
            graph.json.extend(is_json.then_some(value));
            let value = graph.with_type(value, graph.column_type(&[output]));
            self.lowering.subqueries.insert(*query, (stage, value));
        }
        Ok(())
    }

    pub(super) fn source(&mut self, source: Source) -> Result<SourceId> {
        if self.lowering.sources.len() == Sources::BITS as usize {
            return refuse(format!(
                "the statement reads more than {} tables and subqueries: divide it",
                Sources::BITS
            ));
        }
        self.lowering.sources.push(source);
        Ok(self.lowering.sources.len() - 1)
    }

    pub(super) fn stage(&mut self, name: &str, work: StageKind) -> StageId {
        self.stages.push(Stage { name: name.to_owned(), work });
        self.stages.len() - 1
    }

    pub(super) fn stage_of(&mut self, name: &str, bound: &Bound) -> StageId {
        for table in &bound.stars {
            let columns = self.lowering.sample(*table).columns();
            self.lowering.scan(*table).starred = columns.into_iter().map(|own| own.1).collect();
        }
        self.stage(name, StageKind::Select(bound.block.clone().into()))
    }

    /// A block that reads all rows of a stage. Each row was computed by one of the lists in `outputs`, which decide the
    /// types.
    pub(super) fn rows_of(&mut self, stage: StageId, outputs: &[&[NodeId]]) -> Result<Block> {
        let (source, graph) = (self.source(Source::Stage(stage))?, &mut self.lowering.graph);
        let column = |at| {
            let parts = Vec::from_iter(outputs.iter().map(|all| all[at]));
            let id = graph.add(Node::Column(source, at, graph.column_origin(&parts)));
            let is_json = parts.iter().any(|id| graph.is_json(*id));
            graph.json.extend(is_json.then_some(id));
            graph.with_type(id, graph.column_type(&parts))
        };
        Ok(Block::of(source, (0..outputs[0].len()).map(column).collect()))
    }

    /// Reads the result of a query that has become a stage.
    pub(super) fn result_of(&mut self, stage: StageId, query: Bound) -> Result<Bound> {
        Ok(Bound {
            block: self.rows_of(stage, &[&query.block.outputs])?,
            stars: Vec::new(),
            ..query
        })
    }
}
