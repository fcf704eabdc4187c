//! Subqueries within expressions. Each is a stage already.

use super::state::Lowering;
use crate::error::{Result, refuse_feature};
use crate::graph::{Node, NodeId, StageId};
use isotherm_plan::expr::Comparison;
use sqlparser::ast::{Expr, Query};

impl Lowering {
    fn stage_and_value(&mut self, query: &Query) -> Result<(StageId, NodeId)> {
        match self.subqueries.get(&std::ptr::from_ref(query)) {
            Some(known) => Ok(*known),
            None => refuse_feature("a subquery is not supported in this place: write a constant"),
        }
    }

    pub(super) fn subquery(&mut self, query: &Query) -> Result<NodeId> {
        self.stage_and_value(query).map(|(_, value)| value)
    }

    pub(super) fn in_subquery(&mut self, left: &Expr, query: &Query) -> Result<NodeId> {
        let (left, (stage, member)) = (self.expr(left)?, self.stage_and_value(query)?);
        let left = self.comparable_with(left, member)?;
        self.check_clocks([left, member]);
        let op = self.graph.comparison_of([left, member])(Comparison::Equal);
        Ok(self.graph.add(Node::In(op, left, stage)))
    }
}
