//! `--presplit`: splits the key space by a sample of the keys of a file.

use super::files::Files;
use super::source;
use crate::failure::{Failure, UNEXPECTED};
use crate::output;
use isotherm_client::Client;
use isotherm_copier::bulk::{self, PresplitWarning, row_queue};
use isotherm_tables::Line;
use isotherm_types::Key;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

/// Number of keys in a sample.
pub const SAMPLE_ROWS: usize = 20_000;

/// A uniform random sample of the keys of a file (algorithm R, Vitter 1985). The first keys would not be
/// representative, because files are often sorted.
pub async fn sample(files: Files) -> Result<Vec<Key>, Failure> {
    let (lines, mut queue) = row_queue::channel(Line::bytes);
    // The import itself shows the warnings.
    let reader = std::thread::spawn(move || files.read(|line| lines.send(line), |_| {}));
    let mut rng = SmallRng::seed_from_u64(1);
    let mut keys = Vec::new();
    let mut row_count = 0;
    while let Some(line) = queue.recv().await {
        let Line::Row(_, key, ..) = line else { continue };
        row_count += 1;
        if keys.len() < SAMPLE_ROWS {
            keys.push(key);
        } else {
            let at = rng.random_range(0..row_count);
            if let Some(replaced) = keys.get_mut(at) {
                *replaced = key;
            }
        }
    }
    let read = reader.join().map_err(|_| Failure::new(UNEXPECTED, "reading the file failed"))?;
    read.map_err(|error| source::failure(&error))?;
    Ok(keys)
}

/// Splits the key space into `pieces` ranges with about the same number of `keys` each. Warnings go to stderr.
pub async fn presplit(client: &Client, keys: Vec<Key>, pieces: usize) -> Result<(), Failure> {
    let warn = |warning: PresplitWarning| output::stderr_line(&warning.to_string());
    Ok(bulk::presplit(client, keys, pieces, warn).await?)
}
