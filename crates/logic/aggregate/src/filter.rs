//! Conditions on rows.
//!
//! ```text
//! condition  = and { "or" and }
//! and        = not { "and" not }
//! not        = "not" not | "(" condition ")" | operand comparison operand
//! operand    = "value" | "key" | [ "try:" ] field | number | 'text' | "text" | true | false | null
//! field      = "json:" path | "field:" name
//! ```
//! A comparison is false if a field is missing or null, and an error if its sides cannot be converted to one type.

use crate::error::excerpt;
use crate::input::{Input, Place, split_try};
use crate::lexer::{Token, tokens};
use crate::number::Number;
use crate::scalar::{Manner, Scalar};
use crate::{AggregateError, JsonPath, Result};
use isotherm_plan::expr::Comparison;
use isotherm_types::limits::FILTER_BYTES_MAX;

/// Deepest nesting of conditions: evaluation recurses.
const DEPTH_MAX: usize = 64;
/// Most comparisons in a condition: each may read a whole value.
const COMPARISONS_MAX: usize = 512;

/// A condition on a row.
#[derive(Debug, Clone)]
pub struct Filter(pub(crate) Node);

#[derive(Debug, Clone)]
pub(crate) enum Node {
    Or(Vec<Node>),
    And(Vec<Node>),
    Not(Box<Node>),
    /// If only one side is a literal, it is the right one.
    Compare(Operand, Comparison, Operand),
}

#[derive(Debug, Clone)]
pub(crate) enum Operand {
    Value,
    /// The key or a field.
    Input(Input),
    Literal(Scalar<'static>),
}

impl Filter {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if text.len() > FILTER_BYTES_MAX {
            return Err(bad(format!("the condition has more than {FILTER_BYTES_MAX} bytes")));
        }
        let mut parser = Parser { tokens: tokens(text)?, at: 0, depth: 0, comparisons: 0 };
        let node = parser.or()?;
        match parser.next() {
            None => Ok(Self(node)),
            Some(token) => {
                Err(bad(format!("unexpected {} after the end of the condition", shown(&token))))
            }
        }
    }
}

/// The comparison of two operands, with a single literal on the right.
fn comparison(left: Operand, operator: &str, right: Operand) -> Result<Node> {
    let (comparison, mirrored) = match operator {
        "=" => (Comparison::Equal, Comparison::Equal),
        "!=" => (Comparison::NotEqual, Comparison::NotEqual),
        "<" => (Comparison::Less, Comparison::Greater),
        "<=" => (Comparison::LessOrEqual, Comparison::GreaterOrEqual),
        ">" => (Comparison::Greater, Comparison::Less),
        _ => (Comparison::GreaterOrEqual, Comparison::LessOrEqual),
    };
    let is_equality = comparison == mirrored;
    match (&left, &right) {
        (Operand::Literal(Scalar::Null), _) | (_, Operand::Literal(Scalar::Null))
            if !is_equality =>
        {
            Err(bad("null has no order, so compare it with = or !="))
        }
        (Operand::Literal(a), Operand::Literal(b)) => {
            let order = a.compare(b, Manner { is_equality, has_literal: true });
            let (a, b) = (a.described(), b.described());
            order.map_err(|_| bad(format!("{a} cannot be compared with {b}")))?;
            Ok(Node::Compare(left, comparison, right))
        }
        (Operand::Literal(_), _) => Ok(Node::Compare(right, mirrored, left)),
        _ => Ok(Node::Compare(left, comparison, right)),
    }
}

/// Of a comparison with digits in quotes: the place that it reads, the count of the digits, and their number.
fn digit_bound(node: &Node, wanted: Comparison) -> Option<(&Place, usize, u64)> {
    let Node::Compare(left, comparison, Operand::Literal(literal)) = node else { return None };
    let place = match left {
        Operand::Input(input) => &input.place,
        Operand::Value | Operand::Literal(_) => &Place::Value,
    };
    let digits = literal.text().filter(|text| text.iter().all(u8::is_ascii_digit))?;
    let number = std::str::from_utf8(digits).ok()?.parse().ok()?;
    (*comparison == wanted).then_some((place, digits.len(), number))
}

/// As in SQL, `x >= '49' and x < '50'` asks for the texts that begin with 49, and not for numbers.
fn mark_prefix_ranges(all: &mut [Node]) {
    let bounds = |wanted: Comparison| -> Vec<_> {
        let nodes = all.iter().enumerate();
        nodes.filter_map(|(at, node)| Some((at, digit_bound(node, wanted)?))).collect()
    };
    let (ends, mut marked) = (bounds(Comparison::Less), Vec::new());
    for (first, (place, digits, start)) in bounds(Comparison::GreaterOrEqual) {
        let next = (place, digits, start.saturating_add(1));
        if let Some((second, _)) = ends.iter().find(|(_, end)| *end == next) {
            marked.extend([first, *second]);
        }
    }
    for at in marked {
        if let Node::Compare(_, _, Operand::Literal(literal)) = &mut all[at] {
            let digits = literal.text().unwrap_or_default().to_vec();
            *literal = Scalar::Bytes(digits.into());
        }
    }
}

fn bad(why: impl std::fmt::Display) -> AggregateError {
    AggregateError::query(format!(
        "{why}; a condition looks like: value >= 10 and not (json:country = 'CH' or key < 'm')"
    ))
}

fn shown(token: &Token) -> String {
    match token {
        Token::Word(word) => format!("{:?}", excerpt(word)),
        Token::Text(text) => format!("the text {:?}", excerpt(text)),
        Token::Compare(operator) => format!("{operator:?}"),
        Token::Open => "\"(\"".to_owned(),
        Token::Close => "\")\"".to_owned(),
    }
}

struct Parser {
    tokens: Vec<Token>,
    at: usize,
    depth: usize,
    comparisons: usize,
}

impl Parser {
    fn next(&mut self) -> Option<Token> {
        let token = self.tokens.get(self.at).cloned();
        self.at += 1;
        token
    }

    fn take_word(&mut self, word: &str) -> bool {
        let is_match = matches!(self.tokens.get(self.at), Some(Token::Word(w)) if w.eq_ignore_ascii_case(word));
        self.at += usize::from(is_match);
        is_match
    }

    fn or(&mut self) -> Result<Node> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(bad(format!("the condition is nested deeper than {DEPTH_MAX}")));
        }
        let mut any = vec![self.and()?];
        while self.take_word("or") {
            any.push(self.and()?);
        }
        self.depth -= 1;
        Ok(if any.len() == 1 { any.remove(0) } else { Node::Or(any) })
    }

    fn and(&mut self) -> Result<Node> {
        let mut all = vec![self.not()?];
        while self.take_word("and") {
            all.push(self.not()?);
        }
        mark_prefix_ranges(&mut all);
        Ok(if all.len() == 1 { all.remove(0) } else { Node::And(all) })
    }

    fn not(&mut self) -> Result<Node> {
        let mut negations = 0;
        while self.take_word("not") {
            negations += 1;
        }
        let mut node = if matches!(self.tokens.get(self.at), Some(Token::Open)) {
            self.at += 1;
            let inner = self.or()?;
            match self.next() {
                Some(Token::Close) => inner,
                _ => return Err(bad("a ( is not closed")),
            }
        } else {
            let left = self.operand()?;
            let operator = match self.next() {
                Some(Token::Compare(operator)) => operator,
                Some(token) => {
                    let hint = match left {
                        Operand::Input(Input { place: Place::Json(_), .. }) => {
                            r#" (write a name with spaces as json:["paid by"])"#
                        }
                        Operand::Input(Input { place: Place::Hash(_), .. }) => {
                            r#" (write a name with spaces as field:["paid by"])"#
                        }
                        _ => "",
                    };
                    let found = shown(&token);
                    return Err(bad(format!("expected a comparison, but found {found}{hint}")));
                }
                None => return Err(bad("expected a comparison, but the condition ends")),
            };
            self.comparisons += 1;
            if self.comparisons > COMPARISONS_MAX {
                let max = COMPARISONS_MAX;
                return Err(bad(format!("the condition has more than {max} comparisons")));
            }
            comparison(left, operator, self.operand()?)?
        };
        if negations % 2 == 1 {
            node = Node::Not(Box::new(node));
        }
        Ok(node)
    }

    fn operand(&mut self) -> Result<Operand> {
        let word = match self.next() {
            Some(Token::Text(text)) => {
                return Ok(Operand::Literal(Scalar::Text(text.into_bytes().into())));
            }
            Some(Token::Word(word)) => word,
            Some(token) => {
                return Err(bad(format!(
                    "expected value, key, json:PATH, field:NAME or a literal, but found {}",
                    shown(&token)
                )));
            }
            None => {
                return Err(bad(
                    "expected value, key, json:PATH, field:NAME or a literal, but the condition ends",
                ));
            }
        };
        let (is_tried, name) = split_try(&word);
        let place = match name.strip_prefix("json:") {
            Some(path) => Some(Place::Json(JsonPath::parse(path)?)),
            None => Place::of_hash(name)?,
        };
        if let Some(place) = place {
            return Ok(Operand::Input(Input { place, name: name.to_owned(), is_tried }));
        }
        Ok(match word.as_str() {
            "value" => Operand::Value,
            "key" => Operand::Input(Input::key()),
            "true" => Operand::Literal(Scalar::Bool(true)),
            "false" => Operand::Literal(Scalar::Bool(false)),
            "null" => Operand::Literal(Scalar::Null),
            _ => match Number::literal(&word) {
                Some(number) => Operand::Literal(Scalar::of_number(number)),
                None => {
                    return Err(bad(format!(
                        "{:?} is no value, key, json:PATH, field:NAME or literal (put text in quotes)",
                        excerpt(&word)
                    )));
                }
            },
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::{Query, QueryText};

    fn parse(text: &str) -> Result<Filter> {
        Filter::parse(text)
    }

    fn holds(condition: &str, key: &str, value: &str, source: &str) -> bool {
        let query = Query::parse(&QueryText {
            functions: "count".to_owned(),
            value: source.to_owned(),
            filter: condition.to_owned(),
            ..QueryText::default()
        });
        let query = query.unwrap();
        crate::tests::fold(&query, [(key, value)]).rows() == 1
    }

    #[test]
    fn numbers_are_compared_exactly() {
        assert!(holds("value = 1.50", "k", "1.5", "text"));
        assert!(
            holds("value > 9007199254740992", "k", "9007199254740993", "text"),
            "compared as doubles"
        );
        assert!(holds("value>=-3 and value<=-3", "k", "-3", "i64"));
        assert!(holds("value < inf", "k", "1e300", "f64"));
        assert!(holds("10 > value", "k", "9", "text"));
        let id = "json:id = 200000000000000000001";
        assert!(holds(id, "k", r#"{"id":200000000000000000001}"#, "text"));
        assert!(!holds(id, "k", r#"{"id":200000000000000000002}"#, "text"));
        assert!(holds(
            "value > 1e301 and value < 1.1e301",
            "k",
            "1000000000000000000001e280",
            "text"
        ));
        assert!(
            holds("value < 1e999", "k", "1e998", "text")
                && !holds("value < 1e999", "k", "1e1000", "text")
        );
        assert!(holds(
            "value = 0.1 and json:x = 0.1000000000000000000000001 or value=0.1",
            "k",
            "0.1",
            "f64"
        ));
        // Numbers that cannot be summed are compared too, so that a condition can leave out their rows.
        for (value, source) in
            [("1e999", "f64"), ("99999999999999999999", "i64"), ("1e400", "text")]
        {
            assert!(holds("value > 5", "k", value, source), "{value} as {source}");
        }
        assert!(!holds("value > 10", "k", "9", "text"), "compared as text");
    }

    #[test]
    fn comparison_with_a_missing_value_is_false() {
        for condition in ["json:b = 1", "json:b != 1", "json:c != 1", "value = null"] {
            assert!(!holds(condition, "k", r#"{"a":1,"c":null}"#, "text"), "{condition}");
        }
        assert!(holds("not json:b = 1", "k", "{}", "text"));
        assert!(!holds("value > 1", "k", "abc", "try:text"));
        assert!(holds("value = 'abc'", "k", "abc", "text"));
    }

    #[test]
    fn conditions_combine_with_and_or_and_not() {
        let row = r#"{"country":"CH","n":5,"ok":true,"no":null}"#;
        let h = |condition: &str| holds(condition, "user/42", row, "json:n");
        assert!(h("value = 5 and json:country = 'CH' and json:ok = true and json:no = null"));
        assert!(h("key >= \"user/\" and key < 'user0'"));
        assert!(h("value = 1 or value = 2 or not (value = 3 or value = 4)"));
        assert!(h("value = 1 and value = 2 or value = 5"), "and has precedence over or");
        assert!(h("not not value = 5"));
        assert!(!h("NOT (value = 5 AND key != 'x')"));
        assert!(h(r#"json:["country"] = 'C\H'"#));
        let odd = r#"{"a]b":1,"x y":2,"p=q[":3,"d":[4,5]}"#;
        let h = |condition: &str| holds(condition, "k", odd, "text");
        assert!(h(r#"json:["a]b"] = 1 and json:["x y"]=2"#));
        assert!(h(r#"(json:["p=q["] = 3) and json:d[1] = 5 and json:$.d[0] = 4"#));
        assert!(!h(r#"json:["a]b"] = 2"#));
    }

    #[test]
    fn malformed_conditions_are_rejected_with_a_reason() {
        for bad in [
            "",
            "value",
            "value =",
            "value = 1 and",
            "(value = 1",
            "value = 1)",
            "value ! 1",
            "= 1",
            "size = 1",
            "value = 'x",
            "value 1",
            "value = 1 value = 2",
            "json:a..b = 1",
            "value = nan",
            "value < null",
            "1 < 'x'",
            "try:key = 1",
        ] {
            let error = parse(bad).map(|_| ()).unwrap_err();
            assert!(error.to_string().len() > 20, "{bad}: {error}");
        }
        let deep = format!("{}value = 1{}", "(".repeat(100), ")".repeat(100));
        assert!(parse(&deep).is_err());
    }
}
