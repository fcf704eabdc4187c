//! Finds tables by skipping: it cuts a key after its first `/` or `:`, and continues behind that prefix.
//!
//! A key without a separator is *flat*. A table can lie between any two flat keys, so they are read one by one, until there are too
//! many. All limits count keys and not pages, so that a client that resumes a result gets the same list.

use crate::table_name::name_of;
use crate::warning::Warning;
use isotherm_plan::value::Value;
use isotherm_schema::Tables;
use isotherm_types::{Key, KeyRange};

/// Most tables in a list, and about the most bytes of their prefixes.
const TABLES_MAX: usize = 1000;
const PREFIX_BYTES_MAX: usize = 128 << 10;
/// Number of flat keys after which the search begins to leap over similar keys.
const FLAT_KEYS_FEW: usize = 100_000;
/// Length of a run of flat keys that causes a leap.
const RUN_MAX: usize = 1000;
/// Number of flat keys after which the search ends.
const FLAT_KEYS_MAX: usize = 1_000_000;
/// A flat key counts once more for every multiple of this length.
const FLAT_KEY_BYTES: usize = 128;

/// A search for the tables below a prefix. The caller [answers](Self::accept) each [next read](Self::next_read).
#[derive(Debug, Default)]
pub struct TableSearch {
    namespace_bytes: usize,
    parent_bytes: usize,
    spans: Vec<KeyRange>,
    /// The spans that are left, from last to first, each with the length of the prefix that it began as.
    left: Vec<(KeyRange, usize)>,
    /// The prefixes of the tables that were found, without the namespace.
    found: Vec<Key>,
    found_bytes: usize,
    /// The name and the prefix of each declared table, and its keys with the namespace.
    declared: Vec<(String, Key, KeyRange)>,
    flat_keys: usize,
    /// The flat keys since the last table or leap.
    run: usize,
    /// The first byte after the parent in the key of the last leap, and the number of leaps from such keys.
    leaps: Option<(u8, usize)>,
    is_cut: bool,
    /// Whether the search reads no keys, and lists only declared tables.
    skips_prefixes: bool,
}

impl TableSearch {
    /// The names of the columns of `SHOW TABLES`.
    pub const COLUMNS: [&str; 2] = ["name", "prefix"];

    /// For the keys that begin with `namespace` and then `parent`.
    pub fn new(namespace: &[u8], parent: &[u8]) -> Self {
        let parent = [namespace, parent].concat();
        Self {
            namespace_bytes: namespace.len(),
            parent_bytes: parent.len(),
            spans: vec![KeyRange::prefix(&parent)],
            left: vec![(KeyRange::prefix(&parent), parent.len())],
            ..Self::default()
        }
    }

    /// Makes the search also list the declared `tables` that can have keys in its spans.
    pub(crate) fn with_declared(mut self, tables: &Tables, namespace: &[u8]) -> Self {
        for (name, table) in tables.within(namespace) {
            let prefix = table.key().prefix();
            let span = KeyRange::prefix(&[namespace, &prefix].concat());
            self.declared.push((name.clone(), prefix.into(), span));
        }
        self
    }

    /// Makes the search list only declared tables.
    pub(crate) fn only_declared(self) -> Self {
        Self { skips_prefixes: true, ..self }
    }

    /// Restricts the search to keys with these prefixes, before the first read. A prefix within a table is listed in place
    /// of that table.
    pub fn restrict<'a>(&mut self, prefixes: impl Iterator<Item = &'a [u8]>) {
        let mut spans = Vec::new();
        for allowed in prefixes.map(KeyRange::prefix) {
            spans.extend(self.left.iter().filter_map(|(span, _)| span.intersect(&allowed)));
        }
        spans.sort_by(|a, b| a.start().cmp(b.start()));
        spans.dedup_by(|later, earlier| earlier.covers(later));
        self.left = spans.iter().rev().map(|span| (span.clone(), span.start().len())).collect();
        self.spans = spans;
    }

    /// All keys that the search may read.
    pub fn spans(&self) -> Vec<KeyRange> {
        self.spans.clone()
    }

    /// The span whose first keys are needed next, and how many of them are worth reading.
    pub fn next_read(&self) -> Option<(KeyRange, usize)> {
        let (span, _) = self.left.last().filter(|_| !self.skips_prefixes)?;
        Some((span.clone(), (8 * self.run).clamp(4, RUN_MAX)))
    }

    /// Takes the first keys of that span, in order. An empty list means that the span is empty.
    pub fn accept(&mut self, keys: &[Key]) {
        let Some((mut span, root_bytes)) = self.left.pop().filter(|_| !keys.is_empty()) else {
            return;
        };
        for key in keys {
            if !span.contains(key) {
                continue;
            }
            let separator = key[self.parent_bytes..].iter().position(|byte| b"/:".contains(byte));
            let passed = match separator {
                Some(at) => self.pass_table(&key[..root_bytes.max(self.parent_bytes + at + 1)]),
                None => self.pass_flat(key),
            };
            let Some(passed) = passed else {
                self.is_cut = true;
                return self.left.clear();
            };
            let Some(rest) = span.beyond(&passed) else { return };
            span = rest;
        }
        self.left.push((span, root_bytes));
    }

    /// Records a table. Returns the keys to skip, or `None` at a limit.
    fn pass_table(&mut self, prefix: &[u8]) -> Option<KeyRange> {
        (self.found.len() < TABLES_MAX && self.found_bytes < PREFIX_BYTES_MAX).then(|| {
            self.found.push(Key::copy_from_slice(&prefix[self.namespace_bytes..]));
            self.found_bytes += prefix.len();
            self.run = 0;
            KeyRange::prefix(prefix)
        })
    }

    /// Counts a flat key. Returns the keys to skip, or `None` at a limit.
    fn pass_flat(&mut self, key: &[u8]) -> Option<KeyRange> {
        let weight = 1 + key.len() / FLAT_KEY_BYTES;
        self.flat_keys += weight;
        self.run += weight;
        let is_due = self.flat_keys > FLAT_KEYS_FEW && self.run >= RUN_MAX;
        (self.flat_keys <= FLAT_KEYS_MAX).then(|| match key.get(self.parent_bytes) {
            Some(first) if is_due => self.leap(key, *first),
            _ => KeyRange::point(key),
        })
    }

    /// The keys that a leap skips. Most flat keys are a word and a number, so a leap from `user17` skips up to `user9…`, but
    /// neither `user:` nor `users/`. That gains little among random keys, so later leaps skip all keys with the same two
    /// bytes, and at last all with the same first byte.
    fn leap(&mut self, key: &[u8], first: u8) -> KeyRange {
        let before = self.leaps.filter(|(byte, _)| *byte == first).map_or(0, |(_, count)| count);
        (self.leaps, self.run) = (Some((first, before + 1)), 0);
        let kept = match before {
            0..3 => key.len(),
            3..12 => key.len().min(self.parent_bytes + 2),
            _ => self.parent_bytes + 1,
        };
        match key[self.parent_bytes..kept].iter().position(u8::is_ascii_digit) {
            Some(at) => KeyRange::prefix(&[&key[..self.parent_bytes + at], b"9"].concat()),
            None => KeyRange::prefix(&key[..kept]),
        }
    }

    /// For each table, what to write after `FROM`, and its prefix within the namespace. The declared ones come first, and then the
    /// others in the order of their keys.
    pub fn tables(&self) -> impl Iterator<Item = (String, &Key)> {
        let declared = self
            .declared
            .iter()
            .filter(|(.., span)| self.spans.iter().any(|own| own.overlaps(span)));
        let declared =
            declared.map(|(name, prefix, _)| match name_of(format!("{name}/").as_bytes()) {
                plain if plain == *name => (plain, prefix),
                _ => (format!("\"{name}\""), prefix),
            });
        declared.chain(self.found.iter().map(|prefix| match name_of(prefix) {
            taken if self.declared.iter().any(|own| own.0 == taken) => {
                (format!("\"{taken}/\""), prefix)
            }
            name => (name, prefix),
        }))
    }

    /// [`Self::tables`] as the result of `SHOW TABLES`.
    pub(crate) fn rows(&self) -> Vec<Vec<Value>> {
        self.tables().map(|(name, prefix)| vec![Value::text(name), Value::text(prefix)]).collect()
    }

    /// Why tables may be missing.
    pub fn warning(&self) -> Option<Warning> {
        let why = if self.is_cut && self.flat_keys <= FLAT_KEYS_MAX {
            format!("only the first {} tables are listed", self.found.len())
        } else if self.is_cut || self.leaps.is_some() {
            "too many keys have no further / or : to read them all, so tables may be missing"
                .to_owned()
        } else {
            return None;
        };
        let advice = r#"a table can be queried without being listed, one that is declared is always listed, and SHOW TABLES FROM "prefix/" searches fewer keys"#;
        Some(Warning::new("omitted_tables", 0, format!("{why}; {advice}")))
    }
}
