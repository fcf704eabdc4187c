//! Expressions.

use super::label::trim_name;
use super::operators::{negated_if, symbol};
use super::state::{Binder, qualified};
use crate::cell::IntoDatum;
use crate::error::{Result, fail, too_complex, unsupported};
use crate::kind::{BOOL, INT4, INT8, Kind, NUMERIC, TEXT};
use crate::schema::functions::is_bare;
use crate::tree::{Node, Op, QueryId};
use isotherm_pgtypes::{Datum, Scalar};
use isotherm_plan::value::Exact;
use sqlparser::ast::{
    self, AccessExpr, BinaryOperator, CaseWhen, CastKind, DataType, Expr, InTarget, Subscript,
    UnaryOperator,
};

const DEPTH_MAX: usize = 200;

fn constant(value: Datum, kind: Kind) -> Node {
    Node::leaf(Op::Constant(value), kind)
}

impl Binder {
    pub fn expr(&mut self, expr: &Expr) -> Result<Node> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(too_complex());
        }
        let node = self.translate(expr)?;
        self.depth -= 1;
        self.spend(node.size)?;
        Ok(node)
    }

    pub fn exprs<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) -> Result<Vec<Node>> {
        exprs.into_iter().map(|expr| self.expr(expr)).collect()
    }

    pub fn typed(&mut self, expr: &Expr, kind: Kind) -> Result<Node> {
        let node = self.expr(expr)?;
        self.coerce(node, kind)
    }

    pub fn condition(&mut self, expr: &Expr) -> Result<Node> {
        self.typed(expr, BOOL)
    }

    fn translate(&mut self, whole: &Expr) -> Result<Node> {
        match whole {
            Expr::Identifier(name) if name.quote_style.is_none() && is_bare(&name.value) => {
                self.apply(&name.value, Vec::new())
            }
            Expr::Identifier(name) => self.column(None, &name.value),
            Expr::CompoundIdentifier(parts) => match &parts[..] {
                [.., table, name] => self.column(Some(&table.value), &name.value),
                _ => Err(unsupported(whole)),
            },
            Expr::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain),
            Expr::Value(value) => self.literal(&value.value),
            Expr::Nested(inner) => self.expr(inner),
            Expr::Collate { expr, collation } => match qualified(collation)?.1 {
                "default" | "C" | "POSIX" => self.expr(expr),
                other => {
                    fail!(UNDEFINED_OBJECT, "collation \"{other}\" does not exist: write \"C\"")
                }
            },
            Expr::Cast {
                kind: CastKind::Cast | CastKind::DoubleColon,
                expr,
                data_type,
                format: None,
            } => {
                let node = self.expr(expr)?;
                self.written_cast(node, data_type)
            }
            Expr::TypedString(typed) => {
                let node = self.literal(&typed.value.value)?;
                self.written_cast(node, &typed.data_type)
            }
            Expr::IsNull(inner) | Expr::IsUnknown(inner) => self.is(inner, None, false),
            Expr::IsNotNull(inner) | Expr::IsNotUnknown(inner) => self.is(inner, None, true),
            Expr::IsTrue(inner) => self.is(inner, Some(true), false),
            Expr::IsNotTrue(inner) => self.is(inner, Some(true), true),
            Expr::IsFalse(inner) => self.is(inner, Some(false), false),
            Expr::IsNotFalse(inner) => self.is(inner, Some(false), true),
            Expr::IsDistinctFrom(a, b) | Expr::IsNotDistinctFrom(a, b) => {
                let (a, b) = (self.expr(a)?, self.expr(b)?);
                let same = Node { op: Op::Same, ..self.binary("=", a, b)? };
                Ok(negated_if(matches!(whole, Expr::IsDistinctFrom(..)), same))
            }
            Expr::UnaryOp { op: UnaryOperator::Not, expr } => {
                Ok(negated_if(true, self.condition(expr)?))
            }
            Expr::UnaryOp { op: op @ (UnaryOperator::Minus | UnaryOperator::Plus), expr } => {
                let node = self.expr(expr)?;
                self.binary(&op.to_string(), constant(0.cell(), Kind::One(Scalar::Int2)), node)
            }
            Expr::BinaryOp { op: chained @ (BinaryOperator::And | BinaryOperator::Or), .. } => {
                // A long chain is flattened, so that it does not count as deep nesting.
                let (mut first, mut parts) = (whole, Vec::new());
                while let Expr::BinaryOp { left, op, right } = first
                    && op == chained
                {
                    parts.push(&**right);
                    first = left;
                }
                parts.push(first);
                let parts =
                    parts.iter().rev().map(|part| self.condition(part)).collect::<Result<_>>()?;
                Ok(Node::new(
                    if *chained == BinaryOperator::And { Op::And } else { Op::Or },
                    parts,
                    BOOL,
                ))
            }
            Expr::BinaryOp { left, op, right } => self.operation(&symbol(op), left, right),
            Expr::Between { expr, negated, low, high } => {
                let (value, low, high) = (self.expr(expr)?, self.expr(low)?, self.expr(high)?);
                let bounds =
                    vec![self.binary(">=", value.clone(), low)?, self.binary("<=", value, high)?];
                Ok(negated_if(*negated, Node::new(Op::And, bounds, BOOL)))
            }
            Expr::Like { negated, any, expr, pattern, escape_char }
            | Expr::ILike { negated, any, expr, pattern, escape_char } => {
                let test = if matches!(whole, Expr::Like { .. }) { "!~~" } else { "!~~*" };
                let test = &test[usize::from(!negated)..];
                match (any, escape_char) {
                    (false, None) => self.operation(test, expr, pattern),
                    (true, None) => self.quantified(test, expr, pattern, false),
                    (false, Some(escape)) => {
                        let args = [expr, pattern, escape].map(|arg| self.typed(arg, TEXT));
                        Ok(Node::new(
                            Op::Test(test),
                            args.into_iter().collect::<Result<_>>()?,
                            BOOL,
                        ))
                    }
                    _ => Err(unsupported("ESCAPE with ANY")),
                }
            }
            Expr::AnyOp { left, compare_op, right, is_some: _ } => {
                self.quantified(&symbol(compare_op), left, right, false)
            }
            Expr::AllOp { left, compare_op, right } => {
                self.quantified(&symbol(compare_op), left, right, true)
            }
            Expr::In { expr, target: InTarget::List(list), negated, global: false } => {
                Ok(negated_if(*negated, self.in_list(expr, list)?))
            }
            Expr::In { expr, target: InTarget::Subquery(query), negated, global: false } => {
                let (value, query) = (self.expr(expr)?, self.query(query)?);
                Ok(negated_if(*negated, self.in_query(value, query)?))
            }
            Expr::Exists { subquery, negated } => {
                let query = self.query(subquery)?;
                Ok(negated_if(*negated, self.subquery(Op::Exists, query, BOOL)))
            }
            Expr::Subquery(query) => {
                let query = self.query(query)?;
                Ok(self.subquery(Op::Value, query, self.only_column(query)?))
            }
            Expr::Case { operand, conditions, else_result, .. } => {
                self.case(operand.as_deref(), conditions, else_result.as_deref())
            }
            Expr::Array(array) => {
                let items = self.exprs(&array.elem)?;
                let (items, kind) = self.unify(items)?;
                Ok(Node::new(Op::Array, items, kind.array()))
            }
            Expr::Function(function) => self.call(function),
            Expr::Substring { expr, substring_from, substring_for, shorthand, .. } => {
                let mut args = self.exprs(
                    [expr].into_iter().chain(substring_from).chain(substring_for).map(|arg| &**arg),
                )?;
                if substring_from.is_none() {
                    args.insert(1, constant(1.cell(), INT4));
                }
                if !shorthand
                    && matches!(
                        (&args[1].op, args[1].kind),
                        (Op::Constant(_), Kind::Untyped) | (_, TEXT)
                    )
                {
                    return Ok(Node::new(
                        Op::Fail(unsupported("substring with a pattern")),
                        args,
                        TEXT,
                    ));
                }
                self.apply("substr", args)
            }
            Expr::Trim { trim_where, trim_what, expr, trim_characters } => {
                let args = self.exprs(
                    [&**expr]
                        .into_iter()
                        .chain(trim_what.as_deref())
                        .chain(trim_characters.iter().flatten()),
                )?;
                self.apply(trim_name(*trim_where), args)
            }
            Expr::Position { expr, r#in } => {
                let args = vec![self.expr(r#in)?, self.expr(expr)?];
                self.apply("strpos", args)
            }
            _ => Err(unsupported(whole)),
        }
    }

    fn literal(&mut self, value: &ast::Value) -> Result<Node> {
        use ast::Value as V;
        Ok(match value {
            V::Null => constant(Datum::NULL, Kind::Untyped),
            V::Boolean(truth) => constant(truth.cell(), BOOL),
            V::Number(digits, _) => {
                match (digits.parse::<i64>(), Exact::parse(digits.as_bytes())) {
                    (Ok(number), _) => constant(
                        number.cell(),
                        if i32::try_from(number).is_ok() { INT4 } else { INT8 },
                    ),
                    (_, Some(number)) => constant(number.cell(), NUMERIC),
                    _ => fail!(NUMERIC_VALUE_OUT_OF_RANGE, "this number is out of range: {digits}"),
                }
            }
            V::SingleQuotedString(text)
            | V::EscapedStringLiteral(text)
            | V::UnicodeStringLiteral(text) => constant(text.cell(), Kind::Untyped),
            V::DollarQuotedString(text) => constant(text.value.as_str().cell(), Kind::Untyped),
            V::Placeholder(name) => {
                let Some(Ok(number @ 1..)) = name.strip_prefix('$').map(str::parse::<u16>) else {
                    fail!(UNDEFINED_PARAMETER, "{name} is no parameter: write $1, $2 and so on");
                };
                let at = usize::from(number) - 1;
                self.parameters.resize(self.parameters.len().max(at + 1), None);
                Node::leaf(Op::Parameter(at), self.parameters[at].map_or(Kind::Untyped, Kind::from))
            }
            _ => return Err(unsupported(value)),
        })
    }

    fn written_cast(&mut self, node: Node, to: &DataType) -> Result<Node> {
        let name = to.to_string().to_ascii_lowercase();
        let kind = match &name[..] {
            "information_schema.sql_identifier" => Some(Kind::One(Scalar::Name)),
            "information_schema.character_data" | "information_schema.yes_or_no" => {
                Some(Kind::One(Scalar::Varchar))
            }
            "information_schema.cardinal_number" => Some(INT4),
            // These types have a length of one.
            "char" | "character" => {
                let args = vec![self.cast(node, TEXT)?, constant(1.cell(), INT4)];
                return Ok(Node::new(Op::Call("left"), args, Kind::One(Scalar::Bpchar)));
            }
            _ => Kind::spelled(&name),
        };
        match kind {
            // asyncpg has the arguments of a `COPY` quoted in this way.
            Some(kind @ Kind::One(_)) if matches!(node.op, Op::Parameter(_)) => {
                self.cast(node, kind)
            }
            // An interval is text here, which would be compared wrongly.
            None | Some(Kind::Opaque | Kind::One(Scalar::Interval)) => Ok(Node::new(
                Op::Fail(unsupported(format_args!("the type {name}"))),
                vec![node],
                kind.unwrap_or(Kind::Opaque),
            )),
            Some(kind) => self.cast(node, kind),
        }
    }

    fn is(&mut self, expr: &Expr, truth: Option<bool>, is_negated: bool) -> Result<Node> {
        let node = if truth.is_some() { self.condition(expr)? } else { self.expr(expr)? };
        Ok(negated_if(
            is_negated,
            Node::new(Op::Same, vec![node, constant(truth.cell(), BOOL)], BOOL),
        ))
    }

    fn case(
        &mut self,
        operand: Option<&Expr>,
        arms: &[CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Result<Node> {
        let operand = self.exprs(operand)?.pop();
        // PostgreSQL prefers the type of `ELSE`.
        let mut results =
            vec![self.exprs(otherwise)?.pop().unwrap_or(constant(Datum::NULL, Kind::Untyped))];
        let mut conditions = Vec::new();
        for arm in arms {
            let condition = self.expr(&arm.condition)?;
            conditions.push(match &operand {
                Some(operand) => self.binary("=", operand.clone(), condition)?,
                None => self.coerce(condition, BOOL)?,
            });
            results.push(self.expr(&arm.result)?);
        }
        let (mut results, kind) = self.unify(results)?;
        let last = results.remove(0);
        let args = conditions.into_iter().zip(results).flat_map(<[Node; 2]>::from).chain([last]);
        Ok(Node::new(Op::Case, args.collect(), kind))
    }

    /// Subscripts and fields. The parser also puts the dots of `schema.table.column[1]` into the chain.
    fn access(&mut self, root: &Expr, mut chain: &[AccessExpr]) -> Result<Node> {
        let mut node = match root {
            Expr::Identifier(first) => {
                let (mut table, mut name) = (None, &first.value[..]);
                while let [AccessExpr::Dot(Expr::Identifier(next)), rest @ ..] = chain {
                    (table, name, chain) = (Some(name), &next.value, rest);
                }
                self.column(table, name)?
            }
            _ => self.expr(root)?,
        };
        for access in chain {
            node = match (access, node.kind.item()) {
                (AccessExpr::Subscript(Subscript::Index { index }), Some(kind)) => {
                    Node::new(Op::Call("[]"), vec![node, self.typed(index, INT4)?], kind)
                }
                // JDBC returns this field of `_pg_expandarray` as the position in a key.
                (AccessExpr::Dot(Expr::Identifier(field)), Some(Kind::Opaque))
                    if field.value == "n" =>
                {
                    self.cast(node, INT4)?
                }
                _ => Node::new(
                    Op::Fail(unsupported(format_args!("{access} on this value"))),
                    vec![node],
                    Kind::Opaque,
                ),
            };
        }
        Ok(node)
    }

    pub fn only_column(&self, query: QueryId) -> Result<Kind> {
        match &self.queries[query].columns[..] {
            [(_, kind)] => Ok(kind.settled()),
            _ => fail!(SYNTAX_ERROR, "subquery must return only one column"),
        }
    }

    pub fn subquery(&self, op: fn(QueryId) -> Op, query: QueryId, kind: Kind) -> Node {
        Node { uses: self.queries[query].uses, ..Node::leaf(op(query), kind) }
    }
}
