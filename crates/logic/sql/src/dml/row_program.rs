//! Expressions over one row and the parameters of a write, which are planned once for any values.

use crate::condition::Condition;
use crate::diagnostics::Reviewed;
use crate::error::{Result, refuse_as};
use crate::graph::{Graph, Node, NodeId};
use crate::layout::{JoinLayout, Probed};
use crate::lower::NOW;
use crate::planner::{Planned, plan};
use crate::stages::{Block, Stages};
use indexmap::IndexSet;
use isotherm_pgtypes::{Datum, SqlState, Zone};
use isotherm_plan::sink::{MEMORY_MAX, decode_row};
use isotherm_plan::value::{Time, Value};
use isotherm_plan::{Fold, Sink};

/// The memory of an expression of a plan, with its label.
const EXPR_BYTES: usize = 160;

/// What differs between the runs of one plan.
#[derive(Debug, Clone)]
pub struct Arguments {
    /// The values of the parameters, in the types of the plan.
    pub values: Vec<Datum>,
    /// `now()`.
    pub now: Time,
    /// The time zone of the session.
    pub zone: Zone,
    /// Gives the bits of `gen_random_uuid()`.
    pub random: fn() -> u128,
}

/// A value that needs no evaluation.
enum Input {
    Constant(Value),
    Parameter(usize),
    /// A column of one of the rows, and its name.
    Column(usize, usize, String),
}

enum Output {
    Input(Input),
    /// A column of the result of the plan.
    Computed(usize),
}

pub(super) struct RowProgram {
    outputs: Vec<Output>,
    /// The columns that the plan reads.
    inputs: Vec<Input>,
    /// The plan and the width of its result, unless there is nothing to compute.
    planned: Option<(Box<Planned>, usize)>,
}

impl Input {
    fn of(graph: &Graph, id: NodeId) -> Option<Self> {
        Some(match graph.node(id) {
            Node::Constant(value) if *value != Value::Invalid => Self::Constant(value.clone()),
            Node::Parameter(position) => Self::Parameter(*position),
            Node::Column(row, at, _) => {
                Self::Column(*row, *at, graph.labels.get(&id).cloned().unwrap_or_default())
            }
            _ => return None,
        })
    }

    fn read(&self, arguments: &Arguments, rows: &[&[Value]]) -> Result<Value> {
        match self {
            Self::Constant(value) => Ok(value.clone()),
            Self::Parameter(NOW) => Ok(Value::Time(arguments.now)),
            Self::Parameter(position) => match arguments.values.get(*position) {
                Some(Datum::Scalar(value)) => Ok(value.clone()),
                _ => refuse_as(
                    SqlState::UNDEFINED_PARAMETER,
                    format!("there is no parameter ${}: pass a value for it", position + 1),
                ),
            },
            Self::Column(row, at, name) => match &rows[*row][*at] {
                Value::Invalid => refuse_as(
                    SqlState::INVALID_TEXT_REPRESENTATION,
                    format!(
                        "the stored value of {name} does not have the type of its column: set it to a new value first"
                    ),
                ),
                value => Ok(value.clone()),
            },
        }
    }
}

impl RowProgram {
    /// Plans `outputs` for the rows that meet the `conditions`. The graph is that of the `stages`.
    pub fn new(
        stages: &mut Stages,
        outputs: &[NodeId],
        conditions: Vec<Condition>,
    ) -> Result<Self> {
        let (graph, mut computed) = (&mut stages.graph, IndexSet::new());
        let output = |id: &NodeId| match Input::of(graph, *id) {
            Some(input) => Output::Input(input),
            None => Output::Computed(computed.insert_full(*id).0),
        };
        let outputs = outputs.iter().map(output).collect();
        if computed.is_empty() && conditions.is_empty() {
            return Ok(Self { outputs, inputs: Vec::new(), planned: None });
        }
        // A plan needs a column, and orders its rows by their positions.
        let position = graph.add(Node::Position(0));
        computed.insert(position);
        let roots = computed.iter().copied().chain(conditions.iter().map(|own| own.id));
        let is_input = |id| matches!(graph.node(id), Node::Parameter(_) | Node::Column(..));
        let leaves = graph.find(&Vec::from_iter(roots), is_input);
        let mut inputs = Vec::from_iter(leaves.iter().filter_map(|id| Input::of(graph, *id)));
        inputs.push(Input::Constant(0.into()));
        let probed = Probed::Kept(leaves.into_iter().chain([position]).zip(0..).collect());
        let block = Block::of(0, computed.into_iter().collect());
        let planned = plan(stages, &block, JoinLayout { probed, conditions, lookups: Vec::new() })?;
        Ok(Self { outputs, inputs, planned: Some((planned.into(), block.outputs.len())) })
    }

    /// The outputs for these `rows`, one for each table of the expressions. `None` unless they meet the conditions.
    pub fn run(&self, arguments: &Arguments, rows: &[&[Value]]) -> Result<Option<Vec<Value>>> {
        let mut computed = Vec::new();
        if let Some((planned, width)) = &self.planned {
            let row = self.inputs.iter().map(|own| own.read(arguments, rows));
            let row = [row.collect::<Result<Vec<Value>>>()?];
            let mut page = Fold::of_rows(&planned.plan, &row, MEMORY_MAX, &|_| Ok(()))?.into_page();
            if let Some(encoded) = page.rows.first() {
                computed = decode_row(encoded, *width, &mut page.report.diagnostics)?;
            }
            if let Sink::Best(ranking) = &planned.plan.sink {
                for (id, value) in ranking.outputs.iter().zip(&computed) {
                    page.report.add_invalid(*id, (*value == Value::Invalid).into());
                }
            }
            Reviewed::of_rows(planned, &page.report).check(&[])?;
            if page.rows.is_empty() {
                return Ok(None);
            }
        }
        let output = |own: &Output| match own {
            Output::Input(input) => input.read(arguments, rows),
            Output::Computed(at) => Ok(computed[*at].clone()),
        };
        self.outputs.iter().map(output).collect::<Result<_>>().map(Some)
    }

    /// Its memory, apart from that of its texts.
    pub fn size_bytes(&self) -> usize {
        let exprs = self.planned.as_ref().map_or(0, |(own, _)| own.plan.program.0.len());
        size_of_val(&self.outputs[..]) + size_of_val(&self.inputs[..]) + exprs * EXPR_BYTES
    }
}
