//! The operators `->>` and `#>>`, which give a nested field as text, and paths into declared columns.

use super::scope::field;
use super::state::Lowering;
use crate::error::{Result, excerpt, refuse_as, unsupported};
use crate::graph::{Node, NodeId};
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::batch::{Field, Step};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::Value;
use isotherm_schema::ColumnType;
use sqlparser::ast::{BinaryOperator as B, DataType, Expr};
use std::fmt::Display;

impl Lowering {
    /// Lowers `json ->> key` or `json #>> key`. `json` may end with steps by `->` and `#>`.
    pub(super) fn member_text(
        &mut self,
        mut json: &Expr,
        operator: &B,
        key: &Expr,
    ) -> Result<NodeId> {
        let mut keys = vec![(operator, key)];
        loop {
            json = match json {
                Expr::Nested(inner)
                | Expr::Cast { expr: inner, data_type: DataType::JSON | DataType::JSONB, .. } => {
                    inner
                }
                Expr::BinaryOp { left, op: op @ (B::Arrow | B::HashArrow), right } => {
                    keys.push((op, right));
                    left
                }
                _ => break,
            };
        }
        let root = self.expr(json)?;
        let declared = self.graph.declared_type(self.graph.node(root));
        let (table, mut path) = match (self.graph.node(root).clone(), declared) {
            (Node::Field(table, Field::Value), _) => (table, Vec::new()),
            // A path does not lead into a text that spells JSON.
            (
                Node::Field(table, Field::Path(path, _)),
                None | Some(ColumnType::Json | ColumnType::Jsonb),
            ) => (table, path),
            _ => {
                return unsupported(format_args!(
                    "{operator} on {json}, unlike on _value or a stored column of type json,"
                ));
            }
        };
        for (operator, key) in keys.into_iter().rev() {
            match operator {
                B::Arrow | B::LongArrow => path.push(self.member_step(key)?),
                _ => path.extend(self.member_steps(key)?),
            }
        }
        self.scan(table).described.insert(field(&path));
        let id = self.graph.add(Node::Field(table, field(&path)));
        let text = match self.is_postgres() {
            true => self.graph.with_type(id, Scalar::Text),
            false => self.spelled(id).map(|text| self.graph.call(Op::CastText, &[text]))?,
        };
        Ok(if declared.is_some_and(ColumnType::is_json) {
            self.checked_member(root, text)
        } else {
            text
        })
    }

    /// The `member` that a path such as `tags.region` finds within a `column`.
    pub(super) fn path_into(
        &mut self,
        column: NodeId,
        member: Node,
        written: &dyn Display,
    ) -> Result<NodeId> {
        let member = self.graph.add(member);
        match self.graph.declared_type(self.graph.node(column)) {
            Some(ColumnType::Json | ColumnType::Jsonb) => Ok(self.checked_member(column, member)),
            Some(kind) => refuse_as(
                SqlState::DATATYPE_MISMATCH,
                format!(
                    "{} is a path into a column of type {}: declare that column as json",
                    excerpt(written),
                    kind.name()
                ),
            ),
            None => Ok(member),
        }
    }

    /// Makes a `member` of a json `column` invalid where the column is invalid, because it would pass for missing there.
    fn checked_member(&mut self, column: NodeId, member: NodeId) -> NodeId {
        let fits = self.graph.call(Op::Compare(Comparison::Equal), &[column, column]);
        let cases = [fits, member, self.graph.literal(Value::Null)];
        self.graph.call(Op::Case, &cases)
    }

    fn member_step(&mut self, key: &Expr) -> Result<Step> {
        match self.constant_as(key, "the key after an arrow", Scalar::Text, "key")? {
            Value::Text(name) => Ok(Step::Exact(name.to_vec())),
            Value::Number(at) if let Some(at @ 0..) = at.to_i64() => Ok(Step::Index(at as usize)),
            _ => unsupported(format_args!("the key {key}, unlike a text or a position from 0 on,")),
        }
    }

    fn member_steps(&mut self, keys: &Expr) -> Result<Vec<Step>> {
        let ids = self.elements(keys, Scalar::Text)?;
        let step = |id: NodeId| match self.graph.constant(id) {
            // Digits would be a position in an array, and a name in an object.
            Some(Value::Text(name)) if Value::text(name).to_number().is_none() => {
                Some(Step::Exact(name.to_vec()))
            }
            _ => self.awaits_values(id).then(|| Step::Exact(b"key".to_vec())),
        };
        ids.into_iter().map(step).collect::<Option<_>>().map_or_else(
            || {
                unsupported(format_args!(
                    "the path {}, unlike constant names, or positions after ->,",
                    excerpt(keys)
                ))
            },
            Ok,
        )
    }
}
