//! `string_agg`, `json_agg`, and the JSON of their items.

use super::aggregates::Modifiers;
use super::scope::{is_called, step};
use super::state::Lowering;
use crate::error::{Result, excerpt, refuse, refuse_as, refuse_present, unsupported};
use crate::graph::{Node, NodeId};
use crate::kinds::is_number;
use crate::stages::row_order;
use crate::syntax::sort_key;
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::sink::{Function, Measure, Statistic};
use isotherm_plan::value::tuple::Direction;
use isotherm_plan::value::{Exact, Value};
use sqlparser::ast::Expr;

/// An item of a list.
struct Item {
    /// What `DISTINCT` compares.
    value: NodeId,
    separator: NodeId,
    text: NodeId,
}

impl Lowering {
    /// `None` if the call is of neither aggregate.
    pub(super) fn list(
        &mut self,
        name: &str,
        arguments: &[&Expr],
        modifiers: Modifiers<'_>,
    ) -> Result<Option<NodeId>> {
        let (value, separator) = match (name, arguments, modifiers.within_group) {
            ("string_agg", [value, separator], []) => (*value, Some(*separator)),
            ("json_agg", [value], []) => (*value, None),
            _ => return Ok(None),
        };
        let argument = self.for_each_row(value.to_string(), modifiers.filter, |this| {
            let item = match separator {
                Some(separator) => this.text_item(value, separator)?,
                None => this.json_item(value)?,
            };
            let sides = [
                this.sort_key_of(item.value, modifiers)?,
                this.graph.call(Op::Pair, &[item.separator, item.text]),
            ];
            Ok(this.graph.call(Op::Pair, &sides))
        })?;
        let statistic =
            Statistic { measure: Measure::List, is_distinct: modifiers.is_distinct, keeper: None };
        let list = self.graph.add(Node::Aggregate(Function::Statistic(statistic), argument));
        Ok(Some(if separator.is_some() { list } else { self.json_between(["[", "]"], &[list]) }))
    }

    fn text_item(&mut self, value: &Expr, separator: &Expr) -> Result<Item> {
        let value = self.expr_as(value, Scalar::Text)?;
        let separator = self.expr_as(separator, Scalar::Text)?;
        let any = [self.spelled(separator)?, self.graph.literal(Value::text(""))];
        Ok(Item { value, separator: self.first_present(&any), text: self.spelled(value)? })
    }

    fn json_item(&mut self, value: &Expr) -> Result<Item> {
        let (value, text, separator) = match self.row_object(value)? {
            Some(object) => (object, object, ", \n "),
            None => {
                let id = self.expr_as(value, Scalar::Text)?;
                (id, self.json_of(id, value)?, ", ")
            }
        };
        Ok(Item { value, separator: self.graph.literal(Value::text(separator)), text })
    }

    /// The bytes by which the items are sorted. Equal ones keep the order of their rows, so two lists of a group agree.
    fn sort_key_of(&mut self, value: NodeId, modifiers: Modifiers<'_>) -> Result<NodeId> {
        let mut keys = Vec::new();
        for key in modifiers.order {
            let (expr, direction) = sort_key(key, self.is_postgres())?;
            let id = self.expr_as(expr, Scalar::Text)?;
            if modifiers.is_distinct && self.graph.position(&[value], id).is_none() {
                return refuse_as(
                    SqlState("42P10"),
                    "with DISTINCT, the ORDER BY of an aggregate can only use its argument",
                );
            }
            if self.graph.is_field(id) {
                return refuse(format!(
                    "the order of {} depends on its type: cast it, as in ::TEXT or ::DECIMAL, or declare its table",
                    excerpt(expr)
                ));
            }
            keys.push((id, direction));
        }
        if !modifiers.is_distinct {
            for input in self.names.inputs.clone() {
                let order = row_order(&mut self.graph, &self.sources, input);
                keys.extend(order.into_iter().map(|id| (id, Direction::default())));
            }
        } else if self.graph.is_field(value) {
            keys.push((self.spelled(value)?, Direction::default()));
        }
        if keys.is_empty() {
            keys.push((value, Direction::default()));
        }
        let each = keys.into_iter().map(|(id, order)| self.graph.call(Op::SortKey(order), &[id]));
        let keys = Vec::from_iter(each);
        Ok(self.joined(&keys))
    }

    /// Concatenates at least one text, in a tree that stays shallow.
    fn joined(&mut self, parts: &[NodeId]) -> NodeId {
        let (left @ [_, ..], right) = parts.split_at(parts.len() / 2) else { return parts[0] };
        let sides = [self.joined(left), self.joined(right)];
        self.graph.call(Op::Concat, &sides)
    }

    fn json_between(&mut self, brackets: [&str; 2], parts: &[NodeId]) -> NodeId {
        let [open, close] = brackets.map(|own| self.graph.literal(Value::text(own)));
        let id = self.joined(&[&[open], parts, &[close]].concat());
        let id = self.graph.with_type(id, Scalar::Json);
        self.graph.json.insert(id);
        id
    }

    /// The JSON of a value, which is never null.
    fn json_of(&mut self, id: NodeId, written: impl std::fmt::Display) -> Result<NodeId> {
        let json = match self.graph.scalar(id) {
            _ if self.graph.is_json(id) => id,
            None if self.graph.is_field(id) => {
                return refuse(format!(
                    "the JSON of {} depends on its type: cast it, as in ::TEXT or ::DECIMAL, or declare its table",
                    excerpt(written)
                ));
            }
            None | Some(Scalar::Bool) => {
                let shown = self.graph.shown(id);
                self.graph.call(Op::ToJson, &[shown])
            }
            // Trailing zeros do not change a number in JSON, so its places need not be known.
            Some(own) if is_number(own) => self.graph.as_text(id),
            Some(own @ (Scalar::Timestamp | Scalar::TimestampTz)) => {
                let text = self.iso_text(id, own == Scalar::TimestampTz)?;
                self.graph.call(Op::ToJson, &[text])
            }
            Some(Scalar::Bytea | Scalar::Interval) => {
                return unsupported("the JSON of a bytea or an interval");
            }
            Some(_) => {
                let text = self.spelled(id)?;
                self.graph.call(Op::ToJson, &[text])
            }
        };
        let any = [self.graph.call(Op::CastText, &[json]), self.graph.literal(Value::text("null"))];
        Ok(self.first_present(&any))
    }

    /// A timestamp as PostgreSQL writes it in JSON: with a `T`, and with the minutes of its offset.
    fn iso_text(&mut self, time: NodeId, has_offset: bool) -> Result<NodeId> {
        let (text, graph) = (self.spelled(time)?, &mut self.graph);
        let [space, letter, colon, minutes] =
            [" ", "T", ":", ":00"].map(|own| graph.literal(Value::text(own)));
        let text = graph.call(Op::Replace, &[text, space, letter]);
        if !has_offset {
            return Ok(text);
        }
        let [third_last, one] = [-3, 1].map(|own| graph.literal(Value::Number(Exact::new(own, 0))));
        let sides = [graph.call(Op::Substring, &[text, third_last, one]), colon];
        let has_minutes = graph.call(Op::Compare(Comparison::Equal), &sides);
        let cases = [has_minutes, text, graph.call(Op::Concat, &[text, minutes])];
        Ok(graph.call(Op::Case, &cases))
    }

    /// An object of names and the JSON of their values, with PostgreSQL's `spaces`.
    fn object(&mut self, members: Vec<(String, NodeId)>, spaces: [&str; 2]) -> NodeId {
        let ([comma, colon], mut parts) = (spaces, Vec::new());
        for (name, json) in members {
            let comma = if parts.is_empty() { "" } else { comma };
            let name = Op::ToJson.apply(&[Value::text(name)]).to_text().unwrap_or_default();
            let before = Value::text([comma.as_bytes(), &name, colon.as_bytes()].concat());
            parts.extend([self.graph.literal(before), json]);
        }
        self.json_between(["{", "}"], &parts)
    }

    /// Lowers `json_build_object`.
    pub(super) fn built_object(&mut self, pairs: &[[&Expr; 2]]) -> Result<NodeId> {
        let mut members = Vec::new();
        for [name, value] in pairs {
            let name = self.constant_as(name, "the name of a member", Scalar::Text, "name")?;
            let Some(name) = name.to_text() else {
                return refuse_as(SqlState("22004"), "the name of a member cannot be null");
            };
            let id = self.expr_as(value, Scalar::Text)?;
            members.push((String::from_utf8_lossy(&name).into_owned(), self.json_of(id, value)?));
        }
        Ok(self.object(members, [", ", " : "]))
    }

    /// The columns of a row as an object, if `expr` names a table and no column.
    fn row_object(&mut self, expr: &Expr) -> Result<Option<NodeId>> {
        let (Expr::Identifier(name), relations) = (expr, self.names.relations.clone()) else {
            return Ok(None);
        };
        let named = |own: &str| is_called(name, own);
        let Some(relation) = relations.iter().find(|one| one.name.as_deref().is_some_and(named))
        else {
            return Ok(None);
        };
        if relations.iter().any(|one| self.has(one, &step(name))) {
            return Ok(None);
        }
        refuse_present(&[
            (relation.is_optional, "the whole row of the right side of a LEFT JOIN"),
            (
                relation.is_sampled || relation.columns.is_empty(),
                "the whole row of a table that is not declared",
            ),
        ])?;
        let mut members = Vec::new();
        for (column, id) in &relation.columns {
            self.expand(self.graph.size(*id))?;
            let id = self.coerce(*id, Scalar::Text)?;
            members.push((column.clone(), self.json_of(id, column)?));
        }
        Ok(Some(self.object(members, [",", ":"])))
    }
}
