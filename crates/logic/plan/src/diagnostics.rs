//! What the rows show that can surprise the reader of a result. A front end makes errors and warnings of it.

use crate::batch::Column;
use crate::value::Value;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const EXAMPLE_BYTES_MAX: usize = 80;
/// A user has to find the row by it.
const KEY_BYTES_MAX: usize = 300;
/// No program has this many expressions.
const FIRST_KEY_SUBJECT: usize = 1 << 24;

/// What a value lacks for an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Need {
    Number,
    Time,
    Bool,
    Array,
    /// Text in the format that `strptime` was given.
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
    /// It has an offset.
    LocalTime,
}

/// What a diagnostic says. Partials contain the position of a variant, so new ones go to the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Topic {
    /// Of a field: the row with this key is no valid JSON.
    Broken,
    /// Only release 5 sends it, and it is dropped when it arrives.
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
    /// Among sorted values is a number or a time. Of the key of a join: a value has the type of the table's values.
    Typed,
    /// Among sorted values is text that spells one.
    Spelled,
    /// Among sorted values is other text.
    Word,
    /// Among sorted values is a word such as `N/A`, or a flag.
    Placeholder,
    /// Of the texts with numbers or times that are sorted by bytes, one with the least mark of its layout.
    FirstLayout,
    /// One with the greatest. It is the same text if all have one layout.
    LastLayout,
    /// Only in messages, where it carries the key of another diagnostic.
    Row,
}

/// The example is the least of its lowest rank, so that it does not depend on the order of the rows.
#[derive(Debug, Clone, Eq)]
struct Evidence {
    rank: u64,
    example: Vec<u8>,
    /// The key of a row that has the example. It is empty if the plan reads no keys.
    key: Vec<u8>,
}

/// Any row with the example is a right one to name, and a batch that is not in key order can find another.
impl PartialEq for Evidence {
    fn eq(&self, other: &Self) -> bool {
        (self.rank, &self.example) == (other.rank, &other.example)
    }
}

/// An example for each topic of each subject, which is an expression or a field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Message", into = "Message")]
pub struct Diagnostics {
    all: BTreeMap<(usize, Topic), Evidence>,
    /// Number of rows that are [`Topic::Broken`].
    pub broken_rows: u64,
    /// A bit for each row of the table of a right join that has found a partner.
    matched: Vec<u8>,
}

/// The form in which diagnostics are sent. Release 5 has no place for keys, so each is a further entry, whose subject is
/// [`FIRST_KEY_SUBJECT`] plus the position of its diagnostic. That release ignores such entries.
#[derive(Serialize, Deserialize)]
struct Message {
    all: BTreeMap<(usize, Topic), (u64, Vec<u8>)>,
    broken_rows: u64,
    matched: Vec<u8>,
}

impl From<Diagnostics> for Message {
    fn from(Diagnostics { all: diagnostics, broken_rows, matched }: Diagnostics) -> Self {
        let mut all = BTreeMap::new();
        for (subject, (about, evidence)) in (FIRST_KEY_SUBJECT..).zip(diagnostics) {
            all.insert(about, (evidence.rank, evidence.example));
            if !evidence.key.is_empty() {
                all.insert((subject, Topic::Row), (0, evidence.key));
            }
        }
        Self { all, broken_rows, matched }
    }
}

impl From<Message> for Diagnostics {
    fn from(Message { mut all, broken_rows, matched }: Message) -> Self {
        let mut keys = all.split_off(&(FIRST_KEY_SUBJECT, Topic::Broken));
        all.retain(|(_, topic), _| !matches!(topic, Topic::Row | Topic::EmptyText));
        let with_key = |(subject, (about, (rank, example)))| {
            let key = keys.remove(&(subject, Topic::Row)).unwrap_or_default().1;
            (about, Evidence { rank, example, key })
        };
        Self { all: (FIRST_KEY_SUBJECT..).zip(all).map(with_key).collect(), broken_rows, matched }
    }
}

/// The keys of the rows of a batch, if its plan reads them.
#[derive(Clone, Copy, Default)]
pub(crate) struct RowKeys<'a>(pub Option<&'a Column>);

impl RowKeys<'_> {
    /// The key of a row of the batch, or else nothing.
    pub fn of(self, row: usize) -> Vec<u8> {
        let key = |keys: &Column| keys.cell(row, &mut Vec::new()).bytes().map(<[u8]>::to_vec);
        self.0.and_then(key).unwrap_or_default()
    }
}

/// What one value shows.
#[derive(Debug, Clone)]
pub(crate) struct Diagnostic {
    pub subject: usize,
    pub topic: Topic,
    pub value: Value,
}

impl Diagnostics {
    /// Adds a diagnostic that is about no stored row.
    pub(crate) fn add(&mut self, diagnostic: &Diagnostic) {
        self.add_at(diagnostic, RowKeys::default(), 0);
    }

    pub(crate) fn add_at(&mut self, diagnostic: &Diagnostic, keys: RowKeys<'_>, row: usize) {
        let example = diagnostic.value.to_text().unwrap_or_default();
        self.note_ranked((diagnostic.subject, diagnostic.topic), 0, &example, || keys.of(row));
    }

    pub(crate) fn note(&mut self, subject: usize, topic: Topic, example: &[u8]) {
        self.note_ranked((subject, topic), 0, example, Vec::new);
    }

    /// Adds a diagnostic without an example. It keeps the key of the first row.
    pub(crate) fn note_once(
        &mut self,
        subject: usize,
        topic: Topic,
        key: impl FnOnce() -> Vec<u8>,
    ) {
        if !self.all.contains_key(&(subject, topic)) {
            self.note_ranked((subject, topic), 0, b"", key);
        }
    }

    pub(crate) fn note_ranked(
        &mut self,
        about: (usize, Topic),
        rank: u64,
        example: &[u8],
        key: impl FnOnce() -> Vec<u8>,
    ) {
        let bytes_max = if about.1 == Topic::Broken { KEY_BYTES_MAX } else { EXAMPLE_BYTES_MAX };
        let (example, known) = (&example[..example.len().min(bytes_max)], self.all.get(&about));
        if known.is_some_and(|own| (own.rank, &own.example[..]) < (rank, example)) {
            return;
        }
        let mut key = key();
        key.truncate(KEY_BYTES_MAX);
        let is_better = |own: &Evidence| {
            (rank, example, key.is_empty(), &key)
                < (own.rank, &own.example[..], own.key.is_empty(), &own.key)
        };
        if known.is_none_or(is_better) {
            self.all.insert(about, Evidence { rank, example: example.to_vec(), key });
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
        for (about, Evidence { rank, example, key }) in other.all {
            self.note_ranked(about, rank, &example, || key);
        }
    }

    /// The beginning of a value that shows the topic, if there is one.
    pub fn example(&self, subject: usize, topic: Topic) -> Option<&[u8]> {
        self.all.get(&(subject, topic)).map(|evidence| &evidence.example[..])
    }

    /// The beginning of the key of a row that has that [example](Self::example), if it is known.
    pub fn key(&self, subject: usize, topic: Topic) -> Option<&[u8]> {
        self.all.get(&(subject, topic)).map(|own| &own.key[..]).filter(|key| !key.is_empty())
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
        self.all.values().map(|own| 96 + own.example.len() + own.key.len()).sum::<usize>()
            + self.matched.len()
    }
}
