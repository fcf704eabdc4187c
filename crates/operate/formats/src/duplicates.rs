//! Finds the keys that occur again, in bounded memory: hashes are sorted in runs, which a temporary file keeps.

use crate::typed::of_temporary;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::FileExt;
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128_with_seed};

/// The hash of a key in two halves, the position of its row, and the hash of its value.
type Entry = [u64; 4];

const ENTRY_BYTES: usize = size_of::<Entry>();
/// Entries per run, which take 16 MiB.
const RUN_ENTRIES: usize = if cfg!(test) { 64 } else { 1 << 19 };
const RUN_BYTES: usize = RUN_ENTRIES * ENTRY_BYTES;

/// The rows that had the key of an earlier row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Repeated {
    /// Their number.
    pub count: u64,
    /// Whether `count` is a lower bound, because not all keys were compared.
    pub may_be_more: bool,
    /// The positions, from 0, of the first row whose value differs from that of an earlier row with its key, and of
    /// that earlier row.
    pub differing: Option<(u64, u64)>,
}

/// The keys of an import.
pub struct SeenKeys {
    /// Whether all keys are compared, and not only those of the first run.
    compares_all: bool,
    /// Random, so that no file can be made to have equal hashes.
    seed: u64,
    run: Vec<Entry>,
    earlier_runs: Option<File>,
    rows: u64,
    previous: Vec<u8>,
    /// In a sorted file, a key can only repeat the previous one.
    is_sorted: bool,
    repeated_neighbours: u64,
}

impl SeenKeys {
    /// With `compares_all`, a large input needs 32 bytes of a temporary file for each row.
    pub fn new(compares_all: bool) -> Self {
        Self {
            compares_all,
            seed: RandomState::new().hash_one(0_u8),
            run: Vec::new(),
            earlier_runs: None,
            rows: 0,
            previous: Vec::new(),
            is_sorted: true,
            repeated_neighbours: 0,
        }
    }

    /// Adds the next row. Its key is not empty.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let order = key.cmp(&self.previous);
        self.is_sorted &= order.is_ge();
        self.repeated_neighbours += u64::from(order.is_eq());
        key.clone_into(&mut self.previous);
        if self.run.len() == RUN_ENTRIES && self.compares_all {
            self.write_run().map_err(of_temporary)?;
        }
        if self.run.len() < RUN_ENTRIES {
            let (key, value) =
                (xxh3_128_with_seed(key, self.seed), xxh3_64_with_seed(value, self.seed));
            self.run.push([(key >> 64) as u64, key as u64, self.rows, value]);
        }
        self.rows += 1;
        Ok(())
    }

    fn write_run(&mut self) -> io::Result<()> {
        let file = match &mut self.earlier_runs {
            Some(file) => file,
            none => none.insert(tempfile::tempfile()?),
        };
        let mut out = BufWriter::with_capacity(64 << 10, file);
        self.run.sort_unstable();
        for entry in self.run.drain(..) {
            out.write_all(entry.map(u64::to_le_bytes).as_flattened())?;
        }
        out.flush()
    }

    /// Compares the keys.
    pub fn finish(mut self) -> io::Result<Repeated> {
        let mut groups = Groups::default();
        if self.is_sorted && self.repeated_neighbours == 0 {
            return Ok(groups.repeated);
        }
        if self.earlier_runs.is_some() {
            self.write_run().map_err(of_temporary)?;
            self.run = Vec::new();
        }
        match &self.earlier_runs {
            Some(file) => merge(file, self.rows, |entry| groups.add(entry))?,
            None => {
                self.run.sort_unstable();
                self.run.iter().for_each(|entry| groups.add(*entry));
            }
        }
        let has_all = self.compares_all || self.rows <= RUN_ENTRIES as u64;
        Ok(Repeated {
            count: groups.repeated.count.max(self.repeated_neighbours),
            may_be_more: !has_all && !self.is_sorted,
            ..groups.repeated
        })
    }
}

/// Finds equal keys among entries that arrive in ascending order.
#[derive(Default)]
struct Groups {
    /// The first entry with the current key.
    first: Option<Entry>,
    repeated: Repeated,
}

impl Groups {
    fn add(&mut self, entry: Entry) {
        let Some(first) = self.first.filter(|first| first[..2] == entry[..2]) else {
            self.first = Some(entry);
            return;
        };
        self.repeated.count += 1;
        if first[3] != entry[3] && self.repeated.differing.is_none_or(|known| entry[2] < known.0) {
            self.repeated.differing = Some((entry[2], first[2]));
        }
    }
}

/// Reads a file from a position of its own.
struct At<'a>(&'a File, u64);

impl Read for At<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(into, self.1).inspect(|count| self.1 += *count as u64)
    }
}

/// Passes on the `entries` of all runs in ascending order. The buffers of the runs share the memory of one run.
fn merge(file: &File, entries: u64, mut add: impl FnMut(Entry)) -> io::Result<()> {
    let count = entries.div_ceil(RUN_ENTRIES as u64);
    let capacity = (RUN_BYTES / count as usize).max(ENTRY_BYTES);
    let open = |run: u64| {
        let left = (entries - run * RUN_ENTRIES as u64).min(RUN_ENTRIES as u64);
        (BufReader::with_capacity(capacity, At(file, run * RUN_BYTES as u64)), left)
    };
    let (mut runs, mut heap) = (Vec::from_iter((0..count).map(open)), BinaryHeap::new());
    let mut advance = |run: usize, heap: &mut BinaryHeap<_>| -> io::Result<()> {
        let ((reader, left), mut words) = (&mut runs[run], [[0; 8]; 4]);
        if *left > 0 {
            *left -= 1;
            reader.read_exact(words.as_flattened_mut())?;
            heap.push(Reverse((words.map(u64::from_le_bytes), run)));
        }
        Ok(())
    };
    (0..count as usize).try_for_each(|run| advance(run, &mut heap))?;
    while let Some(Reverse((entry, run))) = heap.pop() {
        add(entry);
        advance(run, &mut heap)?;
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::{RUN_ENTRIES, Repeated, SeenKeys};
    use std::collections::BTreeMap;

    fn repeated(compares_all: bool, rows: &[(u16, u8)]) -> Repeated {
        let mut seen = SeenKeys::new(compares_all);
        rows.iter().for_each(|(key, value)| seen.add(&key.to_be_bytes(), &[*value]).unwrap());
        seen.finish().unwrap()
    }

    #[test]
    fn repeated_keys_are_found_across_any_number_of_runs() {
        for mut rng in (0..200).map(fastrand::Rng::with_seed) {
            let count = rng.usize(1..6) * RUN_ENTRIES - rng.usize(..2) * rng.usize(..RUN_ENTRIES);
            let rows = Vec::from_iter((0..count).map(|_| (rng.u16(..3000), rng.u8(..2))));
            let (mut first, mut expected) = (BTreeMap::new(), Repeated::default());
            for (at, (key, value)) in (0..).zip(&rows) {
                let (first_at, first_value) = *first.entry(key).or_insert((at, value));
                expected.count += u64::from(first_at < at);
                if first_value != value {
                    expected.differing.get_or_insert((at, first_at));
                }
            }
            assert_eq!(repeated(true, &rows), expected);
        }
    }

    #[test]
    fn count_of_a_long_list_is_exact_only_if_that_is_sorted() {
        let mut rows = Vec::from_iter((0..500).map(|n| (n / 2, 0)));
        assert_eq!(repeated(false, &rows), Repeated { count: 250, ..Repeated::default() });
        rows.push((0, 0));
        assert!(repeated(false, &rows).may_be_more);
    }
}
