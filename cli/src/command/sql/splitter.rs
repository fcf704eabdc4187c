//! Divides input into statements, at each `;` outside of quotes and comments.

use super::session::may_write;
use crate::failure::Failure;
use isotherm_gateway::WRITE_BYTES_MAX;

/// Some editors begin a file with this mark.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Where the next byte is. As in queries, comments do not nest and a backslash is an ordinary character.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum LexState {
    #[default]
    Code,
    AfterDash,
    AfterSlash,
    /// A doubled quote needs no state: it ends the text and begins another.
    Quoted(u8),
    LineComment,
    BlockComment,
    AfterStarInComment,
}

impl LexState {
    fn after(self, byte: u8) -> Self {
        match (self, byte) {
            (Self::Quoted(quote), _) if byte == quote => Self::Code,
            (Self::LineComment, b'\n' | b'\r') | (Self::AfterStarInComment, b'/') => Self::Code,
            (Self::Quoted(_) | Self::LineComment, _) => self,
            (Self::BlockComment | Self::AfterStarInComment, b'*') => Self::AfterStarInComment,
            (Self::BlockComment | Self::AfterStarInComment, _) | (Self::AfterSlash, b'*') => {
                Self::BlockComment
            }
            (Self::AfterDash, b'-') => Self::LineComment,
            (_, b'-') => Self::AfterDash,
            (_, b'/') => Self::AfterSlash,
            (_, b'\'' | b'"' | b'`') => Self::Quoted(byte),
            _ => Self::Code,
        }
    }
}

/// The statement that is being read, without the spaces and comments before it.
#[derive(Default)]
pub struct Splitter {
    text: Vec<u8>,
    place: LexState,
    /// A comment has contained `/*`. In the dialect of writes it then goes on, and may cover any later statement.
    has_nested_comment: bool,
}

impl Splitter {
    /// Whether no statement or comment has begun.
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Returns the statement that `byte` ends. Fails as soon as a statement is too long.
    pub fn push(&mut self, byte: u8) -> Result<Option<String>, Failure> {
        self.has_nested_comment |=
            self.place == LexState::BlockComment && byte == b'*' && self.text.ends_with(b"/");
        self.place = self.place.after(byte);
        if self.place == LexState::Code && byte == b';' {
            return self.take();
        }
        if self.text.len() == WRITE_BYTES_MAX {
            return Err(Failure::usage(format!(
                "the statement has more than {WRITE_BYTES_MAX} bytes: shorten it, or add a missing ; or quote"
            )));
        }
        self.text.push(byte);
        if self.is_blank() {
            self.text.clear();
        }
        Ok(None)
    }

    /// Ends the statement here; `None` if it is empty.
    pub fn take(&mut self) -> Result<Option<String>, Failure> {
        let text = std::mem::take(&mut self.text);
        self.place = LexState::Code;
        if text.is_empty() || text.starts_with(b"--") {
            return Ok(None);
        }
        let text =
            String::from_utf8(text).map_err(|_| Failure::usage("the statement is not UTF-8"))?;
        if self.has_nested_comment && may_write(&text) {
            return Err(Failure::usage(
                "a comment contains /*, so this write may be a part of it: remove the inner /*, or use --",
            ));
        }
        Ok(Some(text))
    }

    fn is_blank(&self) -> bool {
        match &self.text[..] {
            [b'-', b'-', ..] | [b'/', b'*', ..] => self.place == LexState::Code,
            [only] => only.is_ascii_whitespace(),
            text => text == BYTE_ORDER_MARK,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn split(input: &str) -> Vec<String> {
        let mut splitter = Splitter::default();
        let mut all: Vec<_> =
            input.bytes().filter_map(|byte| splitter.push(byte).unwrap()).collect();
        all.extend(splitter.take().unwrap());
        all
    }

    #[test]
    fn semicolon_in_quotes_or_comments_ends_nothing() {
        for first in
            ["a 'b'';ü'", r#"a "';" '\'"#, "a -- ';\nb", "a /*/ ;' /* **/", "a-';'/", "a/-- ;\n"]
        {
            assert_eq!(split(&format!("{first};z")), [first, "z"]);
        }
    }

    #[test]
    fn spaces_and_comments_alone_are_no_statement() {
        assert_eq!(split("-- x\ra; -- y\rb"), ["a", "b"]);
        assert_eq!(split("\u{feff} ;; -- x\n/* y */ a;\r\n/**/; -- z"), ["a"]);
    }

    #[test]
    fn open_quote_or_comment_is_left_for_the_parser_to_refuse() {
        assert_eq!(split("a; /* b;"), ["a", "/* b;"]);
        assert_eq!(split("a 'b;"), ["a 'b;"]);
    }

    #[test]
    fn write_that_a_nested_comment_may_cover_is_refused() {
        let mut splitter = Splitter::default();
        let input = "/* old /* note */ SELECT 1; DROP TABLE t; */";
        let ended = input.bytes().filter_map(|byte| splitter.push(byte).transpose());
        assert_eq!(Vec::from_iter(ended.map(|own| own.is_ok())), [true, false]);
        assert_eq!(split("/* a/b * c */ DROP TABLE t;"), ["DROP TABLE t"]);
    }

    #[test]
    fn long_statement_is_refused_before_its_end() {
        assert_eq!(split(&format!("{0};\n{0};", "a".repeat(WRITE_BYTES_MAX))).len(), 2);
        let mut splitter = Splitter::default();
        assert!((0..=WRITE_BYTES_MAX).any(|_| splitter.push(b'a').is_err()));
    }
}
