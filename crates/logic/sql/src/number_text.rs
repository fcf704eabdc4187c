//! Numbers as text in PostgreSQL's dialect. In PostgreSQL each value has its own decimal places, and here only its type has.

use crate::error::{Result, refuse_feature};
use crate::graph::{Graph, Node, NodeId};
use crate::kinds;
use isotherm_pgtypes::{DecimalPlaces, Type};
use isotherm_plan::expr::Op;
use isotherm_plan::value::Value;

impl Graph {
    /// Refuses to convert a number to text if its decimal places are unknown.
    pub fn check_places(&self, id: NodeId) -> Result<()> {
        let kind = self.type_of(id).filter(|own| kinds::is_number(own.scalar));
        if kind.map(kinds::places) == Some(DecimalPlaces::Unknown) {
            return refuse_feature(
                "a number whose decimal places vary is not supported as text: choose them, as in round(x::numeric, 2)::text",
            );
        }
        Ok(())
    }

    /// Converts a number to text. A field keeps its stored zeros, and gives its spelling where it is not a number.
    pub fn number_text(&mut self, id: NodeId, kind: Type) -> NodeId {
        if !matches!(self.node(id), Node::Field(..)) {
            return self.padded(id, kind);
        }
        let stored = self.add(Node::Spelling(id));
        let number = self.call(Op::ToNumber, &[stored]);
        let cases = [self.has_exponent(stored), self.call(Op::CastText, &[number]), stored];
        let without_exponent = self.call(Op::Case, &cases);
        // The key of a group has lost its zeros.
        let cases = [self.call(Op::IsNull, &[number]), stored, self.padded(without_exponent, kind)];
        self.call(Op::Case, &cases)
    }

    fn has_exponent(&mut self, number: NodeId) -> NodeId {
        let sides = [self.call(Op::Lower, &[number]), self.literal(Value::text("%e%"))];
        self.call(Op::Like, &sides)
    }

    /// The text of a number with at least the places of its type.
    fn padded(&mut self, number: NodeId, kind: Type) -> NodeId {
        let Some(scale @ 1..) = kind.scale else { return number };
        let point = self.literal(Value::text("."));
        let [whole, places] = [1, 2].map(|part| {
            let arguments = [number, point, self.literal(part)];
            self.call(Op::SplitPart, &arguments)
        });
        let fraction = self.call(Op::Concat, &[point, places]);
        let zeros = self.literal(Value::text("0".repeat(scale.into())));
        let missing = [zeros, self.call(Op::Length, &[fraction])];
        let parts = [self.call(Op::Concat, &[whole, fraction]), self.call(Op::Substring, &missing)];
        // The evaluator writes extreme numbers with an exponent, which zeros would change.
        let cases = [
            self.has_exponent(number),
            self.call(Op::CastText, &[number]),
            self.call(Op::Concat, &parts),
        ];
        self.call(Op::Case, &cases)
    }
}
