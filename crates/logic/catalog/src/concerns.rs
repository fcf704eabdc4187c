//! Tells statements about the catalog from those of the planner.

use crate::kind::Kind;
use crate::parse::tokens;
use crate::schema::functions::{is_bare, is_system};
use crate::schema::relations::{Relation, is_system_schema};
use sqlparser::keywords::Keyword as K;
use sqlparser::tokenizer::Token;
use std::collections::HashSet;

/// Where a token stands within its brackets.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    /// There was no `SELECT`, so a `FROM` is that of `extract` or `trim`.
    Expression,
    Select,
    /// Where a table begins.
    Table,
    /// Elsewhere in the `FROM` clause.
    From,
}

/// Whether the statement reads a relation of the catalog, or calls a function about the system that the planner lacks.
pub fn concerns(sql: &str) -> bool {
    let tokens = tokens(sql).unwrap_or_default();
    let token = |at: usize| tokens.get(at).map_or(&Token::EOF, |token| &token.token);
    let keyword = |at: usize| match token(at) {
        Token::Word(word) if *token(at.wrapping_sub(1)) != Token::Period => word.keyword,
        _ => K::NoKeyword,
    };
    let (mut place, mut outer, mut defined) = (Place::Expression, Vec::new(), HashSet::new());
    let (mut has_table, mut has_bare_function) = (false, false);
    for at in 0..tokens.len() {
        let before = at.wrapping_sub(1);
        let word = match token(at) {
            Token::Word(word) if keyword(before) != K::AS || *token(at + 1) == Token::RParen => {
                word
            }
            Token::LParen | Token::LBracket => {
                let is_table = place == Place::Table;
                outer.push(if is_table { Place::From } else { place });
                place = if is_table { place } else { Place::Expression };
                continue;
            }
            Token::RParen | Token::RBracket => {
                place = outer.pop().unwrap_or(place);
                continue;
            }
            Token::Comma if place == Place::From => {
                place = Place::Table;
                continue;
            }
            _ => continue,
        };
        let name = word.value.as_str();
        match keyword(at) {
            K::SELECT | K::VALUES => place = Place::Select,
            K::WITH if place == Place::Table => place = Place::Select,
            K::FROM if place == Place::Select && keyword(before) != K::DISTINCT => {
                place = Place::Table
            }
            K::JOIN => place = Place::Table,
            K::WHERE | K::GROUP | K::HAVING | K::ORDER | K::WINDOW | K::LIMIT
                if place == Place::From =>
            {
                place = Place::Select
            }
            K::LATERAL | K::ONLY => {}
            K::DESCRIBE | K::DESC | K::SHOW if at == 0 => return false,
            _ if *token(at + 1) == Token::Period => {}
            _ if *token(at + 1) == Token::LParen => {
                // An alias or a query of `WITH` can also have a list in brackets.
                let is_alias = *token(before) == Token::RParen && place == Place::From
                    || matches!(keyword(before), K::WITH | K::RECURSIVE);
                if is_system(name) && !is_alias {
                    return true;
                }
                place = if place == Place::Table { Place::From } else { place };
            }
            _ if place == Place::Table => {
                let is_ours = match (token(at.wrapping_sub(2)), token(before)) {
                    (Token::Word(schema), Token::Period) => is_system_schema(&schema.value),
                    _ => !defined.contains(name) && Relation::find(None, name).is_some(),
                };
                if is_ours {
                    return true;
                }
                has_table |= !defined.contains(name);
                place = Place::From;
            }
            _ if keyword(at + 1) == K::AS && *token(at + 2) == Token::LParen => {
                defined.insert(name);
            }
            _ if keyword(before) == K::AS
                || matches!(token(before), Token::DoubleColon | Token::Period) =>
            {
                has_bare_function |= matches!(Kind::named(name), Some(Kind::Reg(_)));
            }
            _ => {
                has_bare_function |= word.quote_style.is_none() && is_bare(name) && is_system(name)
            }
        }
    }
    // Beside a user's table, such a word can be a field.
    has_bare_function && !has_table
}
