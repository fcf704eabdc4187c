//! PostgreSQL's functions of texts and numbers, which are composed of simpler operations. The native dialect has those whose names it does not use otherwise.

use super::state::Lowering;
use crate::error::{Result, excerpt, refuse_as, refuse_present, unsupported};
use crate::graph::{Node, NodeId};
use crate::kinds::{self, is_number, is_text};
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::Comparison::{self, Equal, Greater, Less};
use isotherm_plan::expr::Op;
use isotherm_plan::value::{Exact, Rounding, Value};
use sqlparser::ast::{BinaryOperator, Expr};

/// Most arguments of a call, as in PostgreSQL. Each makes the expression deeper.
const ARGUMENTS_MAX: usize = 100;
/// Longest result of `lpad` and `rpad`, whose filling is a constant of the plan.
const PADDING_MAX: u64 = 256;
/// Each bit of an exponent makes the expression deeper.
const EXPONENT_MAX: u64 = 100;

fn remedy(name: &str) -> Option<&'static str> {
    Some(match name {
        "generate_series" => "SELECT n FROM generate_series(…) AS n",
        "age" => {
            "extract(year FROM age(b, a)), the same for month, b::date - a::date or extract(epoch FROM b - a)"
        }
        "make_interval" => "n * INTERVAL '1 day'",
        "div" => "trunc(a / b)",
        "width_bucket" => "floor(x / width)",
        _ => return None,
    })
}

impl Lowering {
    /// `None` if the call means what it does in the native dialect.
    pub(super) fn postgres_function(
        &mut self,
        name: &str,
        arguments: &[&Expr],
    ) -> Result<Option<NodeId>> {
        Ok(Some(match (name, arguments) {
            _ if !self.is_postgres() => return Ok(None),
            ("length", [_]) => return self.composed_function("char_length", arguments),
            ("trim" | "btrim" | "ltrim" | "rtrim", [text]) => {
                let sides = [self.text(text)?, self.graph.literal(Value::text(" "))];
                self.graph.call(Op::Trim { start: name != "rtrim", end: name != "ltrim" }, &sides)
            }
            ("split_part", [text, separator, number]) => {
                self.split_part(text, separator, number)?
            }
            _ if let Some(other) = remedy(name) => {
                return refuse_as(
                    SqlState::UNDEFINED_FUNCTION,
                    format!("the function {name} is not supported here: write {other}"),
                );
            }
            _ => return Ok(None),
        }))
    }

    /// Lowers the functions that both dialects have, and that are composed of several operations. `None` for other calls.
    pub(super) fn composed_function(
        &mut self,
        name: &str,
        arguments: &[&Expr],
    ) -> Result<Option<NodeId>> {
        Ok(Some(match (name, arguments) {
            _ if arguments.len() > ARGUMENTS_MAX => return Ok(None),
            ("char_length" | "character_length", [text]) => {
                let text = self.characters(text)?;
                self.graph.call(Op::Length, &[text])
            }
            ("left" | "right", [text, count]) => self.end_of(text, count, name == "left")?,
            ("power" | "pow", [base, exponent]) => self.power(base, exponent)?,
            ("lpad" | "rpad", [text, length, fill @ ..]) if fill.len() < 2 => {
                self.pad(text, length, fill.first().copied(), name == "lpad")?
            }
            ("strpos", [text, wanted]) => self.position(text, wanted)?,
            ("concat", [_, ..]) => self.concat(None, arguments)?,
            ("concat_ws", [separator, parts @ ..]) if !parts.is_empty() => {
                let separator = self.text(separator)?;
                let sides = [self.graph.call(Op::Length, &[separator]), self.graph.literal(1)];
                let sides =
                    [self.concat(Some(separator), parts)?, self.graph.call(Op::Add, &sides)];
                self.graph.call(Op::Substring, &sides)
            }
            ("mod", [a, b]) => self.binary(a, &BinaryOperator::Modulo, b)?,
            ("sign", [number]) => {
                let number = self.expr_as(number, Scalar::Float8)?;
                let cases = [(Less, -1), (Equal, 0), (Greater, 1)].map(|(comparison, sign)| {
                    [self.beside_zero(number, comparison), self.integer(sign)]
                });
                let cases = [cases.as_flattened(), &[self.graph.literal(Value::Null)]].concat();
                let (sign, model) =
                    (self.graph.call(Op::Case, &cases), self.rounded(number, Rounding::Floor));
                self.graph.typed_like(sign, model)
            }
            ("trunc", [number]) => {
                let number = self.expr_as(number, Scalar::Float8)?;
                let [up, down] =
                    [Rounding::Ceiling, Rounding::Floor].map(|to| self.rounded(number, to));
                self.by_sign(number, Less, [up, down])
            }
            ("trunc", [number, written]) => {
                let sides =
                    [self.expr_as(number, Scalar::Numeric)?, self.expr_as(written, Scalar::Int4)?];
                let both = [Rounding::Ceiling, Rounding::Floor]
                    .map(|to| self.graph.call(Op::Round(to), &sides));
                let id = self.by_sign(sides[0], Less, both);
                self.graph.with_type(id, kinds::fixed(written.to_string().parse().ok()))
            }
            _ => return Ok(None),
        }))
    }

    /// Lowers `power`. The exponent must be whole, because others have no exact result.
    fn power(&mut self, base: &Expr, written: &Expr) -> Result<NodeId> {
        let base = self.expr_as(base, Scalar::Float8)?;
        let uncoerced = self.expr(written)?;
        let coerced = self.coerce(uncoerced, Scalar::Float8)?;
        let exponent = self.constant_of(coerced, written, "the exponent", "1")?.to_number();
        let exponent = exponent.and_then(|own| own.to_i64());
        let Some(exponent) = exponent.filter(|own| own.unsigned_abs() <= EXPONENT_MAX) else {
            return unsupported(format_args!(
                "the exponent {}, unlike a whole number from -{EXPONENT_MAX} to {EXPONENT_MAX},",
                excerpt(written)
            ));
        };
        // A parameter keeps the type that it gets here, but a quoted number leaves the choice to the base.
        let is_parameter = matches!(self.graph.node(uncoerced), Node::Parameter(_));
        let kinds =
            [base, if is_parameter { coerced } else { uncoerced }].map(|id| self.graph.scalar(id));
        let is_exact = kinds.contains(&Some(Scalar::Numeric))
            && !kinds.into_iter().flatten().any(kinds::is_float);
        let graph = &mut self.graph;
        let (base, [zero, one]) =
            (graph.call(Op::ToNumber, &[base]), [0, 1].map(|n| graph.literal(n)));
        let mut power = base;
        match exponent.unsigned_abs() {
            // Multiplying by 0 keeps a null base null.
            0 => power = graph.call(Op::Multiply, &[base, zero]),
            count => {
                for bit in (0..count.ilog2()).rev() {
                    power = graph.call(Op::Multiply, &[power, power]);
                    if count >> bit & 1 == 1 {
                        power = graph.call(Op::Multiply, &[power, base]);
                    }
                }
            }
        }
        let id = match exponent {
            0 => graph.call(Op::Add, &[power, one]),
            ..0 => graph.call(Op::Divide, &[one, power]),
            _ => power,
        };
        Ok(graph.with_type(id, if is_exact { kinds::numeric(None) } else { Scalar::Float8.into() }))
    }

    fn integer(&mut self, number: i64) -> NodeId {
        self.graph.literal(Value::Number(Exact::from(number)))
    }

    fn beside_zero(&mut self, number: NodeId, comparison: Comparison) -> NodeId {
        let sides = [number, self.graph.literal(0)];
        self.graph.call(Op::Compare(comparison), &sides)
    }

    /// Chooses `then` if the comparison of `number` with 0 holds. Usually the number is a constant, and then only one branch
    /// is computed.
    fn by_sign(
        &mut self,
        number: NodeId,
        comparison: Comparison,
        [then, otherwise]: [NodeId; 2],
    ) -> NodeId {
        let holds = self.beside_zero(number, comparison);
        match self.graph.constant(holds) {
            Some(Value::Bool(true)) => then,
            Some(Value::Bool(false)) => otherwise,
            _ => self.graph.call(Op::Case, &[holds, then, otherwise]),
        }
    }

    /// Makes `number` an error where its comparison with 0 holds.
    fn unless(
        &mut self,
        number: NodeId,
        comparison: Comparison,
        state: SqlState,
        why: &str,
    ) -> Result<NodeId> {
        let invalid = self.graph.call(Op::Within, &[number; 3]);
        let id = self.by_sign(number, comparison, [invalid, number]);
        if self.graph.constant(id) == Some(&Value::Invalid) {
            refuse_as(state, why)
        } else {
            Ok(id)
        }
    }

    /// Lowers a text whose characters are counted. A `bytea` is refused, because PostgreSQL would count its bytes.
    fn characters(&mut self, text: &Expr) -> Result<NodeId> {
        let id = self.text(text)?;
        refuse_present(&[(self.graph.scalar(id) == Some(Scalar::Bytea), "a function of bytea")])?;
        Ok(id)
    }

    /// Lowers `substring`, or with `is_substr` the function `substr`, which takes no pattern. Positions below 1 lie before
    /// the text.
    pub(super) fn substring(
        &mut self,
        text: &Expr,
        [from, length]: [Option<&Expr>; 2],
        is_substr: bool,
    ) -> Result<NodeId> {
        let (text, zero, one) =
            (self.characters(text)?, self.graph.literal(0), self.graph.literal(1));
        let from = from.map_or(Ok(one), |from| self.expr(from))?;
        let length = length.map(|length| self.expr(length)).transpose()?;
        let has_number =
            length.iter().chain([&from]).any(|id| self.graph.scalar(*id).is_some_and(is_number));
        let is_pattern =
            !is_substr && (!has_number || self.graph.scalar(from).is_some_and(is_text));
        refuse_present(&[(is_pattern, "substring with a pattern, unlike substr and split_part,")])?;
        let from = self.coerce(from, Scalar::Int4)?;
        let mut arguments = vec![text, self.by_sign(from, Less, [zero, from])];
        if let Some(length) = length {
            let length = self.coerce(length, Scalar::Int4)?;
            let why = "the length of a substring is negative: write greatest(…, 0)";
            let length = self.unless(length, Less, SqlState("22011"), why)?;
            let shorter = self.graph.call(Op::Add, &[length, from]);
            arguments.push(self.by_sign(from, Less, [shorter, length]));
        }
        Ok(self.graph.call(Op::Substring, &arguments))
    }

    /// Lowers `left` or `right`. A count of `-n` keeps all but `n` characters.
    fn end_of(&mut self, text: &Expr, count: &Expr, is_left: bool) -> Result<NodeId> {
        let (text, count) = (self.text(text)?, self.expr_as(count, Scalar::Int4)?);
        let [zero, one] = [0, 1].map(|number| self.graph.literal(number));
        let sides = [self.graph.call(Op::Length, &[text]), count];
        let rest = self.graph.call(Op::Add, &sides);
        let rest = self.by_sign(rest, Less, [zero, rest]);
        let length = self.by_sign(count, Less, [rest, count]);
        let start = if is_left { one } else { self.graph.call(Op::Subtract, &[zero, length]) };
        Ok(self.graph.call(Op::Substring, &[text, start, length]))
    }

    /// `lpad` or `rpad`, which also cut a longer text.
    fn pad(
        &mut self,
        text: &Expr,
        length: &Expr,
        fill: Option<&Expr>,
        is_left: bool,
    ) -> Result<NodeId> {
        let (text, length) =
            (self.text(text)?, self.count_as(length, "the padded length", Scalar::Int4)?);
        if length > PADDING_MAX {
            return unsupported(format_args!("padding to more than {PADDING_MAX} characters"));
        }
        let fill = fill.map_or(Ok(Value::text(" ")), |own| {
            self.constant_as(own, "the filling", Scalar::Text, " ")
        })?;
        let fill = fill.to_text().map_or(Value::Null, |own| {
            Value::text(String::from_iter(
                String::from_utf8_lossy(&own).chars().cycle().take(length as usize),
            ))
        });
        let graph = &mut self.graph;
        let [fill, one, length] = [fill, 1.into(), length.into()].map(|own| graph.literal(own));
        let text = graph.call(Op::Substring, &[text, one, length]);
        let sides = [length, graph.call(Op::Length, &[text])];
        let missing = [fill, one, graph.call(Op::Subtract, &sides)];
        let fill = graph.call(Op::Substring, &missing);
        Ok(graph.call(Op::Concat, &if is_left { [fill, text] } else { [text, fill] }))
    }

    /// Lowers `split_part`. With an empty separator, the text is its only part.
    fn split_part(&mut self, text: &Expr, separator: &Expr, number: &Expr) -> Result<NodeId> {
        let (text, separator) = (self.text(text)?, self.text(separator)?);
        let number = self.expr_as(number, Scalar::Int4)?;
        let why = "split_part has no part 0: count from 1, or from -1 at the end";
        let number = self.unless(number, Equal, SqlState::INVALID_PARAMETER_VALUE, why)?;
        // No text in PostgreSQL contains this character.
        let absent = self.graph.literal(Value::text("\0"));
        let length = self.graph.call(Op::Length, &[separator]);
        let separator = self.by_sign(length, Equal, [absent, separator]);
        Ok(self.graph.call(Op::SplitPart, &[text, separator, number]))
    }

    /// The position of `wanted` in a text, counted from 1, or 0 if it is absent.
    pub(super) fn position(&mut self, text: &Expr, wanted: &Expr) -> Result<NodeId> {
        let (text, wanted) = (self.characters(text)?, self.characters(wanted)?);
        let graph = &mut self.graph;
        let [zero, one] = [0, 1].map(|number| graph.literal(number));
        let before = graph.call(Op::SplitPart, &[text, wanted, one]);
        let skipped = graph.call(Op::Length, &[before]);
        let is_first = graph.call(Op::StartsWith, &[text, wanted]);
        let is_absent = graph.call(Op::Compare(Equal), &[before, text]);
        let cases = [is_first, one, is_absent, zero, graph.call(Op::Add, &[skipped, one])];
        Ok(graph.call(Op::Case, &cases))
    }

    /// Concatenates the parts that are not null, each preceded by the separator.
    fn concat(&mut self, separator: Option<NodeId>, parts: &[&Expr]) -> Result<NodeId> {
        let (empty, one) = (self.graph.literal(Value::text("")), self.graph.literal(1));
        let mut all = empty;
        for part in parts {
            let id = self.expr(part)?;
            let mut text = self.spelled(id)?;
            // Unlike a cast, `concat` writes `t` and `f`.
            if self.graph.scalar(id) == Some(Scalar::Bool) {
                text = self.graph.call(Op::Substring, &[id, one, one]);
            }
            text = separator.map_or(text, |own| self.graph.call(Op::Concat, &[own, text]));
            let sides = [all, self.first_present(&[text, empty])];
            all = self.graph.call(Op::Concat, &sides);
        }
        Ok(all)
    }
}
