//! Reads, writes and compare-and-sets on a few keys at a time.
//!
//! After some hundred operations a key is replaced by a new one, because the time to check a key grows
//! faster than its history.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use fastrand::Rng;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::client::{Completion, WorkloadClient, found};
use super::keys::spread;
use crate::history::Function;
use crate::target::Target;

/// Number of keys in use at the same time: few, so that clients conflict.
pub(super) const KEYS: usize = 6;
/// Number of operations on a key before it is replaced.
const OPERATIONS_PER_KEY: u32 = 500;

#[derive(Debug)]
struct Active {
    /// Its successor has the number that is `KEYS` higher.
    number: usize,
    key: String,
    operations: u32,
    /// The last value that a client read or wrote, as the expected value of the next compare-and-set.
    last: Option<i64>,
}

#[derive(Debug)]
struct Keys {
    active: Vec<Active>,
    all: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Register {
    keys: Mutex<Keys>,
    /// Every value is written at most once.
    next_value: AtomicU64,
    /// Number of operations on a key before it is replaced.
    operations_per_key: u32,
    /// Number of digits of a value in the store, with leading zeros.
    digits: usize,
}

impl Default for Register {
    fn default() -> Self {
        Self::new(OPERATIONS_PER_KEY, 1)
    }
}

impl Register {
    pub(super) fn new(operations_per_key: u32, digits: usize) -> Self {
        let mut keys = Keys { active: Vec::new(), all: Vec::new() };
        for number in 0..KEYS {
            let active = keys.fresh(number);
            keys.active.push(active);
        }
        let next_value = AtomicU64::new(1);
        Self { keys: Mutex::new(keys), next_value, operations_per_key, digits }
    }
}

fn name(number: usize) -> String {
    spread("register", number as u64)
}

impl Keys {
    fn fresh(&mut self, number: usize) -> Active {
        let key = name(number);
        self.all.push(key.clone());
        Active { number, key, operations: 0, last: None }
    }

    fn find(&mut self, key: &str) -> Option<&mut Active> {
        self.active.iter_mut().find(|active| active.key == key)
    }
}

impl Register {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        let (key, last) = self.pick(&mut client.rng);
        self.operate(client, &key, last).await;
    }

    /// Performs a random operation on `key`, whose value is probably `last`. Returns whether that has shown its value.
    pub(super) async fn operate<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        key: &str,
        last: Option<i64>,
    ) -> bool {
        let seen = match client.rng.u8(0..10) {
            0..4 => client.read(key).await.map(|completion| completion.value),
            4..7 => self.write(client, key).await,
            _ => self.cas(client, key, last).await,
        };
        if let Some(seen) = &seen {
            self.note(key, seen.as_i64());
        }
        seen.is_some()
    }

    pub(super) async fn finish<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        deadline: Instant,
    ) -> Result<(), String> {
        let keys = self.keys.lock().all.clone();
        for key in keys {
            client.read_until(&key, deadline).await?;
        }
        Ok(())
    }

    /// One of the keys in use and its probable value. Replaces the key first if it was used often enough.
    pub(super) fn pick(&self, rng: &mut Rng) -> (String, Option<i64>) {
        self.pick_at(rng.usize(0..KEYS))
    }

    /// Like [`Self::pick`], for the key in a `slot` below [`KEYS`].
    pub(super) fn pick_at(&self, slot: usize) -> (String, Option<i64>) {
        let mut keys = self.keys.lock();
        if keys.active[slot].operations >= self.operations_per_key {
            let successor = keys.active[slot].number + KEYS;
            keys.active[slot] = keys.fresh(successor);
        }
        let active = &mut keys.active[slot];
        active.operations += 1;
        (active.key.clone(), active.last)
    }

    /// The key in `slot`, and the one that will replace it.
    pub(super) fn key_and_successor(&self, slot: usize) -> [String; 2] {
        let number = self.keys.lock().active[slot].number;
        [name(number), name(number + KEYS)]
    }

    /// One of all keys that were ever in use.
    pub(super) fn any(&self, rng: &mut Rng) -> String {
        let keys = self.keys.lock();
        keys.all[rng.usize(0..keys.all.len())].clone()
    }

    /// Remembers the value that a client read or wrote.
    pub(super) fn note(&self, key: &str, seen: Option<i64>) {
        if let Some(active) = self.keys.lock().find(key) {
            active.last = seen;
        }
    }

    /// Counts `operations` on `key`, so that it is replaced sooner.
    pub(super) fn use_up(&self, key: &str, operations: u32) {
        if let Some(active) = self.keys.lock().find(key) {
            active.operations += operations;
        }
    }

    fn text(&self, value: impl Display) -> String {
        format!("{value:0>digits$}", digits = self.digits)
    }

    fn next_value(&self) -> u64 {
        self.next_value.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) async fn write<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        key: &str,
    ) -> Option<Value> {
        let value = self.next_value();
        let (target, text) = (client.target.clone(), self.text(value));
        let work = async { target.put(key, &text).await.map(|()| Completion::default()) };
        client.perform(Function::Write, key, json!(value), work).await?;
        Some(json!(value))
    }

    pub(super) async fn cas<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        key: &str,
        expected: Option<i64>,
    ) -> Option<Value> {
        let new = self.next_value();
        let (target, text) = (client.target.clone(), self.text(new));
        let expected_text = expected.map(|value| self.text(value));
        let work = async {
            let cas = target.cas(key, expected_text.as_deref(), &text).await?;
            let current = (!cas.applied && cas.is_current_known).then(|| found(cas.current));
            Ok(Completion { result: Some(cas.applied.into()), current, ..Completion::default() })
        };
        let completion = client.perform(Function::Cas, key, json!([expected, new]), work).await?;
        let applied = completion.result == Some(true.into());
        completion.current.or_else(|| applied.then(|| json!(new)))
    }
}
