//! A statement whose names are resolved: a list of stages, each of which can read stored tables and the results of earlier ones.

use crate::condition::Condition;
use crate::error::{SqlError, excerpt};
use crate::graph::{Graph, Node, NodeId, SourceId, StageId};
use crate::span::Keys;
use crate::warning::Warning;
use indexmap::{IndexMap, IndexSet};
use isotherm_pgtypes::{Description, Type};
use isotherm_plan::batch::Field;
use isotherm_plan::expr::Op;
use isotherm_plan::value::tuple::Direction;
use isotherm_schema::Tables;
use isotherm_types::{Key, KeyRange};
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Stages {
    pub graph: Graph,
    pub sources: Vec<Source>,
    /// The last stage is a [`StageKind::Select`], and gives the result.
    pub list: Vec<Stage>,
    pub columns: Vec<String>,
    pub description: Description,
    /// See [`Cursor::column_types`](crate::Cursor::column_types).
    pub types: Vec<Option<Type>>,
    pub namespace: Key,
    pub tables: Arc<Tables>,
    /// Set by `SETTINGS empty_text = 'null'`.
    pub empty_is_null: bool,
    /// The stored fields in which two spellings of a number would be taken for one value.
    pub identities: IndexSet<Field>,
    /// Warnings about the statement itself, which do not depend on the rows.
    pub warnings: Vec<Warning>,
}

pub(crate) enum Source {
    Table(Box<Scan>),
    /// The rows of these tables, one after another.
    Union(Vec<SourceId>),
    Stage(StageId),
}

/// A read of a stored table.
#[derive(Clone, Default)]
pub(crate) struct Scan {
    /// The keys to read. They lie within `authorized`.
    pub keys: Keys,
    /// The keys that the caller has authorized, from which the sample is taken. `None` for a declared table, which has no
    /// sample.
    pub authorized: Option<KeyRange>,
    /// The fields that `*` stands for, if it is a part of a result.
    pub starred: Vec<Field>,
    /// The fields that exist even if none of the rows that are read has them.
    pub described: IndexSet<Field>,
    /// Fields that a name could have meant but was not resolved to, each with the error that is due if a row has it.
    pub hidden: IndexMap<Field, SqlError>,
}

pub(crate) struct Stage {
    /// For messages.
    pub name: String,
    pub work: StageKind,
}

#[derive(Clone)]
pub(crate) enum StageKind {
    Select(Box<Block>),
    UnionAll(Vec<StageId>),
    Values(Vec<Vec<NodeId>>),
    /// `generate_series`. `arguments` begins with the first and the last value. The `steps` compute each value from the one
    /// before it and the remaining arguments.
    Series {
        arguments: Vec<NodeId>,
        steps: Vec<Op>,
    },
    /// Appends the results of the window `calls` to the rows of `input`, which no other stage reads. The operands of the
    /// calls are among its `columns`.
    Windows {
        input: StageId,
        columns: IndexSet<NodeId>,
        calls: Vec<NodeId>,
    },
}

/// The nodes that compute the column `at` of a stage.
pub(crate) fn origins(list: &[Stage], stage: StageId, at: usize) -> Vec<NodeId> {
    match &list[stage].work {
        StageKind::Select(block) => Vec::from_iter(block.outputs.get(at).copied()),
        StageKind::UnionAll(all) => all.iter().flat_map(|one| origins(list, *one, at)).collect(),
        StageKind::Values(rows) => rows.iter().filter_map(|row| row.get(at).copied()).collect(),
        StageKind::Windows { columns, calls, .. } => {
            Vec::from_iter(columns.iter().chain(calls).nth(at).copied())
        }
        StageKind::Series { .. } => Vec::new(),
    }
}

/// The sort keys that order the rows of a source as they are read.
pub(crate) fn row_order(graph: &mut Graph, sources: &[Source], source: SourceId) -> Vec<NodeId> {
    let tables = match &sources[source] {
        Source::Table(_) => return vec![graph.add(Node::Key(source))],
        Source::Stage(_) => return vec![graph.add(Node::Position(source))],
        Source::Union(tables) => tables,
    };
    let each =
        (0..).zip(tables).map(|(at, table)| (graph.literal(at), graph.add(Node::Key(*table))));
    let (numbers, keys) = each.unzip();
    [numbers, keys].map(|each| graph.add(Node::Branch(source, each))).into()
}

/// The clauses of a `SELECT`, and of the subqueries that were merged into it.
#[derive(Clone, Default)]
pub(crate) struct Block {
    pub inputs: Vec<Input>,
    /// `WHERE`, and the `ON` of inner joins.
    pub conditions: Vec<Condition>,
    /// `None` if rows are not grouped.
    pub keys: Option<Vec<NodeId>>,
    pub having: Option<NodeId>,
    pub outputs: Vec<NodeId>,
    /// `SELECT DISTINCT`, which is only set together with `keys`.
    pub is_distinct: bool,
    /// `DISTINCT ON`, which is only set without `keys`.
    pub distinct_on: Vec<NodeId>,
    pub order: Vec<(NodeId, Direction)>,
    pub offset: u64,
    pub limit: Option<u64>,
    /// The aliases that are not also a field of their own expression.
    pub aliases: Vec<String>,
    /// The outputs that a join fetches only as operands of arithmetic.
    pub operands: Vec<NodeId>,
}

#[derive(Clone)]
pub(crate) struct Input {
    pub source: SourceId,
    /// Set for the right side of a left join.
    pub on: Option<Vec<Condition>>,
}

impl Block {
    /// All rows of one source.
    pub fn of(source: SourceId, outputs: Vec<NodeId>) -> Self {
        Self { inputs: vec![Input { source, on: None }], outputs, ..Self::default() }
    }

    /// Whether it only selects, filters and joins, so that it can be merged into the query that reads it.
    pub fn is_plain(&self) -> bool {
        self.keys.is_none()
            && self.distinct_on.is_empty()
            && self.order.is_empty()
            && self.limit.is_none()
            && self.offset == 0
    }

    pub fn roots_mut(&mut self) -> Vec<&mut NodeId> {
        let on = self.inputs.iter_mut().flat_map(|input| input.on.iter_mut().flatten());
        let mut all = Vec::from_iter(on.chain(&mut self.conditions).map(|part| &mut part.id));
        all.extend(self.keys.iter_mut().flatten().chain(&mut self.having).chain(&mut self.outputs));
        all.extend(self.order.iter_mut().map(|(id, _)| id).chain(&mut self.distinct_on));
        all
    }

    /// All its expressions.
    pub fn roots(&self) -> Vec<NodeId> {
        self.clone().roots_mut().into_iter().map(|id| *id).collect()
    }
}

impl StageKind {
    pub fn roots_mut(&mut self) -> Vec<&mut NodeId> {
        match self {
            Self::Select(block) => block.roots_mut(),
            Self::UnionAll(_) | Self::Windows { .. } => Vec::new(),
            Self::Values(rows) => rows.iter_mut().flatten().collect(),
            Self::Series { arguments, .. } => arguments.iter_mut().collect(),
        }
    }
}

impl Stages {
    /// The stored tables of a source.
    pub fn scans(&self, source: SourceId) -> Vec<(SourceId, &Scan)> {
        match &self.sources[source] {
            Source::Table(scan) => vec![(source, scan)],
            Source::Union(all) => all.iter().flat_map(|source| self.scans(*source)).collect(),
            Source::Stage(_) => Vec::new(),
        }
    }

    pub fn stage_of(&self, source: SourceId) -> Option<StageId> {
        if let Source::Stage(stage) = self.sources[source] { Some(stage) } else { None }
    }

    /// The stages whose rows a stage reads, apart from the subqueries in its expressions.
    pub fn read_by(&self, stage: StageId) -> Vec<StageId> {
        match &self.list[stage].work {
            StageKind::Select(block) => {
                block.inputs.iter().filter_map(|input| self.stage_of(input.source)).collect()
            }
            StageKind::UnionAll(all) => all.clone(),
            StageKind::Windows { input, .. } => vec![*input],
            StageKind::Values(_) | StageKind::Series { .. } => Vec::new(),
        }
    }

    /// For messages.
    pub fn name(&self, source: SourceId) -> String {
        let table = |(_, scan): (SourceId, &Scan)| match &scan.keys.declared {
            Some((name, _)) => name.clone(),
            None => format!("\"{}\"", scan.keys.table.as_deref().unwrap_or_default()),
        };
        excerpt(match self.stage_of(source) {
            Some(stage) => self.list[stage].name.clone(),
            None => Vec::from_iter(self.scans(source).into_iter().map(table)).join(" with "),
        })
    }
}
