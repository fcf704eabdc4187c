//! Finds all paths of a query in one pass over a value.

use super::cell::Cell;
use super::field::{Records, Step};
use super::json;
use super::member_names::MemberNames;
use super::shape::Shape;
use isotherm_types::ValueKind;
use isotherm_values::hash;

const ROOT: usize = 0;
/// The number of rows that miss the current shape before another is learned, so that irregular rows cost little more.
const MISSES_PER_SHAPE: u64 = 64;

/// A tree of paths. Each has a slot, in the order in which they were added.
#[derive(Debug, Clone)]
pub struct Extractor {
    nodes: Vec<Node>,
    /// The last node of each path.
    slots: Vec<(usize, Records)>,
    /// If set, a member of the record that no node before this one reads is noted.
    listed: Option<usize>,
}

/// A step that one or more paths have in common.
#[derive(Debug, Clone)]
struct Node {
    step: Step,
    is_top_level: bool,
    /// The nodes below, sorted by the [`fingerprint`] of their name, or by their index.
    children: Vec<(usize, usize)>,
    /// A bit for the length of each child's name, which rules out most members.
    lengths: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    #[default]
    None,
    OtherCase,
    Exact,
}

/// Where the paths are in one value. It is reused with the same extractor, so that rows need no allocation.
#[derive(Debug, Default)]
pub struct Places {
    /// Start and end for each node.
    nodes: Vec<(Match, usize, usize)>,
    pub(super) unlisted: Option<Vec<u8>>,
    /// Whether a name has ever matched in another case.
    pub(super) has_other_case: bool,
    /// The shape of an earlier value, and `has_other_case` after it.
    shape: Option<(Shape, bool)>,
    misses: u64,
    /// If set, it gets each top-level name, and its [bits](Extractor::name_bits). A row that has the shape has no new ones.
    pub(super) names: Option<([u64; Extractor::NAME_WORDS], MemberNames)>,
}

impl Places {
    #[inline]
    fn note_name(&mut self, name: &[u8]) {
        if let Some((filter, names)) = &mut self.names {
            let (word, bits) = Extractor::name_bits(name);
            filter[word] |= bits;
            names.add(name);
        }
    }
}

/// Equal for names that differ only in case.
#[inline]
fn fingerprint(name: &[u8]) -> usize {
    const LOWER_CASE: u64 = u64::MAX / 255 * 0x20;
    match name.first_chunk().zip(name.last_chunk()) {
        Some((first, last)) if name.len() <= 16 => {
            ((u64::from_le_bytes(*first) | LOWER_CASE).rotate_left(3)
                ^ (u64::from_le_bytes(*last) | LOWER_CASE)) as usize
        }
        _ => name.iter().fold(0, |sum: usize, byte| sum.rotate_left(7) ^ usize::from(byte | 0x20)),
    }
}

fn length_bit(name: &[u8]) -> u64 {
    1 << (name.len() % 64)
}

impl Node {
    fn new(step: Step, is_top_level: bool) -> Self {
        Self { step, is_top_level, children: Vec::new(), lengths: 0 }
    }

    #[inline]
    fn candidates(&self, key: usize) -> impl Iterator<Item = usize> {
        let rest = &self.children[self.children.partition_point(|child| child.0 < key)..];
        rest.iter().take_while(move |child| child.0 == key).map(|child| child.1)
    }

    #[inline]
    fn matches(&self, name: &[u8]) -> Match {
        match &self.step {
            Step::Exact(own) | Step::AnyCase(own) if own == name => Match::Exact,
            Step::AnyCase(own) if own.eq_ignore_ascii_case(name) => Match::OtherCase,
            _ => Match::None,
        }
    }
}

impl Default for Extractor {
    fn default() -> Self {
        Self { nodes: vec![Node::new(Step::Index(0), false)], slots: Vec::new(), listed: None }
    }
}

impl Extractor {
    /// Most steps of a path: the search recurses.
    pub const STEPS_MAX: usize = 128;
    /// The size of a Bloom filter of names.
    pub const NAME_WORDS: usize = 8;

    /// The word of that filter, and the bits in it, that stand for a name in any case.
    #[inline]
    pub fn name_bits(name: &[u8]) -> (usize, u64) {
        let product = fingerprint(name) as u128 * 0x9e37_79b9_7f4a_7c15;
        let hash = (product >> 64) as u64 ^ product as u64;
        let bit = |shift: u32| 1 << ((hash >> shift) % 64);
        ((hash >> 32) as usize % Self::NAME_WORDS, bit(40) | bit(46) | bit(52) | bit(58))
    }

    /// Adds a path, and returns its slot.
    pub fn add(&mut self, steps: &[Step], records: Records) -> usize {
        let mut at = ROOT;
        for step in steps {
            let key = match step {
                Step::Exact(name) | Step::AnyCase(name) => fingerprint(name),
                Step::Index(index) => *index,
            };
            let known =
                self.nodes[at].candidates(key).find(|child| self.nodes[*child].step == *step);
            at = known.unwrap_or_else(|| {
                let new = self.nodes.len();
                self.nodes.push(Node::new(step.clone(), at == ROOT));
                let parent = &mut self.nodes[at];
                parent.lengths |= step.name().map_or(0, length_bit);
                parent
                    .children
                    .insert(parent.children.partition_point(|child| child.0 <= key), (key, new));
                new
            });
        }
        self.slots.push((at, records));
        self.slots.len() - 1
    }

    /// From now on, notes a member that none of the paths so far reads.
    pub(super) fn note_unlisted(&mut self) {
        self.listed = Some(self.nodes.len());
        self.nodes[ROOT].lengths = u64::MAX;
    }

    /// Looks for all paths, and returns whether the value is a record. Finds nothing in a string that is not JSON.
    pub fn find(&self, value: &[u8], kind: ValueKind, places: &mut Places) -> bool {
        places.nodes.clear();
        places.nodes.resize(self.nodes.len(), Default::default());
        places.unlisted = None;
        if kind == ValueKind::String {
            if let Some((shape, has_other_case)) = &places.shape {
                if shape
                    .read(value, |node, start, end| places.nodes[node] = (Match::Exact, start, end))
                {
                    places.has_other_case |= has_other_case;
                    return true;
                }
                places.nodes.fill(Default::default());
            }
            let Some((start, end)) = self.document(ROOT, value, 0, places) else { return false };
            places.nodes[ROOT] = (Match::Exact, start, end);
            places.misses += 1;
            // Not from the first row, which may be the only one.
            if places.misses % MISSES_PER_SHAPE == 2 && value[start] == b'{' {
                self.learn_shape(value, places);
            }
            return value[start] == b'{';
        }
        for (name, content) in hash::fields(value) {
            let start = content.as_ptr().addr() - value.as_ptr().addr();
            let end = start + content.len();
            places.note_name(name);
            self.member(ROOT, name, start, places, |child, places| {
                if let Some(child) = child {
                    self.document(child, &value[..end], start, places);
                }
                Some(end)
            });
        }
        true
    }

    /// A shape knows only the members of the record itself, so no path may lead into one of them.
    fn learn_shape(&self, object: &[u8], places: &mut Places) {
        let is_flat = |(_, child): &(usize, usize)| {
            self.nodes[*child].children.is_empty() || places.nodes[*child].0 == Match::None
        };
        if places.unlisted.is_none()
            && self.slots.iter().all(|(node, _)| *node != ROOT)
            && self.nodes[ROOT].children.iter().all(is_flat)
        {
            let readers = |start| {
                (0..self.nodes.len()).filter(|node| places.nodes[*node].1 == start).collect()
            };
            places.shape = Shape::of(object, readers).map(|shape| (shape, places.has_other_case));
        }
    }

    /// What [`Self::find`] has found for a slot in the same value.
    #[inline]
    pub fn cell<'v>(
        &self,
        slot: usize,
        value: &'v [u8],
        kind: ValueKind,
        places: &Places,
    ) -> Cell<'v> {
        let (node, records) = self.slots[slot];
        let (found, start, end) = places.nodes[node];
        if found == Match::None || !records.include(kind) {
            Cell::Missing
        } else if kind == ValueKind::Hash && self.nodes[node].is_top_level {
            Cell::Plain(&value[start..end])
        } else {
            Cell::Json(&value[start..end])
        }
    }

    /// Walks over the one JSON value that `text` has from `at` on, and returns its start and end.
    fn document(
        &self,
        node: usize,
        text: &[u8],
        at: usize,
        places: &mut Places,
    ) -> Option<(usize, usize)> {
        let start = json::skip_space(text, at);
        let end = self
            .walk(node, text, start, places)
            .filter(|end| json::skip_space(text, *end) == text.len());
        if end.is_none() {
            self.forget_below(node, places);
        }
        Some((start, end?))
    }

    fn forget_below(&self, node: usize, places: &mut Places) {
        for (_, child) in &self.nodes[node].children {
            places.nodes[*child].0 = Match::None;
            self.forget_below(*child, places);
        }
    }

    fn walk(&self, node: usize, text: &[u8], at: usize, places: &mut Places) -> Option<usize> {
        let parent = &self.nodes[node];
        match text.get(at)? {
            b'{' => json::object(text, at, |name, start| {
                if node == ROOT {
                    places.note_name(name);
                }
                if parent.lengths & length_bit(name) == 0 {
                    return json::value(text, start);
                }
                self.member(node, name, start, places, |child, places| match child {
                    Some(child) => self.walk(child, text, start, places),
                    None => json::value(text, start),
                })
            }),
            b'[' => {
                let mut indexes = 0..;
                json::items(text, at, b']', |start| {
                    let child = parent
                        .candidates(indexes.next()?)
                        .find(|child| self.nodes[*child].step.name().is_none());
                    let Some(child) = child else { return json::value(text, start) };
                    let end = self.walk(child, text, start, places)?;
                    places.nodes[child] = (Match::Exact, start, end);
                    Some(end)
                })
            }
            _ => json::value(text, at),
        }
    }

    /// Gives a member to the children that have no better one. `pass` returns its end, and looks below a child on the way.
    #[inline]
    fn member(
        &self,
        node: usize,
        name: &[u8],
        start: usize,
        places: &mut Places,
        pass: impl Fn(Option<usize>, &mut Places) -> Option<usize>,
    ) -> Option<usize> {
        let (mut end, mut is_listed) = (None, node != ROOT || self.listed.is_none());
        for child in self.nodes[node].candidates(fingerprint(name)) {
            let (found, before) = (self.nodes[child].matches(name), places.nodes[child].0);
            is_listed |= found == Match::Exact && Some(child) < self.listed;
            places.has_other_case |= found == Match::OtherCase;
            if found <= before {
                continue;
            }
            if before != Match::None {
                self.forget_below(child, places);
            }
            let inner = (!self.nodes[child].children.is_empty()).then_some(child);
            if inner.is_some() || end.is_none() {
                end = pass(inner, places);
            }
            places.nodes[child] = (found, start, end?);
        }
        if !is_listed {
            places.unlisted.get_or_insert_with(|| name.to_vec());
        }
        end.or_else(|| pass(None, places))
    }
}

/// Calls `member` with each field of a hash or a JSON object, in their stored order. Returns whether the value is one.
pub fn members<'v>(
    value: &'v [u8],
    kind: ValueKind,
    mut member: impl FnMut(&[u8], Cell<'v>),
) -> bool {
    if kind == ValueKind::Hash {
        hash::fields(value).for_each(|(name, content)| member(name, Cell::Plain(content)));
        return true;
    }
    let start = json::skip_space(value, 0);
    let visit = |name: &[u8], at| {
        json::value(value, at).inspect(|end| member(name, Cell::Json(&value[at..*end])))
    };
    value.get(start) == Some(&b'{')
        && json::value(value, start).is_some_and(|end| json::skip_space(value, end) == value.len())
        && json::object(value, start, visit).is_some()
}
