//! From the name of a table to the prefix of its keys, and back.

use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// The prefix of a table's keys. A slash is added unless the name is quoted and ends with a separator, so that `"orders"`
/// never includes `orders2/`.
pub(crate) fn prefix_of(table: &Ident) -> Vec<u8> {
    bytes_of(&table.value, table.quote_style).unwrap_or_else(|| {
        let is_name = table.quote_style.is_none() || table.value.ends_with(char::is_alphanumeric);
        format!("{}{}", table.value, if is_name { "/" } else { "" }).into()
    })
}

/// What to write after `FROM` for exactly the keys with this prefix.
pub(crate) fn name_of(prefix: &[u8]) -> String {
    match str::from_utf8(prefix) {
        Ok(text) if let Some(word) = text.strip_suffix('/').filter(|word| is_plain(word)) => {
            word.to_owned()
        }
        // A control character would not survive being shown and copied.
        Ok(text) if !text.ends_with(char::is_alphanumeric) && !text.contains(char::is_control) => {
            format!("\"{}\"", text.replace('"', "\"\""))
        }
        _ => format!("X'{}'", String::from_iter(prefix.iter().map(|byte| format!("{byte:02x}")))),
    }
}

fn is_plain(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphabetic())
        && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !word.eq_ignore_ascii_case("isnull")
        && matches!(Token::make_word(word, None), Token::Word(word) if word.keyword == Keyword::NoKeyword)
}

/// The bytes of a name such as `X'ff2f'`. No other name without quotes has an apostrophe.
fn bytes_of(name: &str, quote: Option<char>) -> Option<Vec<u8>> {
    let digits = name.strip_prefix("X'")?.strip_suffix('\'').filter(|_| quote.is_none())?;
    let digit = |digit: &u8| char::from(*digit).to_digit(16);
    let byte = |pair: &[u8]| u8::try_from(16 * digit(&pair[0])? + digit(pair.get(1)?)?).ok();
    digits.as_bytes().chunks(2).map(byte).collect()
}

/// Whether [`admit_hexadecimal`] has made this token.
pub(crate) fn is_hexadecimal(token: &Token) -> bool {
    matches!(token, Token::Word(word) if bytes_of(&word.value, word.quote_style).is_some())
}

/// Makes a word of each `X'ff2f'` in the place of a table, because the parser takes no literal there.
pub(crate) fn admit_hexadecimal(tokens: &mut [TokenWithSpan]) {
    use Keyword::{DESC, DESCRIBE, FROM, JOIN};
    for at in 1..tokens.len() {
        if let Token::HexStringLiteral(digits) = &tokens[at].token
            && let Token::Word(before) = &tokens[at - 1].token
            && matches!((before.keyword, at), (FROM | JOIN, _) | (DESCRIBE | DESC, 1))
            && let Some(word) =
                Some(Token::make_word(&format!("X'{digits}'"), None)).filter(is_hexadecimal)
        {
            tokens[at].token = word;
        }
    }
}
