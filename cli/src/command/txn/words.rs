//! Splits a line into operands and flags.
//!
//! Unlike in a shell, a quote is special only at the start of a word, so that `{"a":1}` keeps its quotes, and a quoted
//! word is never a flag.

use crate::failure::Failure;

const SPACES: [char; 2] = [' ', '\t'];
/// Most words in a line, which is more than any operation takes.
const WORDS_MAX: usize = 16;

/// The words of one line.
#[derive(Default)]
pub struct Words {
    pub operands: Vec<String>,
    pub flags: Flags,
}

/// Names, with their dashes, and values of the flags that were not taken yet.
#[derive(Default)]
pub struct Flags(Vec<(String, String)>);

impl Flags {
    /// Removes a flag, and returns its value.
    pub fn take(&mut self, name: &str) -> Option<String> {
        let at = self.0.iter().position(|(flag, _)| flag == name)?;
        Some(self.0.remove(at).1)
    }

    /// The name of a flag that was not taken.
    pub fn left(&self) -> Option<&str> {
        self.0.first().map(|(name, _)| name.as_str())
    }
}

pub fn split(mut line: &str) -> Result<Words, Failure> {
    // Also in comments: a lone CR looks like a line end in some editors, and would hide an operation.
    if let Some(c) = line.chars().find(|c| *c < ' ' && *c != '\t') {
        return Err(Failure::usage(format!(
            "the control character {c:?} needs an escape in a \"JSON string\""
        )));
    }
    let mut words = Words::default();
    for _ in 0..WORDS_MAX {
        let is_flag = line.trim_start_matches(SPACES).starts_with("--");
        let Some(word) = next_word(&mut line)? else { return Ok(words) };
        if !is_flag {
            words.operands.push(word);
            continue;
        }
        let (name, value) = match word.split_once('=') {
            Some(("--absent", _)) => return Err(Failure::usage("--absent takes no value")),
            Some((name, value)) => (name, value.to_owned()),
            None if word == "--absent" => (word.as_str(), String::new()),
            None => (word.as_str(), next_word(&mut line)?.unwrap_or_default()),
        };
        words.flags.0.push((name.to_owned(), value));
    }
    Err(Failure::usage("too many words: quote a value that has spaces"))
}

/// Removes the first word from `line`; `None` at its end or at a comment.
fn next_word(line: &mut &str) -> Result<Option<String>, Failure> {
    let text = (*line).trim_start_matches(SPACES);
    let (word, rest) = match text.chars().next() {
        None | Some('#') => return Ok(None),
        Some('\'') => {
            let (word, rest) = text[1..]
                .split_once('\'')
                .ok_or_else(|| Failure::usage("a quote is not closed"))?;
            (word.to_owned(), rest)
        }
        Some('"') => {
            let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
            let Some(Ok(word)) = strings.next() else {
                return Err(Failure::usage("a quote is not closed, or its text is no JSON string"));
            };
            (word, &text[strings.byte_offset()..])
        }
        Some(_) => {
            let (word, rest) = text.split_at(text.find(SPACES).unwrap_or(text.len()));
            (word.to_owned(), rest)
        }
    };
    if !rest.is_empty() && !rest.starts_with(SPACES) {
        return Err(Failure::usage("a space must follow a closing quote"));
    }
    *line = rest;
    Ok(Some(word))
}
