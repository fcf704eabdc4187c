//! Expressions.

use super::budget::{BYTES_PER_STEP, ROW_BYTES};
use super::cast::fit;
use super::machine::Machine;
use crate::cell::{IntoDatum, ReadDatum, compare};
use crate::error::{Result, fail, too_complex, unsupported};
use crate::kind::Kind;
use crate::tree::{Node, Op, QueryId};
use isotherm_pgtypes::Datum;
use isotherm_plan::value::{Exact, Value};
use std::collections::HashSet;

/// Deepest nesting of evaluation. The binder limits each expression, but one can read a query of `WITH`, which reads the
/// next one.
const DEPTH_MAX: usize = 512;

pub(super) fn array(items: Vec<Datum>, kind: Kind) -> Result<Datum> {
    if kind == Kind::Opaque && !items.is_empty() {
        return Err(unsupported("an array of this type: cast its items to text"));
    }
    Ok(Datum::Array(items.iter().map(|item| item.value().clone()).collect()))
}

/// `AND` if the decisive value is false, and `OR` if it is true.
fn connect(
    decisive: bool,
    truths: &mut dyn Iterator<Item = Result<Option<bool>>>,
) -> Result<Datum> {
    let mut result = Some(!decisive);
    for truth in truths {
        match truth? {
            Some(truth) if truth == decisive => return Ok(decisive.cell()),
            Some(_) => {}
            None => result = None,
        }
    }
    Ok(result.cell())
}

impl Machine<'_> {
    pub fn eval(&mut self, node: &Node) -> Result<Datum> {
        let mark = self.budget.held;
        if self.depth == DEPTH_MAX {
            return Err(too_complex());
        }
        self.depth += 1;
        let value = self.operate(node)?;
        self.depth -= 1;
        self.budget.held = mark;
        self.budget.spend(1 + value.heap_bytes() / BYTES_PER_STEP)?;
        Ok(value)
    }

    /// Evaluates `nodes`, and charges the memory of their values.
    pub fn cells(&mut self, nodes: &[Node]) -> Result<Vec<Datum>> {
        self.budget.hold(ROW_BYTES + nodes.len() * size_of::<Datum>())?;
        let mut cells = Vec::with_capacity(nodes.len());
        for node in nodes {
            let cell = self.eval(node)?;
            self.budget.hold(cell.heap_bytes())?;
            cells.push(cell);
        }
        Ok(cells)
    }

    pub fn accepts(&mut self, conditions: &[Node]) -> Result<bool> {
        self.budget.spend(1)?;
        for condition in conditions {
            if self.eval(condition)?.truth() != Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn operate(&mut self, node: &Node) -> Result<Datum> {
        let args = &*node.args;
        Ok(match &node.op {
            Op::Constant(value) => value.clone(),
            Op::Parameter(at) => self.values[*at].clone(),
            Op::Column(slot, at) => {
                self.slots[*slot].as_ref().map_or(Datum::NULL, |row| row[*at].clone())
            }
            Op::Fixed(slot, _, value) => {
                self.slots[*slot].as_ref().map_or(Datum::NULL, |_| value.clone())
            }
            Op::Fail(error) => return Err(error.clone()),
            Op::Cast => {
                let value = self.eval(&args[0])?;
                self.cast(value, args[0].kind, node.kind)?
            }
            Op::And | Op::Or => connect(
                matches!(node.op, Op::Or),
                &mut args.iter().map(|arg| Ok(self.eval(arg)?.truth())),
            )?,
            Op::Not => self.eval(&args[0])?.truth().map(|truth| !truth).cell(),
            Op::Same => self.cells(args).map(|pair| pair[0] == pair[1])?.cell(),
            Op::Case => {
                let mut rest = args;
                while rest.len() > 1 && !self.accepts(&rest[..1])? {
                    rest = &rest[2..];
                }
                self.eval(rest.get(1).unwrap_or(&rest[0]))?
            }
            Op::Coalesce => {
                let mut values = args.iter().map(|arg| self.eval(arg));
                values
                    .find(|value| !value.as_ref().is_ok_and(Datum::is_null))
                    .unwrap_or(Ok(Datum::NULL))?
            }
            Op::Array => array(self.cells(args)?, node.kind)?,
            Op::Test(symbol) => {
                let values = self.cells(args)?;
                self.test(symbol, &values[0], &values[1], values.get(2))?.cell()
            }
            Op::Quantified(symbol, is_all) => match &self.cells(args)?[..] {
                [value, Datum::Array(items)] => connect(
                    !is_all,
                    &mut items.iter().map(|item| self.test(symbol, value, &item.cell(), None)),
                )?,
                _ => Datum::NULL,
            },
            Op::Arithmetic(symbol) => {
                match (self.eval(&args[0])?.value(), self.eval(&args[1])?.value()) {
                    (Value::Number(a), Value::Number(b)) => {
                        fit(arithmetic(symbol, a, b)?, node.kind)?
                    }
                    _ => Datum::NULL,
                }
            }
            Op::Call(name) => {
                let values = self.cells(args)?;
                self.call(name, &values, node)?
            }
            Op::Value(query) => match &self.query(*query)?[..] {
                [] => Datum::NULL,
                [row] => row[0].clone(),
                _ => fail!(
                    CARDINALITY_VIOLATION,
                    "more than one row returned by a subquery used as an expression"
                ),
            },
            Op::Exists(query) => (!self.query(*query)?.is_empty()).cell(),
            Op::ArrayOf(query) => {
                array(self.query(*query)?.iter().map(|row| row[0].clone()).collect(), node.kind)?
            }
            Op::In(query) => self.is_in(&args[0], *query)?.cell(),
        })
    }

    fn test(
        &mut self,
        symbol: &str,
        a: &Datum,
        b: &Datum,
        escape: Option<&Datum>,
    ) -> Result<Option<bool>> {
        if a.is_null() || b.is_null() || escape.is_some_and(Datum::is_null) {
            return Ok(None);
        }
        Ok(Some(match symbol {
            "=" => a == b,
            "<>" => a != b,
            "<" => compare(a, b).is_lt(),
            "<=" => compare(a, b).is_le(),
            ">" => compare(a, b).is_gt(),
            ">=" => compare(a, b).is_ge(),
            _ => self.memory.patterns.test(
                symbol,
                a.text(),
                b.text(),
                escape.map_or("\\", ReadDatum::text),
                &mut self.budget,
            )?,
        }))
    }

    fn is_in(&mut self, value: &Node, query: QueryId) -> Result<Option<bool>> {
        let is_constant = self.tree.queries[query].uses == 0;
        let set: HashSet<_> = match self.memory.sets.remove(&query) {
            Some(set) => set,
            None => {
                let mark = self.budget.held;
                let rows = self.converted(query, &[value.kind])?;
                if is_constant {
                    self.budget.keep(mark);
                }
                rows.into_iter().map(|row| row[0].clone()).collect()
            }
        };
        let found = match self.eval(value)? {
            _ if set.is_empty() => Some(false),
            value if value.is_null() => None,
            value if set.contains(&value) => Some(true),
            _ => (!set.contains(&Datum::NULL)).then_some(false),
        };
        if is_constant {
            self.memory.sets.insert(query, set);
        }
        Ok(found)
    }
}

fn arithmetic(symbol: &str, a: &Exact, b: &Exact) -> Result<Exact> {
    let [x, y] = [a, b].map(|number| i128::from(number.to_i64().unwrap_or(0)));
    let whole = match symbol {
        "+" => return Ok(a.plus(b)),
        "-" => return Ok(a.plus(&b.negated())),
        "*" => return Ok(a.times(b)),
        "&" => x & y,
        "|" => x | y,
        ">>" => x >> (y & 63),
        _ if y == 0 => fail!(DIVISION_BY_ZERO, "division by zero"),
        "/" => x / y,
        _ => x % y,
    };
    Ok(Exact::new(whole, 0))
}
