//! The outline of a text: its words, quotes and brackets. Unlike the tokens of the parser, it takes no memory.

use std::ops::Range;

/// What a statement does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatementKind {
    /// It only reads, or is no valid statement.
    Query,
    /// `INSERT`, `UPDATE` or `DELETE`.
    Write,
    /// `CREATE`, `ALTER`, `DROP` or `TRUNCATE`.
    Definition,
}

impl StatementKind {
    /// Classifies a statement by its first words.
    pub fn of(sql: &str) -> Self {
        const WRITES: &[&str] = &["insert", "update", "delete", "merge"];
        let mut all = Lexemes::of(sql);
        let Some(first) = all.next() else { return Self::Query };
        if first.is_among(WRITES) {
            return Self::Write;
        }
        if first.is_among(&["create", "alter", "drop", "truncate"]) {
            return Self::Definition;
        }
        if first.is_among(&["with"]) {
            // The statement itself follows the closing bracket of the last query.
            let mut before = "";
            for own in all.filter(|own| own.depth == 0) {
                if before == ")" && own.text != "," && !own.is_among(&["as"]) {
                    return if own.is_among(WRITES) { Self::Write } else { Self::Query };
                }
                before = own.text;
            }
        }
        Self::Query
    }
}

/// The statements of a text, without their semicolons and the comments around them.
pub fn split_statements(text: &str) -> Vec<&str> {
    let (mut all, mut open) = (Vec::new(), None::<Range<usize>>);
    for own in Lexemes::of(text) {
        match own.text {
            ";" => all.extend(open.take()),
            _ => open.get_or_insert(own.place.clone()).end = own.place.end,
        }
    }
    all.into_iter().chain(open).map(|place| &text[place]).collect()
}

/// A word, something in quotes, or a single sign.
pub(super) struct Lexeme<'t> {
    pub text: &'t str,
    pub place: Range<usize>,
    /// The number of round brackets around it.
    pub depth: usize,
    /// An upper bound of the number of tokens before its end, including those of white space.
    pub tokens: usize,
}

impl Lexeme<'_> {
    pub fn is_among(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.text.eq_ignore_ascii_case(word))
    }
}

pub(super) struct Lexemes<'t> {
    text: &'t str,
    at: usize,
    depth: usize,
    tokens: usize,
}

fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

/// The length of the text in quotes whose first quote is at `start`. `None` if it does not end.
fn quoted(rest: &[u8], start: usize, has_escapes: bool) -> Option<usize> {
    let (quote, mut at) = (rest[start], start + 1);
    loop {
        at += match *rest.get(at)? {
            b'\\' if has_escapes => 2,
            own if own != quote => 1,
            _ if rest.get(at + 1) == Some(&quote) => 2,
            _ => return Some(at + 1),
        };
    }
}

/// The length of the text between two tags such as `$$`. `None` if `rest` does not begin with a tag.
fn dollar_quoted(rest: &str) -> Option<usize> {
    let name = rest.bytes().skip(1).take_while(|own| *own != b'$' && is_in_word(*own)).count();
    let tag = rest.get(..name + 2).filter(|tag| tag.ends_with('$'))?;
    (!tag.as_bytes()[1].is_ascii_digit())
        .then(|| rest[tag.len()..].find(tag).map_or(rest.len(), |at| at + 2 * tag.len()))
}

/// The length of a comment, which can contain others. `None` if it does not end.
fn nested_comment(rest: &[u8]) -> Option<usize> {
    let (mut depth, mut at) = (1, 2);
    while depth > 0 {
        match rest.get(at..at + 2)? {
            b"/*" => (depth, at) = (depth + 1, at + 2),
            b"*/" => (depth, at) = (depth - 1, at + 2),
            _ => at += 1,
        }
    }
    Some(at)
}

impl<'t> Lexemes<'t> {
    pub fn of(text: &'t str) -> Self {
        Self { text, at: 0, depth: 0, tokens: 0 }
    }
}

impl<'t> Iterator for Lexemes<'t> {
    type Item = Lexeme<'t>;

    fn next(&mut self) -> Option<Lexeme<'t>> {
        loop {
            let rest = &self.text[self.at..];
            let (bytes, all) = (rest.as_bytes(), rest.len());
            self.tokens += 1;
            // What does not end is no comment, so that the parser gets to report it.
            let (length, is_blank) = match bytes {
                [] => return None,
                [b'-', b'-', ..] => (rest.find(['\n', '\r']).unwrap_or(all), true),
                [b'/', b'*', ..] => nested_comment(bytes).map_or((all, false), |own| (own, true)),
                [b'\'' | b'"' | b'`', ..] => (quoted(bytes, 0, false).unwrap_or(all), false),
                [b'e' | b'E', b'\'', ..] => (quoted(bytes, 1, true).unwrap_or(all), false),
                [b'$', ..] if let Some(length) = dollar_quoted(rest) => (length, false),
                [first, ..] if is_in_word(*first) => {
                    let length = bytes.iter().take_while(|own| is_in_word(**own)).count();
                    self.tokens += length - 1;
                    (length, false)
                }
                [first, ..] => (1, char::from(*first).is_whitespace()),
            };
            let (text, place) = (&rest[..length], self.at..self.at + length);
            self.at = place.end;
            if !is_blank {
                let depth = self.depth.saturating_sub((text == ")").into());
                self.depth = depth + usize::from(text == "(");
                return Some(Lexeme { text, place, depth, tokens: self.tokens });
            }
        }
    }
}
