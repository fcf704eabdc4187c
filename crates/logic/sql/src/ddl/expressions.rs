//! Compiles the conditions and the defaults of a declaration.

use crate::dialect::BoundedDialect;
use crate::error::{Result, excerpt, refuse_as, refuse_feature};
use crate::graph::{Graph, Node, NodeId, Origin};
use crate::kinds::{is_text, is_time};
use crate::lower::{Context, Lowering, Postgres, Relation};
use indexmap::IndexSet;
use isotherm_pgtypes::{PgError, Scalar, SqlState, Zone};
use isotherm_plan::expr::{Expr as Step, ExprId, Op, Program};
use isotherm_plan::value::Value;
use isotherm_schema::{Column, ColumnDefault, ColumnType, Predicate};
use isotherm_types::Timestamp;
use sqlparser::ast::{DataType, Expr, Ident};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, Tokenizer};
use std::collections::HashMap;

/// Lowers with two clocks, because `now()` becomes a constant. `None` if the results differ.
fn at_any_time<T: PartialEq>(
    zone: &Zone,
    lower: impl Fn(&mut Lowering) -> Result<T>,
) -> Result<Option<T>> {
    let [first, last] = [Timestamp::default(), Timestamp::MAX].map(|at| {
        let postgres = Some(Postgres { zone: zone.planned(), ..Postgres::default() });
        let mut lowering = Lowering::new(Context { at, postgres, ..Context::default() });
        lowering.reads_declared = true;
        let lowered = lower(&mut lowering)?;
        lowering.graph.steps.check()?;
        lowering.ambiguity.map_or(Ok(lowered), Err)
    });
    let first = first?;
    Ok(last.ok().filter(|last| *last == first))
}

/// The nodes of a condition as a program, and the positions of the columns that it reads.
#[derive(Default, PartialEq)]
struct Compiled {
    program: Program,
    columns: IndexSet<usize>,
}

impl Compiled {
    fn add(
        &mut self,
        graph: &Graph,
        id: NodeId,
        added: &mut HashMap<NodeId, ExprId>,
    ) -> Result<ExprId> {
        if let Some(known) = added.get(&id) {
            return Ok(*known);
        }
        let step = match graph.node(id) {
            Node::Clocked(inner, _) => return self.add(graph, *inner, added),
            Node::Constant(value) => Step::Constant(value.clone()),
            Node::Column(_, at, _) => Step::Column(self.columns.insert_full(*at).0),
            Node::Call(Op::Subtract, sides) if graph.is_timestamp(sides[1]) => {
                return refuse_feature("a difference of timestamps can only be compared");
            }
            Node::Call(op, arguments) => {
                let arguments = arguments.iter().map(|own| self.add(graph, *own, added));
                Step::Call(*op, arguments.collect::<Result<_>>()?)
            }
            Node::Aggregate(..) => {
                let why =
                    "aggregate functions are not allowed here: bound a sum with CREATE COUNTER";
                return refuse_as(SqlState::GROUPING_ERROR, why);
            }
            _ => return refuse_feature("this condition can only use the columns of one row"),
        };
        Ok(*added.entry(id).or_insert(self.program.push(step)))
    }
}

/// A condition on the `columns` of a `table`.
pub(super) fn predicate(
    condition: &Expr,
    table: &str,
    columns: &[Column],
    zone: &Zone,
) -> Result<Predicate> {
    let compiled = at_any_time(zone, |lowering| {
        let name = Some(table.to_owned());
        let mut relation = Relation { name, is_declared: true, ..Relation::default() };
        for (at, column) in columns.iter().enumerate() {
            let kind = column.kind.planned_type();
            let id = lowering.graph.add(Node::Column(0, at, Origin::of_type(kind)));
            relation.columns.push((column.name.clone(), lowering.graph.with_type(id, kind)));
        }
        lowering.names.relations = vec![relation.into()];
        let (id, mut compiled) = (lowering.condition(condition)?, Compiled::default());
        if let Some(kind) = lowering.type_of(id).filter(|own| own.scalar != Scalar::Bool) {
            let why = format!("the condition must be of type boolean, not {kind}");
            return refuse_as(SqlState::DATATYPE_MISMATCH, why);
        }
        compiled.add(&lowering.graph, id, &mut HashMap::new())?;
        Ok(compiled)
    })?;
    let Some(Compiled { program, columns: read }) = compiled else {
        return refuse_feature(
            "a condition of a table cannot use the current time, because a stored row must keep its result: compare two columns",
        );
    };
    let names = read.into_iter().map(|at| columns[at].name.clone()).collect();
    Predicate::new(condition.to_string(), names, program).or_else(refuse_feature)
}

/// The call within parentheses, or within a cast of a uuid to text.
fn call_name(expr: &Expr) -> String {
    match expr {
        Expr::Nested(inner) => call_name(inner),
        Expr::Cast { expr, data_type: DataType::Text, .. } if call_name(expr).contains("uuid") => {
            call_name(expr)
        }
        other => other.to_string().to_lowercase(),
    }
}

/// What `DEFAULT expr` means for a column. `None` for null.
pub(super) fn default_of(
    expr: &Expr,
    column: &Column,
    zone: &Zone,
) -> std::result::Result<Option<ColumnDefault>, PgError> {
    let (kind, target) = (column.kind, column.kind.pg_type().scalar);
    let mismatch = |found: &dyn std::fmt::Display| {
        SqlState::DATATYPE_MISMATCH.error(format!(
            "column \"{}\" is of type {} but default expression is of type {found}",
            column.name,
            kind.pg_type()
        ))
    };
    let unsupported = || {
        SqlState::FEATURE_NOT_SUPPORTED.error(format!(
            "the default {} is not supported for the type {kind}: use a constant, now() for a time, or gen_random_uuid()",
            excerpt(expr)
        ))
    };
    match call_name(expr).as_str() {
        "current_date" if kind != ColumnType::Date => return Err(unsupported()),
        "now()"
        | "current_timestamp"
        | "transaction_timestamp()"
        | "localtimestamp"
        | "current_date" => {
            return match target {
                _ if is_time(target) => Ok(Some(ColumnDefault::Now)),
                _ if is_text(target) => Err(unsupported()),
                _ => Err(mismatch(&"timestamp with time zone")),
            };
        }
        "gen_random_uuid()" if kind == ColumnType::Uuid || kind.is_text() => {
            return Ok(Some(ColumnDefault::RandomUuid));
        }
        "gen_random_uuid()" => return Err(mismatch(&"uuid")),
        _ => {}
    }
    let constant = at_any_time(zone, |lowering| {
        let mut id = lowering.labelled(expr)?;
        let own = lowering.graph.scalar(id);
        if is_time(target) && own.is_none_or(is_time) {
            id = lowering.convert(id, target)?;
        } else if is_text(target) && own.is_some_and(|own| !is_text(own)) {
            id = lowering.written_cast(id, &DataType::Text)?;
        }
        Ok((lowering.graph.constant(id).cloned(), lowering.type_of(id)))
    });
    let constant = constant.map_err(PgError::from).map_err(|error| match error.state {
        SqlState::UNDEFINED_COLUMN | SqlState::UNDEFINED_FUNCTION => unsupported(),
        _ => error,
    })?;
    match constant {
        Some((_, Some(own))) if is_text(own.scalar) && !is_text(target) => Err(mismatch(&own)),
        Some((Some(Value::Null), _)) => Ok(None),
        Some((Some(value), _)) => Ok(Some(ColumnDefault::Constant(column.assign(&value, zone)?))),
        _ => Err(unsupported()),
    }
}

/// Gives a column another name in a condition.
pub(super) fn rename_in(predicate: &mut Predicate, old: &str, new: &str) {
    let Some(column) = predicate.columns.iter_mut().find(|own| own.as_str() == old) else { return };
    new.clone_into(column);
    let dialect = BoundedDialect { is_postgres: true, ..BoundedDialect::default() };
    let tokens = Tokenizer::new(&dialect, &predicate.text).with_unescape(false).tokenize();
    let Ok(tokens) = tokens else { return };
    let is_bare = matches!(Token::make_word(new, None), Token::Word(own) if own.keyword == Keyword::NoKeyword)
        && new.starts_with(|c: char| c.is_ascii_lowercase())
        && new.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '_'));
    let shown = |(at, token): (usize, &Token)| match (token, tokens.get(at + 1)) {
        (_, Some(Token::LParen | Token::Period)) => token.to_string(),
        (Token::Word(word), _) if word.value == old && is_bare => new.to_owned(),
        (Token::Word(word), _) if word.value == old => Ident::with_quote('"', new).to_string(),
        _ => token.to_string(),
    };
    predicate.text = tokens.iter().enumerate().map(shown).collect();
}
