//! All declared tables of a cluster.

use crate::grouping::Grouping;
use crate::pattern::KeyPattern;
use crate::table::Table;
use crate::violation::Violation;
use isotherm_types::ValueKind;
use std::collections::BTreeMap;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// The declared tables of a cluster.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    by_name: BTreeMap<String, Arc<Table>>,
    /// Each table with the prefix of its keys, by the first byte of that.
    by_first_byte: BTreeMap<u8, Vec<Prefixed>>,
    pub(crate) counters: Counters,
    digest: u64,
}

/// What follows from the counters of all tables.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counters {
    /// The table as which each counter is read.
    pub by_name: BTreeMap<String, Table>,
    /// The groupings that writes change, by the table of their rows.
    pub by_source: BTreeMap<String, Vec<Grouping>>,
}

type Prefixed = (Vec<u8>, Arc<Table>);

impl Tables {
    /// The tables that are declared among the names and values of `settings`.
    pub fn of_settings<'a>(settings: impl IntoIterator<Item = (&'a String, &'a String)>) -> Self {
        let mut tables = Self::default();
        for (setting, text) in settings {
            if let Some(name) = setting.strip_prefix(Table::SETTING)
                && let Ok(table) = text.parse::<Table>()
            {
                let (prefix, table) = (table.key().prefix(), Arc::new(table.named(name)));
                tables.digest ^= xxh3_64(format!("{name} {text}").as_bytes());
                tables.by_name.insert(name.to_owned(), table.clone());
                tables.by_first_byte.entry(prefix[0]).or_default().push((prefix, table));
            }
        }
        tables.counters = Counters::of(&tables);
        tables
    }

    /// A digest that is equal in two processes if they know the same declarations.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Whether the statement with this digest has work left.
    pub fn awaits(&self, statement: u64) -> bool {
        self.iter().any(|table| table.declaration().awaits(statement))
    }

    /// Whether no table is declared.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// The table with exactly this name.
    pub fn get(&self, name: &str) -> Option<&Table> {
        self.by_name.get(name).map(|table| &**table)
    }

    /// All tables, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Table> {
        self.by_name.values().map(|table| &**table)
    }

    /// The tables and then the counters that exist [within](Table::within) `namespace`, by their names.
    pub fn within(&self, namespace: &[u8]) -> impl Iterator<Item = (&String, Table)> {
        let tables = self.by_name.iter().map(|(name, table)| (name, &**table));
        let all = tables.chain(&self.counters.by_name);
        all.filter_map(move |(name, table)| Some((name, table.within(namespace)?)))
    }

    /// The tables that a key belongs to. Only tables of `isotherm table create` can share keys.
    pub fn of_key(&self, key: &[u8]) -> impl Iterator<Item = &Table> {
        let near = key.first().and_then(|first| self.by_first_byte.get(first));
        (near.into_iter().flatten())
            .filter(move |(prefix, table)| key.starts_with(prefix) && table.has_key(key))
            .map(|(_, table)| &**table)
    }

    /// Checks a row against all tables of its key.
    pub fn check(&self, key: &[u8], value: &[u8], kind: ValueKind) -> Result<(), Violation> {
        self.of_key(key).try_for_each(|table| table.check(key, value, kind))
    }

    /// The tables that can have a key of this pattern.
    pub fn overlapping(&self, pattern: &KeyPattern) -> impl Iterator<Item = &Table> {
        self.iter().filter(move |table| table.key().overlaps(pattern))
    }
}
