//! A statement whose span is known.

use crate::cursor::Cursor;
use crate::depth::on_own_stack;
use crate::error::{Result, refuse};
use crate::graph::NodeId;
use crate::lower::{Context, Lowering};
use crate::parse::{Mode, Parsed, parse};
use crate::planner;
use crate::sample::Sample;
use crate::select::Select;
use crate::span::Keys;
use isotherm_plan::value::Value;
use isotherm_types::KeyRange;
use isotherm_types::limits::{SQL_PARAMETERS_BYTES_MAX, SQL_PARAMETERS_MAX};

/// A parsed statement.
pub struct Statement {
    mode: Mode,
    keys: Keys,
    /// `None` for `DESCRIBE`.
    select: Option<Select>,
    lowering: Lowering,
    /// What the span leaves of `WHERE`.
    condition: Option<NodeId>,
}

impl Statement {
    /// Parses a statement. That can take some milliseconds.
    pub fn parse(text: &str, context: Context) -> Result<Self> {
        on_own_stack(|| Self::of_text(text, context))
    }

    fn of_text(text: &str, context: Context) -> Result<Self> {
        let (parameters, namespace) = (&context.parameters, context.namespace.clone());
        if parameters.len() > SQL_PARAMETERS_MAX
            || parameters.iter().map(Value::heap_bytes).sum::<usize>() > SQL_PARAMETERS_BYTES_MAX
        {
            return refuse(format!(
                "a statement takes at most {SQL_PARAMETERS_MAX} parameters with {SQL_PARAMETERS_BYTES_MAX} bytes together"
            ));
        }
        let (mode, select) = match parse(text, parameters.len())? {
            Parsed::Query(mode, query) => (mode, Select::of(*query)?),
            Parsed::Describe(table) => {
                return Ok(Self {
                    mode: Mode::Rows,
                    keys: Keys::of(&table, &namespace)?,
                    select: None,
                    lowering: Lowering::default(),
                    condition: None,
                });
            }
        };
        let mut keys = select
            .table
            .as_ref()
            .map_or(Ok(Keys::default()), |table| Keys::of(table, &namespace))?;
        let mut lowering =
            Lowering { context, qualifier: select.qualifier.clone(), ..Lowering::default() };
        let mut condition = None;
        if let Some(expr) = &select.condition {
            let whole = lowering.labelled(expr)?;
            condition = keys
                .narrow(&mut lowering.graph, whole, &namespace)
                .map(|rest| lowering.label(rest, expr));
        }
        Ok(Self { mode, keys, select: Some(select), lowering, condition })
    }

    /// What is asked.
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// All keys that are read for it, samples included.
    pub fn span(&self) -> Option<&KeyRange> {
        self.keys.span.as_ref()
    }

    /// Whether [`Self::plan`] looks at its sample.
    pub fn needs_sample(&self) -> bool {
        self.select.as_ref().is_none_or(Select::has_star)
    }

    /// Plans the statement.
    pub fn plan(self, sample: &Sample) -> Result<Cursor> {
        on_own_stack(|| {
            Ok(match self.select {
                Some(select) => Cursor::of_query(
                    self.keys,
                    planner::plan(&select, self.lowering, self.condition, sample)?,
                ),
                None => Cursor::of_description(self.keys, sample),
            })
        })
    }
}
