//! Rewrites the tokens of PostgreSQL's dialect into those that mean the same to the parser of the native one.

use crate::error::{Result, excerpt, refuse_as, refuse_feature, unsupported};
use isotherm_pgtypes::SqlState;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// The library gives these the meanings of other databases. In PostgreSQL they are ordinary names.
const NAMES: &str = "anti asof cluster connect distribute div format glob global match member minus open output pivot prewhere \
    regexp rlike sample semi settings sort start struct top unpivot view xor";
/// PostgreSQL calls these functions without parentheses, so they never mean a column.
const OF_SESSION: &str =
    "user current_user session_user current_role current_catalog current_schema";
/// The accepted collations, which all order text by its bytes.
const COLLATIONS: &str = "C POSIX default ucs_basic";
/// After these words, `TABLE` does not begin a query.
const BEFORE_DECLARATION: &str = "alter create drop temp temporary truncate unlogged";
const EXPLAIN_OPTIONS: &str = "analyze buffers costs format settings summary timing verbose wal";

fn is_among(list: &str, word: &str) -> bool {
    list.split(' ').any(|own| own == word)
}

/// The text of a word, and nothing for other tokens.
fn name(token: &Token) -> &str {
    if let Token::Word(word) = token { &word.value } else { "" }
}

/// The text of a word without quotes, and nothing for other tokens.
fn bare(token: &Token) -> &str {
    if matches!(token, Token::Word(word) if word.quote_style.is_none()) { name(token) } else { "" }
}

/// Rewrites `tokens`, which must have no white space.
pub(crate) fn respell(mut tokens: Vec<TokenWithSpan>) -> Result<Vec<TokenWithSpan>> {
    for TokenWithSpan { token, .. } in &mut tokens {
        match token {
            Token::Word(word) if word.quote_style.is_none() => word.value.make_ascii_lowercase(),
            Token::EscapedStringLiteral(text) | Token::UnicodeStringLiteral(text) => {
                *token = Token::SingleQuotedString(std::mem::take(text))
            }
            Token::DollarQuotedString(text) => {
                *token = Token::SingleQuotedString(std::mem::take(&mut text.value))
            }
            _ => {}
        }
    }
    let (mut all, mut rest) = (Vec::<TokenWithSpan>::new(), &tokens[..]);
    while let Some(first) = rest.first() {
        let next = [0, 1, 2, 3].map(|at| rest.get(at).map_or(&Token::EOF, |own| &own.token));
        let (taken, new) = replace(all.last().map_or(&Token::EOF, |own| &own.token), next)?;
        all.extend(new.into_iter().map(|token| TokenWithSpan { token, span: first.span }));
        rest = &rest[taken..];
    }
    Ok(all)
}

/// Recognizes an operator that stands for `LIKE`. Returns its number of tokens, and the words that replace them.
fn like(next: [&Token; 4]) -> Option<(usize, &'static str)> {
    Some(match next {
        [Token::Tilde, Token::Tilde, ..] => (2, "like"),
        [Token::Tilde, Token::TildeAsterisk, ..] => (2, "ilike"),
        [Token::ExclamationMarkTilde, Token::Tilde, ..] => (2, "not like"),
        [Token::ExclamationMarkTilde, Token::TildeAsterisk, ..] => (2, "not ilike"),
        _ => return None,
    })
}

/// How many of the `next` tokens are replaced, and by which.
fn replace(before: &Token, next: [&Token; 4]) -> Result<(usize, Vec<Token>)> {
    let word = |text| Token::make_word(text, None);
    let is_type = *before == Token::DoubleColon || bare(before) == "as";
    let is_qualified = |at: usize| name(next[at]) == "pg_catalog" && *next[at + 1] == Token::Period;
    let is_operand = |token: &Token| {
        use Token::{LParen, Number, Placeholder, SingleQuotedString};
        matches!(token, LParen | SingleQuotedString(_) | Number(..) | Placeholder(_))
    };
    let as_name = || {
        let mut token = next[0].clone();
        if let Token::Word(word) = &mut token {
            word.keyword = Keyword::NoKeyword;
        }
        (1, vec![token])
    };
    Ok(match next.map(bare) {
        _ if *before == Token::Period => as_name(),
        _ if is_qualified(0) && (is_type || is_operand(next[3])) => (2, Vec::new()),
        _ if is_type => (1, vec![next[0].clone()]),
        ["table", ..] if !is_among(BEFORE_DECLARATION, bare(before)) => {
            (1, vec![word("select"), Token::Mul, word("from")])
        }
        ["only", ..]
            if matches!(bare(before), "from" | "join" | "update") || *before == Token::Comma =>
        {
            (1, Vec::new())
        }
        ["explain", _, option, _]
            if *before == Token::EOF
                && *next[1] == Token::LParen
                && is_among(EXPLAIN_OPTIONS, option) =>
        {
            if option != "analyze" || *next[3] != Token::RParen {
                return refuse_feature(
                    "these options of EXPLAIN are not supported: write EXPLAIN or EXPLAIN ANALYZE",
                );
            }
            (4, vec![next[0].clone(), next[2].clone()])
        }
        // postgres_fdw sends `LIKE` as `~~`.
        _ if let Some((taken, words)) = like(next) => (taken, words.split(' ').map(word).collect()),
        _ if matches!(
            next[0],
            Token::Tilde
                | Token::TildeAsterisk
                | Token::ExclamationMarkTilde
                | Token::ExclamationMarkTildeAsterisk
        ) =>
        {
            return refuse_feature(
                "regular expressions and the operator ~ are not supported: use LIKE, ILIKE or split_part",
            );
        }
        // As in `EXISTS (SELECT FROM …)`, whose columns do not matter.
        ["exists", _, "select", "from"] => {
            (3, vec![next[0].clone(), next[1].clone(), next[2].clone(), word("null")])
        }
        ["isnull", ..] => (1, vec![word("is"), word("null")]),
        // The library takes only a literal for the count of `FETCH`.
        ["fetch", "first" | "next", "row" | "rows", _] => {
            (2, vec![word("limit"), Token::Number("1".to_owned(), false)])
        }
        ["fetch", "first" | "next", ..] => (2, vec![word("limit")]),
        ["row" | "rows", "only", ..] => (2, Vec::new()),
        ["row" | "rows", "with", "ties", _] => return unsupported("WITH TIES, unlike rank(),"),
        ["between", "symmetric", ..] => return unsupported("BETWEEN SYMMETRIC"),
        ["between", "asymmetric", ..] => (2, vec![next[0].clone()]),
        ["for", "no", "key", "update"] => (3, vec![next[0].clone()]),
        ["for", "key", "share", _] => (2, vec![next[0].clone()]),
        ["collate", ..] => {
            let at = if is_qualified(1) { 3 } else { 1 };
            if !is_among(COLLATIONS, name(next[at])) {
                let why = format!(
                    r#"the collation {} does not exist: text is ordered by its bytes, as with COLLATE "C""#,
                    excerpt(next[at])
                );
                return refuse_as(SqlState::UNDEFINED_OBJECT, why);
            }
            (at + 1, vec![next[0].clone(), next[at].clone()])
        }
        [own, ..] if is_among(OF_SESSION, own) && *next[1] != Token::Period => {
            let why = format!(
                r#"{own} is a function of the session, which a query of stored rows cannot use: write "{own}" for a column or a table"#
            );
            return refuse_as(SqlState::FEATURE_NOT_SUPPORTED, why);
        }
        ["interval" | "trim" | "exists", ..] if !is_operand(next[1]) => as_name(),
        // The library would take an alias in double quotes for the text of a literal.
        ["date" | "time" | "timestamp" | "text", "", ..] if !name(next[1]).is_empty() => as_name(),
        [own, ..] if is_among(NAMES, own) => as_name(),
        _ => (1, vec![next[0].clone()]),
    })
}
