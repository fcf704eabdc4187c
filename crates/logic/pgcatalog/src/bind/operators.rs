//! The types of operators and their operands.

use super::state::{Binder, common};
use crate::error::{Result, fail, unsupported};
use crate::kind::{BOOL, INT8, Kind, NUMERIC, OID, TEXT};
use crate::tree::{Node, Op, QueryId, uses};
use isotherm_pgtypes::Scalar;
use sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
};

const TESTS: [&str; 14] =
    ["=", "<>", "<", "<=", ">", ">=", "~", "~*", "!~", "!~*", "~~", "~~*", "!~~", "!~~*"];
const ARITHMETIC: [&str; 8] = ["+", "-", "*", "/", "%", "&", "|", ">>"];

pub(super) fn symbol(op: &BinaryOperator) -> String {
    match op {
        BinaryOperator::PGCustomBinaryOperator(parts) => parts.last().cloned().unwrap_or_default(),
        _ => op.to_string(),
    }
}

pub(super) fn negated_if(is_negated: bool, node: Node) -> Node {
    if is_negated { Node::new(Op::Not, vec![node], BOOL) } else { node }
}

fn among(all: &[&'static str], symbol: &str) -> Option<&'static str> {
    all.iter().copied().find(|one| *one == symbol)
}

/// The type in which an operator takes both of its operands.
fn operand(symbol: &str, a: Kind, b: Kind) -> Result<Kind> {
    let is_pattern = symbol.contains('~');
    Ok(match a.common(b).filter(|kind| !is_pattern || kind.common(TEXT).is_some()) {
        None => fail!(UNDEFINED_FUNCTION, "operator does not exist: {a} {symbol} {b}"),
        Some(_) if is_pattern => TEXT,
        Some(Kind::Reg(_)) => OID,
        Some(Kind::Untyped | Kind::One(Scalar::Varchar)) => TEXT,
        Some(Kind::One(Scalar::Interval)) => return Err(unsupported("intervals")),
        Some(kind) => kind,
    })
}

impl Binder {
    pub fn operation(&mut self, symbol: &str, a: &Expr, b: &Expr) -> Result<Node> {
        if let ("=", Expr::Tuple(_)) = (symbol, a) {
            return self.in_list(a, std::slice::from_ref(b));
        }
        // After `LIKE`, the parser takes `ALL` for a function.
        if let Expr::Function(Function { name, args: FunctionArguments::List(list), .. }) = b
            && let [FunctionArg::Unnamed(FunctionArgExpr::Expr(items))] = &list.args[..]
            && name.to_string() == "all"
        {
            return self.quantified(symbol, a, items, true);
        }
        let (a, b) = (self.expr(a)?, self.expr(b)?);
        self.binary(symbol, a, b)
    }

    pub fn binary(&mut self, symbol: &str, a: Node, b: Node) -> Result<Node> {
        if symbol == "||" {
            return self.concatenation(a, b);
        }
        let shared = a.kind.common(b.kind).unwrap_or(Kind::Opaque);
        let (op, taken, result) = if let Some(test) = among(&TESTS, symbol) {
            (Op::Test(test), operand(symbol, a.kind, b.kind)?, BOOL)
        } else if let Some(symbol) = among(&ARITHMETIC, symbol)
            // The places of a quotient and the rounding of floats would not be PostgreSQL's.
            && (shared.is_integer() || shared == NUMERIC && matches!(symbol, "+" | "-" | "*"))
        {
            let kind = if matches!(shared, OID | Kind::Reg(_)) { INT8 } else { shared };
            (Op::Arithmetic(symbol), kind, kind)
        } else {
            let error = unsupported(format_args!("the operator {} {symbol} {}", a.kind, b.kind));
            return Ok(Node::new(Op::Fail(error), vec![a, b], Kind::Opaque));
        };
        Ok(Node::new(op, vec![self.cast(a, taken)?, self.cast(b, taken)?], result))
    }

    fn concatenation(&mut self, a: Node, b: Node) -> Result<Node> {
        if !matches!((a.kind, b.kind), (Kind::Array(_), _) | (_, Kind::Array(_))) {
            return Ok(Node::new(
                Op::Call("||"),
                vec![self.cast(a, TEXT)?, self.cast(b, TEXT)?],
                TEXT,
            ));
        }
        let arrays = [a, b].map(|side| match side.kind {
            Kind::One(item) => Node::new(Op::Array, vec![side], Kind::Array(item)),
            _ => side,
        });
        let (args, kind) = self.unify(arrays.into())?;
        Ok(Node::new(Op::Call("array_cat"), args, kind))
    }

    pub fn quantified(
        &mut self,
        symbol: &str,
        value: &Expr,
        items: &Expr,
        is_all: bool,
    ) -> Result<Node> {
        let test = among(&TESTS, symbol)
            .ok_or_else(|| unsupported(format_args!("{symbol} with ANY or ALL")))?;
        let (value, mut items) = (self.expr(value)?, self.expr(items)?);
        if let (Op::Value(query), Kind::One(item)) = (&items.op, items.kind) {
            items = self.subquery(Op::ArrayOf, *query, Kind::Array(item));
        }
        let Some(item) = items.kind.item().or((items.kind == Kind::Untyped).then_some(items.kind))
        else {
            fail!(DATATYPE_MISMATCH, "ANY and ALL need an array, not {}", items.kind);
        };
        let kind = operand(symbol, value.kind, item)?;
        let args = vec![self.cast(value, kind)?, self.cast(items, kind.array())?];
        Ok(Node::new(Op::Quantified(test, is_all), args, BOOL))
    }

    pub fn in_list(&mut self, value: &Expr, list: &[Expr]) -> Result<Node> {
        if let Expr::Tuple(fields) = value {
            // The fields are bound only once, because binding them for each row would be exponential where such lists nest.
            let fields = self.exprs(fields)?;
            let tests = list.iter().map(|row| self.equal_row(&fields, row));
            return Ok(match tests.collect::<Result<Vec<_>>>()? {
                // A single test stays bare, so that a join can hash its parts.
                mut tests if tests.len() == 1 => tests.remove(0),
                tests => Node::new(Op::Or, tests, BOOL),
            });
        }
        let (value, items) = (self.expr(value)?, self.exprs(list)?);
        if items.len() < 2 || uses(&items) != 0 {
            let tests = items.into_iter().map(|item| self.binary("=", value.clone(), item));
            return Ok(Node::new(Op::Or, tests.collect::<Result<_>>()?, BOOL));
        }
        // As a query, the list is hashed once.
        let kind =
            items.iter().try_fold(value.kind, |kind, item| common(kind, item.kind))?.settled();
        let rows = items
            .into_iter()
            .map(|item| Ok(vec![self.cast(item, kind)?]))
            .collect::<Result<_>>()?;
        let query = self.values(rows)?;
        self.in_query(value, query)
    }

    fn equal_row(&mut self, fields: &[Node], row: &Expr) -> Result<Node> {
        let others = match row {
            Expr::Tuple(others) if others.len() == fields.len() => self.exprs(others)?,
            _ => return Err(unsupported("a row, except beside another one of the same length")),
        };
        let parts = fields.iter().zip(others).map(|(a, b)| self.binary("=", a.clone(), b));
        Ok(Node::new(Op::And, parts.collect::<Result<_>>()?, BOOL))
    }

    pub fn in_query(&mut self, value: Node, query: QueryId) -> Result<Node> {
        let kind = operand("=", value.kind, self.only_column(query)?)?;
        let mut node = Node::new(Op::In(query), vec![self.cast(value, kind)?], BOOL);
        node.uses |= self.queries[query].uses;
        Ok(node)
    }
}
