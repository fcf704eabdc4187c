//! PostgreSQL's tokens, as slices of the text. The tokenizer of `sqlparser` would allocate about a
//! hundred times the size of a statement.

use isotherm_pgtypes::{PgError, SqlState};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TokenKind {
    Word,
    QuotedName,
    Text,
    Number,
    Symbol,
    /// A quote or a comment that does not end.
    Unterminated,
    End,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Token<'a> {
    pub kind: TokenKind,
    /// The text includes quotes, so that a quoted word equals no keyword.
    pub text: &'a str,
    pub start: usize,
}

impl Token<'_> {
    pub fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word)
    }

    pub fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    pub fn end(&self) -> usize {
        self.start + self.text.len()
    }

    /// The error for a statement in which this token cannot be `expected`.
    pub fn is_not(&self, expected: &str) -> PgError {
        let place = match self.kind {
            TokenKind::End => "end of input".to_owned(),
            _ => format!("or near \"{:.40}\"", self.text),
        };
        SqlState::SYNTAX_ERROR.error(format!("syntax error at {place}: expected {expected}"))
    }
}

/// A position in a text. A clone serves to look ahead.
#[derive(Debug, Clone)]
pub(super) struct Tokens<'a> {
    pub sql: &'a str,
    /// The token that `next` will return.
    pub ahead: Token<'a>,
    /// Where the previous token ends.
    pub taken: usize,
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        if self.ahead.kind == TokenKind::End {
            return None;
        }
        self.taken = self.ahead.end();
        Some(std::mem::replace(&mut self.ahead, token_at(self.sql, self.taken)))
    }
}

impl<'a> Tokens<'a> {
    pub fn new(sql: &'a str) -> Self {
        Self { sql, ahead: token_at(sql, 0), taken: 0 }
    }

    /// Takes all the words of `phrase`, or none.
    pub fn eat(&mut self, phrase: &str) -> bool {
        let mut rest = self.clone();
        let matches = phrase.split(' ').all(|word| rest.ahead.is(word) && rest.next().is_some());
        if matches {
            *self = rest;
        }
        matches
    }

    pub fn eat_any(&mut self, phrases: &[&'static str]) -> Option<&'static str> {
        phrases.iter().copied().find(|phrase| self.eat(phrase))
    }

    pub fn require(&mut self, phrase: &str) -> Result<(), PgError> {
        if self.eat(phrase) { Ok(()) } else { Err(self.ahead.is_not(&phrase.to_uppercase())) }
    }

    pub fn is_at_end(&self) -> bool {
        self.ahead.kind == TokenKind::End
    }

    /// Whether at most one token is left. Most keywords are names in that place.
    pub fn is_at_last(&self) -> bool {
        self.clone().nth(1).is_none()
    }

    pub fn name(&mut self) -> Result<String, PgError> {
        let Token { kind, text, .. } = self.ahead;
        let name = match kind {
            TokenKind::Word => text.to_ascii_lowercase(),
            TokenKind::QuotedName if text.len() > 2 => {
                text[1..text.len() - 1].replace("\"\"", "\"")
            }
            _ => return Err(self.ahead.is_not("a name")),
        };
        self.next();
        Ok(name)
    }

    /// The value of a setting or an option: a name, a text or a signed number.
    pub fn value(&mut self) -> Result<String, PgError> {
        let sign = self.eat_any(&["-", "+"]);
        let token = self.ahead;
        let value = match (token.kind, sign) {
            (TokenKind::Number, Some("-")) => format!("-{}", token.text),
            (TokenKind::Number, _) => token.text.to_owned(),
            (TokenKind::Text, None) => unquote(token.text)
                .ok_or_else(|| token.is_not("escapes that give UTF-8 without a zero byte"))?,
            (TokenKind::Word | TokenKind::QuotedName, None) => return self.name(),
            _ => return Err(token.is_not("a value")),
        };
        self.next();
        Ok(value)
    }
}

fn is_letter(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_' || !byte.is_ascii()
}

/// The first place at or after `from` whose byte does not match.
fn skip(bytes: &[u8], from: usize, matches: fn(u8) -> bool) -> usize {
    from + bytes[from..].iter().take_while(|byte| matches(**byte)).count()
}

fn token_at(sql: &str, mut start: usize) -> Token<'_> {
    loop {
        start = skip(sql.as_bytes(), start, |byte| byte.is_ascii_whitespace());
        let rest = &sql[start..];
        let (kind, length) = measure(rest).unwrap_or((Some(TokenKind::Unterminated), rest.len()));
        match kind {
            Some(kind) => return Token { kind, text: &rest[..length], start },
            None => start += length,
        }
    }
}

/// The kind and the length of the token at the start of `text`, or `None` if it is not terminated. A comment has no kind.
fn measure(text: &str) -> Option<(Option<TokenKind>, usize)> {
    let bytes = text.as_bytes();
    let (kind, length) = match bytes {
        [] => (TokenKind::End, 0),
        [b'-', b'-', ..] => return Some((None, text.find(['\n', '\r']).unwrap_or(text.len()))),
        [b'/', b'*', ..] => return Some((None, comment_length(bytes)?)),
        [b'"', ..] => (TokenKind::QuotedName, quoted_length(bytes, false)?),
        [b'\'', ..] => (TokenKind::Text, quoted_length(bytes, false)?),
        [b'e' | b'E', b'\'', ..] => (TokenKind::Text, 1 + quoted_length(&bytes[1..], true)?),
        [b'$', second, ..] if !second.is_ascii_digit() => {
            let end = skip(bytes, 1, |byte| is_letter(byte) || byte.is_ascii_digit());
            if bytes.get(end) == Some(&b'$') {
                let (tag, rest) = text.split_at(end + 1);
                (TokenKind::Text, rest.find(tag)? + 2 * tag.len())
            } else {
                (TokenKind::Symbol, 1)
            }
        }
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
            (TokenKind::Number, skip(bytes, 1, |byte| byte.is_ascii_alphanumeric() || byte == b'.'))
        }
        [first, ..] if is_letter(*first) => (
            TokenKind::Word,
            skip(bytes, 1, |byte| is_letter(byte) || matches!(byte, b'0'..=b'9' | b'$')),
        ),
        _ => (TokenKind::Symbol, 1),
    };
    Some((Some(kind), length))
}

fn comment_length(bytes: &[u8]) -> Option<usize> {
    let (mut at, mut depth) = (2, 1);
    while depth > 0 {
        (at, depth) = match bytes.get(at..at + 2)? {
            b"/*" => (at + 2, depth + 1),
            b"*/" => (at + 2, depth - 1),
            _ => (at + 1, depth),
        };
    }
    Some(at)
}

fn quoted_length(bytes: &[u8], has_escapes: bool) -> Option<usize> {
    let (quote, mut at) = (bytes[0], 1);
    loop {
        at += match *bytes.get(at)? {
            b'\\' if has_escapes => 2,
            byte if byte != quote => 1,
            _ if bytes.get(at + 1) == Some(&quote) => 2,
            _ => return Some(at + 1),
        };
    }
}

fn unquote(text: &str) -> Option<String> {
    match text.as_bytes()[0] {
        b'\'' => Some(text[1..text.len() - 1].replace("''", "'")),
        b'$' => {
            let tag = text[1..].find('$')? + 2;
            Some(text[tag..text.len() - tag].to_owned())
        }
        _ => unescape(&text.as_bytes()[2..text.len() - 1]),
    }
}

fn unescape(mut rest: &[u8]) -> Option<String> {
    // The value and the count of the first digits.
    let number = |bytes: &[u8], radix: u32, most: usize| {
        let digits = bytes.iter().take(most).map_while(|byte| char::from(*byte).to_digit(radix));
        digits.fold((0, 0), |(value, count), digit| (value * radix + digit, count + 1))
    };
    let mut text = Vec::new();
    loop {
        let (byte, length) = match rest {
            [] => return String::from_utf8(text).ok().filter(|text| !text.contains('\0')),
            [b'\\', letter @ (b'u' | b'U'), digits @ ..] => {
                let wanted = if *letter == b'u' { 4 } else { 8 };
                let (code, count) = number(digits, 16, wanted);
                let character = char::from_u32(code).filter(|_| count == wanted)?;
                text.extend(character.encode_utf8(&mut [0; 4]).bytes());
                rest = &digits[count..];
                continue;
            }
            [b'\\', b'0'..=b'7', ..] => {
                let (code, count) = number(&rest[1..], 8, 3);
                (code as u8, 1 + count)
            }
            [b'\\', b'x', digit, ..] if digit.is_ascii_hexdigit() => {
                let (code, count) = number(&rest[2..], 16, 2);
                (code as u8, 2 + count)
            }
            [b'\\' | b'\'', byte, ..] => {
                let control = b"bfnrt".iter().position(|letter| letter == byte);
                (control.map_or(*byte, |index| b"\x08\x0c\n\r\t"[index]), 2)
            }
            [byte, ..] => (*byte, 1),
        };
        text.push(byte);
        rest = &rest[length..];
    }
}
