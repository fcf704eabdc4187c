//! `LIKE` and `ILIKE`.

use super::state::Lowering;
use crate::ambiguity;
use crate::error::{Result, excerpt, refuse, refuse_as};
use crate::graph::NodeId;
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::Op;
use isotherm_plan::value::Value;
use sqlparser::ast::Expr;

impl Lowering {
    pub(super) fn like(
        &mut self,
        text: &Expr,
        pattern: &Expr,
        escape: Option<&Expr>,
        ignores_case: bool,
    ) -> Result<NodeId> {
        let mut sides = [self.text(text)?, self.text(pattern)?];
        // A pattern without a backslash needs no escape character, and then it is the same plan in both dialects.
        let is_plain = !self.is_postgres()
            || matches!(self.graph.constant(sides[1]), Some(Value::Text(own)) if !own.contains(&b'\\'));
        let usual = if is_plain { Op::Like } else { Op::LikeEscaped(b'\\') };
        let op = escape.map_or(Ok(usual), |escape| self.like_with(escape, ignores_case))?;
        if let Some(Value::Text(pattern)) = self.graph.constant(sides[1]) {
            let shown = || excerpt(String::from_utf8_lossy(pattern));
            if op.pattern(pattern).is_none() {
                return refuse_as(
                    SqlState("22025"),
                    format!(
                        "the pattern '{}' ends with its escape character: write that twice to match it",
                        shown()
                    ),
                );
            }
            // PostgreSQL and MySQL take the backslash as the escape character by default.
            if is_plain
                && escape.is_none()
                && pattern.windows(2).any(|pair| matches!(pair, br"\_" | br"\%"))
            {
                return Err(ambiguity::backslash(&shown()));
            }
        }
        if ignores_case {
            sides = sides.map(|side| self.graph.call(Op::Lower, &[side]));
        }
        Ok(self.graph.call(op, &sides))
    }

    fn like_with(&mut self, escape: &Expr, ignores_case: bool) -> Result<Op> {
        match self.constant_as(escape, "ESCAPE", Scalar::Text, "")?.to_text().as_deref() {
            Some([]) => Ok(Op::Like),
            Some([letter]) if ignores_case && letter.is_ascii_alphabetic() => {
                refuse("the escape character of ILIKE cannot be a letter: write ESCAPE '!'")
            }
            Some([character]) if character.is_ascii() => Ok(Op::LikeEscaped(*character)),
            _ => refuse(format!(
                r"ESCAPE takes one ASCII character, such as '\' or '!', but has {}",
                excerpt(escape)
            )),
        }
    }
}
