//! Conditions on one row. They are stored compiled, so that a leader evaluates them without a parser.

use isotherm_plan::expr::{Expr, Program};
use isotherm_plan::value::Value;
use serde::{Deserialize, Serialize};

/// Most memory of a decoded program, in bytes.
const MEMORY_MAX: usize = 1 << 20;
/// Most [cost](isotherm_plan::expr::Op::cost) of one evaluation, which runs on the path of a write.
const COST_MAX: usize = 8 << 20;

/// A condition on some columns of a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Stored", into = "Stored")]
pub struct Predicate {
    /// The condition in SQL, which is only shown.
    pub text: String,
    /// The names of the columns that it reads.
    pub columns: Vec<String>,
    program: Program,
}

/// A `CHECK` constraint. A row passes unless the condition is false, or cannot be computed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Check {
    /// Its name, which no other constraint of the table has.
    pub name: String,
    /// Its condition.
    pub predicate: Predicate,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    text: String,
    columns: Vec<String>,
    /// In hexadecimal, and encoded as in a plan.
    program: String,
}

impl Predicate {
    /// The result is the last expression of `program`. That has only constants, calls, and positions in `columns`.
    pub fn new(text: String, columns: Vec<String>, program: Program) -> Result<Self, String> {
        program.validate(columns.len()).map_err(|error| error.to_string())?;
        let is_plain =
            |expr: &Expr| matches!(expr, Expr::Constant(_) | Expr::Column(_) | Expr::Call(..));
        if program.0.is_empty()
            || !program.0.iter().all(is_plain)
            || program.zone_names().next().is_some()
        {
            return Err("a condition of a table can only use its row, and no time zone".to_owned());
        }
        Ok(Self { text, columns, program })
    }

    /// True, false, null or invalid. `column` gives the value for a position in [`Self::columns`].
    pub fn evaluate(&self, column: impl Fn(usize) -> Value) -> Value {
        let mut values: Vec<Value> = Vec::with_capacity(self.program.0.len() + 4);
        let mut cost = 0;
        for expr in &self.program.0 {
            let value = match expr {
                Expr::Constant(value) => value.clone(),
                Expr::Column(at) => column(*at),
                Expr::Call(op, arguments) => {
                    // The arguments borrow the end of the same list.
                    let start = values.len();
                    arguments.iter().for_each(|id| values.extend_from_within(*id..=*id));
                    cost += op.cost(&values[start..]);
                    if cost > COST_MAX {
                        return Value::Invalid;
                    }
                    let value = op.apply(&values[start..]);
                    values.truncate(start);
                    value
                }
                _ => Value::Invalid,
            };
            values.push(value);
        }
        values.pop().unwrap_or(Value::Invalid)
    }
}

impl From<Predicate> for Stored {
    fn from(Predicate { text, columns, program }: Predicate) -> Self {
        let mut bytes = Vec::new();
        isotherm_codec::append(&program, &mut bytes);
        Self { text, columns, program: hex::encode(bytes) }
    }
}

impl TryFrom<Stored> for Predicate {
    type Error = String;

    fn try_from(Stored { text, columns, program }: Stored) -> Result<Self, String> {
        let bytes = hex::decode(program).map_err(|error| error.to_string())?;
        match isotherm_codec::decode_prefix(&bytes, MEMORY_MAX) {
            Ok((program, read)) if read == bytes.len() => Self::new(text, columns, program),
            _ => Err("the program of a condition is damaged".to_owned()),
        }
    }
}
