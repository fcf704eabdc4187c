//! `--presplit`: splits the key space by a sample of the keys of a file.

use crate::failure::Failure;
use crate::output;
use isotherm_client::Client;
use isotherm_copier::bulk::{self, PresplitWarning};
use isotherm_types::Key;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

/// Number of keys in a sample.
const SAMPLE_ROWS: usize = 20_000;

/// A uniform random sample of the keys of a file (algorithm R, Vitter 1985). The first keys would not be
/// representative, because files are often sorted.
pub struct Sample {
    pub keys: Vec<Key>,
    rows: usize,
    rng: SmallRng,
}

impl Sample {
    pub fn new() -> Self {
        Self { keys: Vec::new(), rows: 0, rng: SmallRng::seed_from_u64(1) }
    }

    pub fn add(&mut self, key: &Key) {
        self.rows += 1;
        if self.keys.len() < SAMPLE_ROWS {
            self.keys.push(key.clone());
        } else if let Some(replaced) = self.keys.get_mut(self.rng.random_range(0..self.rows)) {
            *replaced = key.clone();
        }
    }
}

/// Splits the key space into `pieces` ranges with about the same number of `keys` each. Warnings go to stderr.
pub async fn presplit(client: &Client, keys: Vec<Key>, pieces: usize) -> Result<(), Failure> {
    let warn = |warning: PresplitWarning| output::stderr_line(&warning.to_string());
    Ok(bulk::presplit(client, keys, pieces, warn).await?)
}
