//! What the rows show that can surprise the reader of a result. A front end makes warnings of it.

use crate::value::Value;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const EXAMPLE_BYTES_MAX: usize = 80;
/// A user has to find the row by it.
const KEY_BYTES_MAX: usize = 300;

/// What a value lacks for an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Need {
    Number,
    Time,
    Bool,
    Array,
    /// That of `strptime`.
    Format,
    /// It is divided by zero.
    Divisor,
    /// It or the result is too large.
    Range,
    Uuid,
    /// It names no time zone.
    Zone,
    /// A difference of timestamps has none.
    Unit,
    Integer,
    /// An object or an array.
    Json,
}

/// What a remark says. Partials contain the position of a variant, so new ones go to the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Topic {
    /// Of a field: the row with this key is no valid JSON.
    Broken,
    /// Of a field: its empty text would give another result as a value.
    EmptyText,
    /// Of a field: a cell that [may be an id](crate::batch::Cell::may_be_id) is shown or grouped as a number.
    IdAsNumber,
    /// The value that has made an expression invalid.
    Invalid(Need),
    /// A value is unequal only because it cannot be converted.
    Mismatch(Need),
    /// The same for a word such as `N/A`, which is no surprise among values of the right type.
    UnequalWord(Need),
    /// Equal values are kept apart by their spelling.
    Spellings,
    /// A date for people is ordered by its bytes.
    FormattedDate,
    /// The same for an amount.
    FormattedNumber,
    /// A comparison of bytes has decided about numbers or times.
    ByteOrder,
    /// `length` has counted the characters of an array.
    ArrayLength,
    /// `upper` has left a letter whose capital is several letters.
    NoCapital,
    /// Among sorted values is a number or a time.
    Typed,
    /// Among sorted values is text that spells one.
    Spelled,
    /// Among sorted values is other text.
    Word,
    /// Among sorted values is a word such as `N/A`.
    Placeholder,
    /// Of the texts with numbers or times that are sorted by bytes, one with the least mark of its layout.
    FirstLayout,
    /// One with the greatest. It is the same text if all have one layout.
    LastLayout,
    /// The key of a row for which an expression is invalid. Only the plans of declared tables report it.
    Row,
}

/// The example is the least of its lowest rank, so that it does not depend on the order of the rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Evidence {
    rank: u64,
    example: Vec<u8>,
}

/// An example for each topic of each subject, which is an expression or a field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remarks {
    all: BTreeMap<(usize, Topic), Evidence>,
    /// Number of rows that are [`Topic::Broken`].
    pub broken_rows: u64,
    /// A bit for each row of the table of a right join that has found a partner.
    matched: Vec<u8>,
}

/// What one value shows.
#[derive(Debug, Clone)]
pub(crate) struct Remark {
    pub subject: usize,
    pub topic: Topic,
    pub value: Value,
}

impl Remarks {
    pub(crate) fn add(&mut self, remark: &Remark) {
        self.note(remark.subject, remark.topic, &remark.value.to_text().unwrap_or_default());
    }

    pub(crate) fn note(&mut self, subject: usize, topic: Topic, example: &[u8]) {
        self.note_ranked((subject, topic), 0, example);
    }

    pub(crate) fn note_ranked(&mut self, about: (usize, Topic), rank: u64, example: &[u8]) {
        let is_key = matches!(about.1, Topic::Broken | Topic::Row);
        let example =
            &example[..example.len().min(if is_key { KEY_BYTES_MAX } else { EXAMPLE_BYTES_MAX })];
        if self.all.get(&about).is_none_or(|known| (rank, example) < (known.rank, &known.example)) {
            self.all.insert(about, Evidence { rank, example: example.to_vec() });
        }
    }

    #[inline]
    pub(crate) fn note_match(&mut self, row: usize) {
        if self.matched.len() <= row / 8 {
            self.matched.resize(row / 8 + 1, 0);
        }
        self.matched[row / 8] |= 1 << (row % 8);
    }

    pub(crate) fn forget_matches(&mut self) {
        self.matched.clear();
    }

    pub(crate) fn is_matched(&self, row: usize) -> bool {
        self.matched.get(row / 8).is_some_and(|bits| bits >> (row % 8) & 1 == 1)
    }

    /// Adds those of other rows.
    pub fn merge(&mut self, other: Self) {
        self.matched.resize(self.matched.len().max(other.matched.len()), 0);
        self.matched.iter_mut().zip(other.matched).for_each(|(own, bits)| *own |= bits);
        self.broken_rows = self.broken_rows.saturating_add(other.broken_rows);
        for (about, Evidence { rank, example }) in other.all {
            self.note_ranked(about, rank, &example);
        }
    }

    /// The beginning of a value that shows the topic, if there is one.
    pub fn example(&self, subject: usize, topic: Topic) -> Option<&[u8]> {
        self.all.get(&(subject, topic)).map(|evidence| &evidence.example[..])
    }

    /// All subjects with their topics and examples.
    pub fn iter(&self) -> impl Iterator<Item = (usize, Topic, &[u8])> {
        self.all
            .iter()
            .map(|((subject, topic), evidence)| (*subject, *topic, &evidence.example[..]))
    }

    /// Whether only some of the sorted texts spell numbers or times, as hexadecimal ids do by chance.
    pub(crate) fn has_mixed_texts(&self, subject: usize) -> bool {
        [Topic::Spelled, Topic::Word]
            .into_iter()
            .all(|topic| self.example(subject, topic).is_some())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty() && self.matched.is_empty()
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.all.values().map(|evidence| 64 + evidence.example.len()).sum::<usize>()
            + self.matched.len()
    }
}
