//! The text of a statement for a log, which must not keep the data of users.

use crate::dialect::BoundedDialect;
use sqlparser::tokenizer::{Token, Tokenizer};

/// Replaces each constant by `?`, and leaves out comments. The text may be cut, also within a constant.
pub fn without_constants(text: &str) -> String {
    // This dialect has the most forms of constants.
    let (dialect, mut tokens) =
        (BoundedDialect { is_postgres: true, ..BoundedDialect::default() }, Vec::new());
    let is_whole =
        Tokenizer::new(&dialect, text).tokenize_with_location_into_buf(&mut tokens).is_ok();
    let mut shown = String::new();
    for token in tokens.into_iter().map(|own| own.token) {
        let spelled = token.to_string();
        shown += match token {
            Token::Whitespace(_) if shown.ends_with(' ') => "",
            Token::Whitespace(_) => " ",
            Token::Word(_) | Token::Placeholder(_) => &spelled,
            Token::Number(..) => "?",
            _ if spelled.contains(['\'', '"', '$']) => "?",
            _ => &spelled,
        };
    }
    shown + if is_whole { "" } else { "…" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_has_no_constant_and_no_comment() {
        for (text, shown) in [
            (
                "SELECT \"a b\" FROM t -- for ada\n WHERE mail = 'ada''s@x.org' AND n > -1.5e3 OR k = $1",
                "SELECT \"a b\" FROM t WHERE mail = ? AND n > -? OR k = $1",
            ),
            ("SELECT E'ada\\'s', $x$ada$x$, X'ada0' /* ada */", "SELECT ?, ?, ? "),
            ("SELECT 1 WHERE mail = 'ada@x.o", "SELECT ? WHERE mail = …"),
        ] {
            assert_eq!(without_constants(text), shown);
        }
    }
}
