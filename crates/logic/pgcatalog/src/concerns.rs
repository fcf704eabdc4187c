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
    /// There was no `SELECT`, so a `FROM` belongs to `extract` or `trim`.
    Expression,
    Select,
    /// Where a table begins.
    Table,
    /// Elsewhere in the `FROM` clause.
    From,
}

/// A quick test that avoids the tokenizer for most statements of users, because the caller is on an async thread.
fn has_system_word(sql: &str) -> bool {
    let sql = sql.to_ascii_lowercase();
    sql.split(|c: char| !c.is_ascii_alphabetic() && c != '_').any(|word| {
        word.len() >= "user".len()
            && (word.starts_with("pg_")
                || is_system_schema(word)
                || is_system(word)
                || is_reg(word))
    })
}

fn is_reg(name: &str) -> bool {
    name.starts_with("reg") && matches!(Kind::named(name), Some(Kind::Reg(_)))
}

/// Whether the statement reads a relation of the catalog, or calls a function about the system that the planner lacks.
pub fn concerns(sql: &str) -> bool {
    if !has_system_word(sql) {
        return false;
    }
    let tokens = tokens(sql).unwrap_or_default();
    let token = |at: usize| tokens.get(at).map_or(&Token::EOF, |token| &token.token);
    let keyword = |at: usize| match token(at) {
        Token::Word(word) if *token(at.wrapping_sub(1)) != Token::Period => word.keyword,
        _ => K::NoKeyword,
    };
    // Whether the name of a query in `WITH` stands before this token.
    let defines = |mut at: usize| {
        if *token(at) == Token::LParen {
            at += 2;
            while *token(at) == Token::Comma {
                at += 2;
            }
            if *token(at) != Token::RParen {
                return false;
            }
            at += 1;
        }
        let body = (at + 1..=at + 3).find(|at| !matches!(keyword(*at), K::NOT | K::MATERIALIZED));
        keyword(at) == K::AS && body.is_some_and(|at| *token(at) == Token::LParen)
    };
    let (mut place, mut outer, mut defined) = (Place::Expression, Vec::new(), HashSet::new());
    let (mut has_table, mut has_bare_function, mut last_table) = (false, false, None);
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
            Token::HexStringLiteral(_) | Token::SingleQuotedString(_) if place == Place::Table => {
                (place, last_table, has_table) = (Place::From, Some(at), true);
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
            _ if defines(at + 1) => {
                defined.insert(name);
            }
            _ if *token(at + 1) == Token::LParen => {
                // An alias can also have a list in brackets.
                let is_alias = *token(before) == Token::RParen && place == Place::From
                    || last_table == Some(before);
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
                (place, last_table) = (Place::From, Some(at));
            }
            _ if keyword(before) == K::AS
                || matches!(token(before), Token::DoubleColon | Token::Period) =>
            {
                has_bare_function |= is_reg(name);
            }
            _ => {
                has_bare_function |= word.quote_style.is_none() && is_bare(name) && is_system(name)
            }
        }
    }
    // Beside a user's table, such a word can be a field.
    has_bare_function && !has_table
}
