//! A statement whose span is known.

use crate::cursor::Cursor;
use crate::depth::on_own_stack;
use crate::error::{Result, refuse};
use crate::graph::NodeId;
use crate::lower::{Context, Lowering, Names};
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
    /// Whether the sample decides what some name means.
    is_ambiguous: bool,
}

fn lowering_of(select: &Select, context: Context) -> Lowering {
    let qualifier_can_be_field =
        select.table.as_ref().map(|table| &table.value) == select.qualifier.as_ref();
    Lowering {
        context,
        qualifier: select.qualifier.clone(),
        names: Names { qualifier_can_be_field, ..Names::default() },
        empty_is_value: select.empty_is_value,
        ..Lowering::default()
    }
}

/// Narrows `keys` by `WHERE`, and returns what is left of that.
fn narrow(select: &Select, lowering: &mut Lowering, keys: &mut Keys) -> Result<Option<NodeId>> {
    let Some(expr) = &select.condition else { return Ok(None) };
    let whole = lowering.labelled(expr)?;
    let rest = keys.narrow(&mut lowering.graph, whole, &lowering.context.namespace);
    Ok(rest.map(|rest| lowering.label(rest, expr)))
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
                    is_ambiguous: false,
                });
            }
        };
        let mut keys = select
            .table
            .as_ref()
            .map_or(Ok(Keys::default()), |table| Keys::of(table, &namespace))?;
        let mut lowering = lowering_of(&select, context.clone());
        let condition = narrow(&select, &mut lowering, &mut keys)?;
        let is_ambiguous = planner::is_ambiguous(&select, lowering_of(&select, context));
        Ok(Self { mode, keys, select: Some(select), lowering, condition, is_ambiguous })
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
        self.is_ambiguous || self.select.as_ref().is_none_or(Select::has_star)
    }

    /// Plans the statement.
    pub fn plan(self, sample: &Sample) -> Result<Cursor> {
        on_own_stack(|| {
            let Self { mut keys, select, mut lowering, mut condition, is_ambiguous, .. } = self;
            let Some(select) = select else { return Ok(Cursor::of_description(keys, sample)) };
            if is_ambiguous {
                lowering = lowering_of(&select, lowering.context);
                lowering.names.sampled = sample.short_paths();
                planner::offer_aliases(&select, &mut lowering)?;
                // This starts from the authorized span. That still holds, because `_key` has only one meaning.
                condition = narrow(&select, &mut lowering, &mut keys)?;
            }
            Ok(Cursor::of_query(keys, planner::plan(&select, lowering, condition, sample)?))
        })
    }
}
