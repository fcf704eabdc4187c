//! The operators `->>` and `#>>`, which give a nested field as text.

use super::scope::field;
use super::state::Lowering;
use crate::error::{Result, excerpt, unsupported};
use crate::graph::{Node, NodeId};
use isotherm_pgtypes::Scalar;
use isotherm_plan::batch::{Field, Step};
use isotherm_plan::expr::Op;
use isotherm_plan::value::Value;
use sqlparser::ast::{BinaryOperator as B, DataType, Expr};

impl Lowering {
    /// Steps by `->` and `#>` can precede the `operator`.
    pub(super) fn member_text(
        &mut self,
        mut json: &Expr,
        operator: &B,
        key: &Expr,
    ) -> Result<NodeId> {
        let mut keys = vec![(operator, key)];
        loop {
            json = match json {
                Expr::Nested(inner) | Expr::Cast { expr: inner, data_type: DataType::JSON, .. } => {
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
        let is_declared = self.graph.declared_type(self.graph.node(root)).is_some();
        let (table, mut path) = match (self.graph.node(root).clone(), self.graph.stored_type(root))
        {
            (Node::Field(table, Field::Value), _) => (table, Vec::new()),
            // A path does not lead into a text that spells JSON.
            (Node::Field(table, Field::Path(path, _)), kind)
                if kind.is_none_or(|own| own == Scalar::Json)
                    || (!is_declared && self.sample(table).rows() == 0) =>
            {
                (table, path)
            }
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
        if !self.is_postgres() {
            let text = self.spelled(id)?;
            return Ok(self.graph.call(Op::CastText, &[text]));
        }
        let text = self.graph.with_type(id, Scalar::Text);
        Ok(self.meant_as_text(text))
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
