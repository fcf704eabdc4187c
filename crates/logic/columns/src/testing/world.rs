//! Random writes, reads and upkeep, which also happen in the middle of reads.

use super::history::History;
use crate::budget::IDLE_TICKS;
use crate::{
    CacheBudget, ColumnCache, Consumer, Read, ReadOutcome, ReadTicket, RowSnapshot, RowVersion,
    lacks_fields,
};
use fastrand::Rng;
use isotherm_plan::batch::{Batch, BatchBuilder, Field, Records, Step};
use isotherm_types::{Key, KeyRange, RowChange, Timestamp, ValueKind};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::ControlFlow;
use std::sync::Arc;

pub const KEYS: u32 = 40;

/// Collects rows as hashes, and lets something else happen whenever it gets some.
struct Collector<'a> {
    fields: &'a [Field],
    rows: Vec<u64>,
    meanwhile: &'a mut dyn FnMut() -> ControlFlow<()>,
}

impl Consumer for Collector<'_> {
    fn row(&mut self, key: &[u8], version: RowVersion<'_>) {
        let mut builder = BatchBuilder::new(self.fields, 0);
        builder.push(key, version.value, version.kind).expect("a small row");
        self.batch(&builder.take());
    }

    fn batch(&mut self, batch: &Batch) {
        let hash = |row: u16| {
            let mut hasher = DefaultHasher::new();
            for column in &batch.columns {
                column.cell(row.into(), &mut Vec::new()).hash(&mut hasher);
            }
            hasher.finish()
        };
        self.rows.extend(batch.visible().map(hash));
        let _ = (self.meanwhile)();
    }

    fn spend(&mut self, _: u64) -> ControlFlow<()> {
        (self.meanwhile)()
    }
}

pub struct World {
    rng: Rng,
    pub history: History,
    pub cache: Arc<ColumnCache>,
    pub budget: Arc<CacheBudget>,
    pub now: u64,
    /// The running reads, below whose timestamps their keys cannot change.
    reads: Vec<(KeyRange, Timestamp)>,
    is_quiet: bool,
    /// Whether chunks on disk come and go.
    pub has_disk: bool,
    pub verifies: bool,
}

pub fn key(number: u32) -> Key {
    format!("{number:02}").into()
}

pub fn named(name: &str) -> Field {
    Field::Path(vec![Step::AnyCase(name.into())], Records::All)
}

pub fn nested(outer: &str, inner: &str) -> Field {
    Field::Path(vec![Step::AnyCase(outer.into()), Step::AnyCase(inner.into())], Records::All)
}

pub fn second(number: u64) -> Timestamp {
    Timestamp::from_physical_ms(1000 * number)
}

impl World {
    pub fn new(seed: u64, memory: usize, is_quiet: bool) -> Self {
        let (history, cache, reads) = Default::default();
        let mut world = Self {
            rng: Rng::with_seed(seed),
            history,
            cache,
            budget: CacheBudget::new(memory, 8, None),
            now: 20,
            reads,
            is_quiet,
            has_disk: false,
            verifies: false,
        };
        (0..if is_quiet { KEYS } else { 5 }).for_each(|number| world.write(number));
        world
    }

    /// A world whose rows never change by themselves, in chunks of `chunk_rows`.
    pub fn with_rows(
        rows: u32,
        chunk_rows: usize,
        memory: usize,
        value: fn(u32) -> String,
    ) -> Self {
        let mut world = Self::new(1, memory, true);
        let model = world.change(0);
        let row = |number| {
            let (key, new) = (Key::from(format!("row/a{number:09}")), Some(value(number).into()));
            (key.clone(), vec![RowChange { key, new, ..model.clone() }])
        };
        let history = History { rows: (0..rows).map(row).collect(), ..History::default() };
        Self { history, budget: CacheBudget::new(memory, chunk_rows, None), ..world }
    }

    pub fn wait(&self, ticks: u64) {
        (0..ticks).for_each(|_| _ = self.budget.tick());
    }

    pub fn drop_idle_columns(&self) {
        self.cache.keep_columns_read_since((self.budget.now() + 1).saturating_sub(IDLE_TICKS));
    }

    pub fn warm_up(&mut self) {
        let field = Field::Path(vec![Step::Exact(Vec::new())], Records::Json);
        self.read(&KeyRange::all(), second(self.now), &[field]);
    }

    /// Adds a random change to the history, often below the timestamps of earlier changes.
    pub fn change(&mut self, number: u32) -> RowChange {
        let (key, rng) = (key(number), &mut self.rng);
        let changes = self.history.rows.entry(key.clone()).or_default();
        let read =
            self.reads.iter().filter(|(span, _)| span.contains(&key)).map(|(_, at)| at.next());
        let ts = read
            .chain(changes.last().map(|last| last.ts))
            .fold(second(self.now - rng.u64(0..8)), Timestamp::max);
        let (a, shape) =
            (rng.u32(..).to_string(), if self.is_quiet { u8::MAX } else { rng.u8(..30) });
        let (new, new_kind) = match shape {
            0..6 => (None, ValueKind::String),
            6 => (Some(isotherm_values::hash::encode([("a", a)])), ValueKind::Hash),
            7 => (Some(format!(r#"{{"A":{a}}}"#).into()), ValueKind::String),
            8 => (Some(a.into()), ValueKind::String),
            14 if rng.u8(..4) == 0 => {
                (Some(format!(r#"{{"c":"{a:>900}"}}"#).into()), ValueKind::String)
            }
            15 if rng.u8(..4) == 0 => {
                (Some(isotherm_values::hash::encode([("Rare", r#"{"a":1}"#)])), ValueKind::Hash)
            }
            16 => {
                let odd = [r#"{"RARE":{"a":2}}"#, r#"{"r\u0061re":3}"#, r#"{"rare":NaN}"#];
                (Some(odd[rng.usize(..odd.len())].into()), ValueKind::String)
            }
            _ => (
                Some(format!(r#"{{"a":{a},"b":"x","d":{a},"c":"t{a}"}}"#).into()),
                ValueKind::String,
            ),
        };
        let expires_at = (9..14).contains(&shape).then(|| second(self.now + rng.u64(1..9)));
        let change = RowChange {
            key,
            ts,
            old: None,
            new,
            old_kind: ValueKind::String,
            new_kind,
            expires_at,
        };
        self.history.push(change.clone());
        change
    }

    pub fn write(&mut self, number: u32) {
        let change = self.change(number);
        self.cache.apply(&[change]);
    }

    fn step(&mut self) -> ControlFlow<()> {
        let number = self.rng.u32(..KEYS);
        match self.rng.u32(..600) {
            _ if self.is_quiet => {}
            0 => {
                self.change(number);
                self.cache.clear();
            }
            1..4 => {
                let child = ColumnCache::default();
                self.cache.hand_over(&key(number), &child);
                child.apply(&[self.change(number)]);
                child.hand_over(&key(number), &self.cache);
            }
            4..20 if self.reads.len() < 2 => drop(self.random_read()),
            20..80 => self.now += 1,
            80..280 => self.write(number),
            280..320 => return ControlFlow::Break(()),
            320..324 => self.wait(IDLE_TICKS / 2),
            324 => self.drop_idle_columns(),
            325 if self.reads.len() < 2 => self.warm_up(),
            326..356 if self.has_disk => self.change_disk(),
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn change_disk(&mut self) {
        match (self.rng.u8(..10), self.rng.choice(0..self.history.files.len())) {
            (0, Some(file)) => drop(self.history.files.remove(file)),
            (1..5, Some(file)) => self.history.merge(file, &self.budget),
            (5..8, Some(_)) => self.cache.clear(),
            _ => {
                let (span, fields) =
                    (self.random_span(), [(); 6].map(|()| self.random_fields()).concat());
                self.history.store(&span, &fields, &self.budget);
                let chunk = self.history.disk_chunk(&span).expect("it was stored");
                assert!(!lacks_fields(&*chunk, &fields), "it would be built for ever");
            }
        }
    }

    fn random_fields(&mut self) -> Vec<Field> {
        let exact = |records| Field::Path(vec![Step::Exact("a".into())], records);
        let all = [
            Field::Key,
            named("a"),
            named("A"),
            named("b"),
            named("B"),
            Field::Path(vec![Step::Exact("B".into())], Records::All),
            named("c"),
            exact(Records::All),
            exact(Records::Json),
            exact(Records::Hashes),
            Field::Value,
            Field::Broken,
            named("rare"),
            nested("rare", "a"),
            named(&format!("alias{}", self.rng.u8(..))),
        ];
        all.into_iter().filter(|_| self.rng.u8(..4) == 0).collect()
    }

    fn random_span(&mut self) -> KeyRange {
        KeyRange::new(key(self.rng.u32(..KEYS)), key(self.rng.u32(..KEYS))).unwrap_or_default()
    }

    pub fn random_read(&mut self) -> ReadOutcome {
        let (fields, span) = (self.random_fields(), self.random_span());
        let at = second(self.now - self.rng.u64(..9) * self.rng.u64(..2));
        self.read(&span, at, &fields)
    }

    pub fn read(&mut self, span: &KeyRange, at: Timestamp, fields: &[Field]) -> ReadOutcome {
        self.reads.push((span.clone(), at));
        let (mut left, mut found, mut outcome) =
            (Some(span.clone()), Vec::new(), ReadOutcome::default());
        while let Some(span) = left {
            let ticket: &ReadTicket = &self.cache.ticket(&span, &self.budget);
            let _ = self.step();
            let (stored, verifies) = (&self.history.clone(), self.verifies);
            let consumer = &mut Collector { fields, rows: found, meanwhile: &mut || self.step() };
            let mut read =
                Read { ticket, stored, at, fields, weight: 1, verifies, consumer, outcome };
            let Ok(rest) = read.run(span);
            (left, outcome) = (rest, read.outcome);
            found = std::mem::take(&mut consumer.rows);
        }
        self.reads.pop();
        let mut expected =
            Collector { fields, rows: Vec::new(), meanwhile: &mut || ControlFlow::Continue(()) };
        let Ok(_) = self.history.visit(span, at, |row| {
            row.visible.inspect(|version| expected.row(row.key, *version));
            ControlFlow::Continue(())
        });
        found.sort_unstable();
        expected.rows.sort_unstable();
        assert_eq!(found, expected.rows, "{fields:?} of {span:?} at {at}");
        outcome
    }

    pub fn cached_rows(&mut self, field: &str) -> u32 {
        self.read(&KeyRange::all(), second(self.now), &[named(field)]).cached_rows as u32
    }
}
