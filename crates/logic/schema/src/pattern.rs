//! Which keys belong to a table, and what their parts are called.

use crate::column::Column;
use bytes::Bytes;
use isotherm_plan::expr::{Op, key_shape};
use isotherm_types::KeyRange;
use isotherm_types::limits::KEY_BYTES_MAX;
use std::fmt;
use std::str::FromStr;

const BYTES_MAX: usize = key_shape::BYTES_MAX;
const FORM: &str = "write the key as in 'usage/{customer}/{id}': each name in braces is followed by a slash or the end, and {{ and }} stand for braces";

/// What precedes the name of a counter in the keys of its groups.
pub(crate) const GROUPS_MARK: &str = "~//";

/// How the key of a group spells a null. In the key of a table, whose parts are never null, it is text.
pub(crate) const NULL_PART: &str = "%null";

/// A text such as `usage/{customer}/event/{id}`. A part in braces has at least one byte, and reaches to the next slash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyPattern {
    segments: Vec<KeySegment>,
}

/// What lies between two slashes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct KeySegment {
    literal: String,
    /// The name of the part that follows the literal.
    part: Option<String>,
}

/// How a pattern spells a literal text.
pub fn with_doubled_braces(literal: &str) -> String {
    literal.replace('{', "{{").replace('}', "}}")
}

/// The keys that begin with `start`, or only that key.
fn keys_of(start: &[u8], is_whole: bool) -> KeyRange {
    match start.len() {
        ..=KEY_BYTES_MAX if is_whole => KeyRange::point(start),
        length => KeyRange::prefix(&start[..length.min(KEY_BYTES_MAX)]),
    }
}

impl KeyPattern {
    fn parse(text: &str) -> Result<Self, String> {
        let (mut segments, mut last, mut chars) = (Vec::new(), KeySegment::default(), text.chars());
        while let Some(c) = chars.next() {
            match c {
                '/' => segments.push(std::mem::take(&mut last)),
                _ if last.part.is_some() => return Err(FORM.to_owned()),
                '{' | '}' if chars.as_str().starts_with(c) => last.literal.extend(chars.next()),
                '{' => {
                    let (name, rest) = chars.as_str().split_once('}').ok_or(FORM)?;
                    if name.is_empty() || name.contains(['{', '/']) {
                        return Err(FORM.to_owned());
                    }
                    (last.part, chars) = (Some(name.to_owned()), rest.chars());
                }
                '}' => return Err(FORM.to_owned()),
                _ => last.literal.push(c),
            }
        }
        segments.push(last);
        Ok(Self { segments })
    }

    /// The name of each part, and the operation that takes it from a key.
    pub fn parts(&self) -> impl Iterator<Item = (&str, Op)> {
        (0..self.segments.len()).filter_map(|at| self.part(at))
    }

    /// How many slashes precede the part of this name.
    pub fn position(&self, name: &str) -> Option<usize> {
        self.segments.iter().position(|own| own.part.as_deref() == Some(name))
    }

    fn part(&self, at: usize) -> Option<(&str, Op)> {
        let KeySegment { literal, part } = &self.segments[at];
        Some((part.as_deref()?, Op::KeyPart { segment: at as u16, skipped: literal.len() as u16 }))
    }

    /// The second argument of [`Op::KeyMatches`].
    pub fn shape(&self) -> Vec<u8> {
        let of_segment = |KeySegment { literal, part }: &KeySegment| {
            Vec::from_iter(literal.bytes().chain(part.as_ref().map(|_| key_shape::PART)))
        };
        Vec::from_iter(self.segments.iter().map(of_segment)).join(&b'/')
    }

    /// The prefix of all keys that fit the pattern.
    pub fn prefix(&self) -> Vec<u8> {
        self.shape().into_iter().take_while(|byte| *byte != key_shape::PART).collect()
    }

    /// The key with these `parts`, which it escapes. With fewer parts, the prefix of all keys that begin with them.
    pub fn key(&self, mut parts: impl Iterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
        let mut key = Vec::with_capacity(64);
        for (at, segment) in self.segments.iter().enumerate() {
            key.extend((at > 0).then_some(b'/'));
            key.extend(segment.literal.bytes());
            if segment.part.is_some() {
                let Some(part) = parts.next() else { break };
                key.extend(key_shape::escaped(part.as_ref()));
            }
        }
        key
    }

    /// The pattern that has the first `shared` parts of this one, then [`GROUPS_MARK`] and `name`, and then the `others`.
    pub(crate) fn of_groups(&self, shared: usize, name: &str, others: &[&str]) -> Self {
        let mut with_part = (0..self.segments.len()).filter(|at| self.segments[*at].part.is_some());
        let last = with_part.nth(shared.saturating_sub(1)).unwrap_or(0);
        let mut segments = self.segments[..=last].to_vec();
        let start =
            if shared == 0 { segments.pop().unwrap_or_default().literal } else { String::new() };
        let literals = format!("{start}{GROUPS_MARK}{name}");
        segments.extend(
            literals.split('/').map(|own| KeySegment { literal: own.to_owned(), part: None }),
        );
        segments.extend(
            others
                .iter()
                .map(|own| KeySegment { literal: String::new(), part: Some((*own).to_owned()) }),
        );
        Self { segments }
    }

    /// The [shape](Self::shape) of the keys of a counter in which the part with this name is null.
    pub fn shape_with_null(&self, name: &str) -> Vec<u8> {
        let mut null = self.clone();
        if let Some(at) = self.position(name) {
            null.segments[at] = KeySegment { literal: NULL_PART.to_owned(), part: None };
        }
        null.shape()
    }

    /// Whether some key fits both patterns.
    pub fn overlaps(&self, other: &Self) -> bool {
        let admits = |open: &KeySegment, own: &KeySegment| {
            open.part.is_some()
                && own.literal.starts_with(&open.literal)
                && (own.part.is_some() || own.literal.len() > open.literal.len())
        };
        self.segments.len() == other.segments.len()
            && (self.segments.iter().zip(&other.segments))
                .all(|(a, b)| a == b || admits(a, b) || admits(b, a))
    }

    /// The same keys, with another name for one part.
    pub fn with_renamed(&self, old: &str, new: &str) -> Self {
        let mut renamed = self.clone();
        if let Some(at) = self.position(old) {
            renamed.segments[at].part = Some(new.to_owned());
        }
        renamed
    }

    /// The pattern for the rest of the keys, if they all begin with `namespace`.
    pub fn within(&self, namespace: &[u8]) -> Option<Self> {
        let namespace = str::from_utf8(namespace).ok()?;
        self.prefix().starts_with(namespace.as_bytes()).then_some(())?;
        Self::parse(self.to_string().strip_prefix(&with_doubled_braces(namespace))?).ok()
    }

    /// Spans with all its keys after `namespace` whose leading parts have `allowed` values. `None` allows a part any value.
    /// `is_strict` promises that every `%` of a part is escaped.
    pub fn spans(
        &self,
        namespace: &[u8],
        is_strict: bool,
        allowed: impl Fn(Op) -> Option<Vec<Bytes>>,
    ) -> Vec<KeyRange> {
        /// Most spans, because the values of several parts multiply.
        const COMBINATIONS_MAX: usize = 256;
        let (mut starts, mut spans, mut is_whole) = (vec![namespace.to_vec()], Vec::new(), true);
        for (at, segment) in self.segments.iter().enumerate() {
            starts.iter_mut().for_each(|start| start.extend(segment.literal.bytes()));
            if let Some((_, part)) = self.part(at) {
                let any = allowed(part).unwrap_or_default();
                let multiplies = starts.len().min(any.len()) > 1;
                if any.is_empty() || (multiplies && starts.len() * any.len() > COMBINATIONS_MAX) {
                    is_whole = false;
                    break;
                }
                for start in std::mem::take(&mut starts) {
                    for value in &any {
                        let with = |text: &[u8]| [&start[..], &key_shape::escaped(text)].concat();
                        match value.iter().position(|byte| *byte == b'%') {
                            // A key can spell it with or without its escape.
                            Some(at) if !is_strict => {
                                let escaped = with(&value[..=at]);
                                spans.push(keys_of(&escaped[..escaped.len() - 2], false));
                            }
                            _ => starts.push(with(value)),
                        }
                    }
                }
            }
            if at + 1 < self.segments.len() {
                starts.iter_mut().for_each(|start| start.push(b'/'));
            }
        }
        spans.extend(starts.iter().map(|start| keys_of(start, is_whole)));
        spans
    }
}

impl FromStr for KeyPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() > BYTES_MAX || text.contains(char::is_control) {
            return Err(format!(
                "a pattern has at most {BYTES_MAX} bytes, and no control character"
            ));
        }
        let pattern = Self::parse(text)?;
        if pattern.prefix().is_empty() || pattern.parts().next().is_none() {
            return Err("a pattern needs a prefix and then a name in braces, as in 'orders/{id}'"
                .to_owned());
        }
        for (name, _) in pattern.parts() {
            Column::check_name(name)?;
            if name == Column::VALUE {
                return Err(format!("{name} is the whole value: give the part another name"));
            }
        }
        Ok(pattern)
    }
}

impl fmt::Display for KeyPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, KeySegment { literal, part }) in self.segments.iter().enumerate() {
            write!(f, "{}{}", if at == 0 { "" } else { "/" }, with_doubled_braces(literal))?;
            part.iter().try_for_each(|name| write!(f, "{{{name}}}"))?;
        }
        Ok(())
    }
}
