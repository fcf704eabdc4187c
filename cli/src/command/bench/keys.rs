//! The keys of a load: 16 printable bytes, spread evenly over the printable key space.
//!
//! The `n`-th key is the same for every distribution and every number of keys, so that a load can use the
//! keys that another one has written.

use crate::args::{BENCH_PREFIX, Distribution, LoadOptions, Workload};
use isotherm_types::Key;
use rand::Rng;
use rand::rngs::SmallRng;
use rand_distr::{Distribution as _, Zipf};
use std::collections::BinaryHeap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const KEY_BYTES: usize = 16;
/// The first printable byte, and the number of printable bytes.
const FIRST: u8 = 0x21;
const LETTERS: u64 = 0x7f - FIRST as u64;

/// Separates the keys of counters from those of other values.
const COUNTER_SUFFIX: &str = "#";
const APPENDED_DIGITS: usize = 20;
/// Above the largest `--keys` together with the inserts of a load.
const NUMBERS_MAX: u64 = 1 << 41;

/// Hot keys are searched among this many keys at most, which takes some tenths of a second.
const SEARCHED_MAX: u64 = 4_000_000;

/// The keys of one load.
pub struct Keys {
    count: u64,
    prefix: String,
    has_digits: bool,
    suffix: &'static str,
    choice: Choice,
    /// Number of new keys that this load has written.
    appended: AtomicU64,
}

enum Choice {
    Uniform,
    Zipfian(Zipf<f64>),
    Latest(Zipf<f64>),
    /// `hot` adjacent keys get 90 % of the load. With `shift` other keys become hot after that time.
    Hotspot {
        hot: usize,
        shift: Option<Duration>,
        started: Instant,
        /// The current period and the numbers of its hot keys.
        current: Mutex<(u64, Arc<[u64]>)>,
    },
    /// Always a new key behind all others. The first number is the current time, which places the keys behind
    /// those of earlier loads.
    Append {
        first: u64,
    },
}

/// Hashes a number (splitmix64, Steele et al. 2014).
fn scatter(n: u64) -> u64 {
    let mut z = n.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// The inverse of [`scatter`].
fn gather(mut z: u64) -> u64 {
    z = (z ^ (z >> 31) ^ (z >> 62)).wrapping_mul(0x3196_42b2_d24d_8ec3);
    z = (z ^ (z >> 27) ^ (z >> 54)).wrapping_mul(0x96de_1b17_3f11_9089);
    (z ^ (z >> 30) ^ (z >> 60)).wrapping_sub(0x9e37_79b9_7f4a_7c15)
}

/// Whether a load with any prefix and flags has written this key. Its form alone does not tell, because the ids of users have
/// 16 characters too. So this searches the number from which the key was computed.
pub fn is_generated(key: &[u8]) -> bool {
    if let Some(time) = key.last_chunk::<APPENDED_DIGITS>()
        && key.starts_with(BENCH_PREFIX.as_bytes())
        && time.iter().all(u8::is_ascii_digit)
    {
        // Elsewhere, a key of `append` cannot be told from a sequence number of a user.
        return true;
    }
    let bodies = [Some(key), key.strip_suffix(COUNTER_SUFFIX.as_bytes())];
    bodies.into_iter().flatten().filter_map(<[u8]>::last_chunk::<KEY_BYTES>).any(|body| {
        let of_digits = |pair: &[u8]| u64::from(pair[0] - b'0') * 10 + u64::from(pair[1] - b'0');
        let places: Vec<u64> = match body.iter().all(u8::is_ascii_digit) {
            true => body.chunks(2).map(of_digits).collect(),
            false => body.iter().map(|letter| u64::from(letter.wrapping_sub(FIRST))).collect(),
        };
        // The first letters are the low places of the hash, unless the hash is so small that it has fewer.
        let low = |count: usize| places[..count].iter().rev().fold(0, |sum, n| sum * LETTERS + n);
        let known = KEY_BYTES / 2;
        let long = (low(known)..=u64::MAX).step_by(LETTERS.pow(known as u32) as usize);
        let mut numbers = long.chain((1..known).map(low)).map(gather).filter(|n| *n < NUMBERS_MAX);
        numbers.any(|n| letters(n) == *body || digits(n) == *body)
    })
}

/// The `n`-th key without prefix and suffix.
fn letters(n: u64) -> [u8; KEY_BYTES] {
    let mut rest = scatter(n);
    // The most significant letter first, which spreads the keys evenly in key order.
    std::array::from_fn(|_| {
        let letter = FIRST + (rest % LETTERS) as u8;
        rest = if rest < LETTERS { scatter(rest ^ n) } else { rest / LETTERS };
        letter
    })
}

/// Like [`letters`], but in digits. Two digits per letter keep the order of the keys, so hot ones stay adjacent.
fn digits(n: u64) -> [u8; KEY_BYTES] {
    let letters = letters(n);
    std::array::from_fn(|at: usize| {
        let number = letters[at / 2] - FIRST;
        b'0' + if at.is_multiple_of(2) { number / 10 } else { number % 10 }
    })
}

/// The numbers of the `hot` hot keys of a period, among the first `count` keys. They are adjacent in key
/// order: in the middle of the key space in period 0, at a random place later.
fn hot_keys(count: u64, period: u64, hot: usize) -> Arc<[u64]> {
    let place = |n: u64| u128::from_be_bytes(letters(n));
    let middle = u128::from_be_bytes([FIRST + (LETTERS / 2) as u8; KEY_BYTES]);
    let from = if period == 0 { middle } else { place(scatter(period)) };
    // The nearest keys above `from`, continued at the beginning of the key space.
    let mut nearest = BinaryHeap::with_capacity(hot + 1);
    for n in 0..count.min(SEARCHED_MAX) {
        nearest.push((place(n).wrapping_sub(from), n));
        if nearest.len() > hot {
            nearest.pop();
        }
    }
    nearest.into_iter().map(|(_, n)| n).collect()
}

impl Keys {
    pub fn new(workload: Workload, options: &LoadOptions) -> Self {
        let zipf = || {
            Zipf::new(options.keys as f64, 0.99).expect("at least one key and a positive exponent")
        };
        let hotspot = |shift| {
            let hot = (options.keys.min(SEARCHED_MAX) / 100).max(1) as usize;
            let current = Mutex::new((0, hot_keys(options.keys, 0, hot)));
            Choice::Hotspot { hot, shift, started: Instant::now(), current }
        };
        let dist = match workload {
            Workload::YcsbD => Distribution::Latest,
            Workload::YcsbA
            | Workload::YcsbB
            | Workload::YcsbC
            | Workload::YcsbE
            | Workload::YcsbF => Distribution::Zipfian,
            _ => options.dist,
        };
        let choice = match dist {
            Distribution::Uniform => Choice::Uniform,
            Distribution::Zipfian => Choice::Zipfian(zipf()),
            Distribution::Latest => Choice::Latest(zipf()),
            Distribution::Hotspot => hotspot(None),
        };
        let choice = match workload {
            Workload::Append => {
                let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                Choice::Append { first: since.as_micros() as u64 }
            }
            Workload::HotspotShift => hotspot(Some(options.shift)),
            _ => choice,
        };
        let counts = matches!(workload, Workload::Incr | Workload::Cas);
        let suffix = if counts { COUNTER_SUFFIX } else { "" };
        Self {
            count: options.keys,
            prefix: options.prefix.clone(),
            has_digits: options.digit_keys,
            suffix,
            choice,
            appended: AtomicU64::new(0),
        }
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// The `n`-th key. Consecutive numbers are far apart in key order.
    pub fn key(&self, n: u64) -> Key {
        let mut text = self.prefix.clone().into_bytes();
        text.extend(if self.has_digits { digits(n) } else { letters(n) });
        text.extend_from_slice(self.suffix.as_bytes());
        text.into()
    }

    /// Chooses a key according to the distribution of the load.
    pub fn pick(&self, rng: &mut SmallRng) -> Key {
        let last = self.count - 1;
        let n = match &self.choice {
            Choice::Append { first } => {
                let n = first + self.appended.fetch_add(1, Ordering::Relaxed);
                return format!("{}{n:0APPENDED_DIGITS$}", self.prefix).into();
            }
            Choice::Uniform => rng.random_range(0..self.count),
            Choice::Zipfian(zipf) => (zipf.sample(rng) as u64 - 1).min(last),
            Choice::Latest(zipf) => {
                let last = last + self.appended.load(Ordering::Relaxed);
                last - (zipf.sample(rng) as u64 - 1).min(last)
            }
            Choice::Hotspot { hot, shift, started, current } if rng.random_ratio(9, 10) => {
                let period = shift.map_or(0, |shift| {
                    (started.elapsed().as_nanos() / shift.as_nanos().max(1)) as u64
                });
                let hot = {
                    // The first task of a new period finds its hot keys; the others wait for the lock.
                    let mut current = current.lock().unwrap_or_else(PoisonError::into_inner);
                    if current.0 != period {
                        *current = (period, hot_keys(self.count, period, *hot));
                    }
                    current.1.clone()
                };
                hot[rng.random_range(0..hot.len())]
            }
            Choice::Hotspot { .. } => rng.random_range(0..self.count),
        };
        self.key(n)
    }

    /// A key that this load has not written yet.
    pub fn insert(&self) -> Key {
        self.key(self.count + self.appended.fetch_add(1, Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::args::{Args, Command};
    use clap::Parser;
    use rand::SeedableRng;
    use std::collections::BTreeSet;

    fn keys(args: &[&str]) -> Keys {
        let cli = Args::try_parse_from([&["isotherm", "bench"][..], args].concat()).unwrap();
        let Command::Bench(bench) = cli.command else { panic!("{args:?}") };
        Keys::new(bench.workload.unwrap(), &bench.options)
    }

    #[test]
    fn keys_of_digits_have_the_same_order() {
        let (usual, digits) = (keys(&["get"]), keys(&["get", "--digit-keys"]));
        for n in 0..1000 {
            assert!(digits.key(n)[BENCH_PREFIX.len()..].iter().all(u8::is_ascii_digit));
            assert_eq!(digits.key(n) < digits.key(n + 1), usual.key(n) < usual.key(n + 1));
        }
    }

    #[test]
    fn keys_of_every_load_are_told_from_ids_of_the_same_form() {
        let mut rng = SmallRng::seed_from_u64(1);
        for load in ["put", "incr", "put --digit-keys", "incr --digit-keys --prefix b/", "append"] {
            let words: Vec<_> = load.split(' ').chain(["--keys", "1000000000000"]).collect();
            let keys = keys(&words);
            assert!((0..200).all(|_| is_generated(&keys.pick(&mut rng))), "{load}");
        }
        let short_hash = (0..).find(|n| scatter(*n) < LETTERS.pow(7)).unwrap();
        assert!(is_generated(&keys(&["put"]).key(short_hash)));
        for _ in 0..50 {
            let id: u64 = rng.random();
            let (hex, card) = (format!("bench/{id:016x}"), format!("card/{}", id % 10_u64.pow(16)));
            for key in [hex, card, format!("log/{id:020}"), "bench/1".into(), "ü".repeat(9)] {
                assert!(!is_generated(key.as_bytes()), "{key}");
            }
        }
    }

    #[test]
    fn all_distributions_use_the_same_keys() {
        let loaded: BTreeSet<Key> = {
            let keys = keys(&["get", "--keys", "1000"]);
            (0..1000).map(|n| keys.key(n)).collect()
        };
        assert_eq!(loaded.len(), 1000);
        for dist in ["uniform", "zipfian", "latest", "hotspot"] {
            let mut rng = SmallRng::seed_from_u64(1);
            // The keys of a smaller load are a subset.
            for count in ["1000", "300"] {
                let keys = keys(&["get", "--dist", dist, "--keys", count]);
                assert!((0..2000).all(|_| loaded.contains(&keys.pick(&mut rng))), "{dist} {count}");
            }
        }
        let shifting = keys(&["hotspot-shift", "--keys", "1000", "--shift", "1ms"]);
        let mut rng = SmallRng::seed_from_u64(1);
        assert!((0..2000).all(|_| loaded.contains(&shifting.pick(&mut rng))));
    }

    #[test]
    fn hot_keys_are_adjacent_in_key_order() {
        let mut order: Vec<u64> = (0..1000).collect();
        order.sort_by_key(|n| letters(*n));
        for period in 0..20 {
            let hot: BTreeSet<u64> = hot_keys(1000, period, 10).iter().copied().collect();
            assert_eq!(hot.len(), 10);
            // Adjacent keys have exactly one transition from cold to hot, also across the end.
            let is_hot = |at: usize| hot.contains(&order[at % 1000]);
            assert_eq!(
                (0..1000).filter(|at| !is_hot(*at) && is_hot(at + 1)).count(),
                1,
                "{period}"
            );
        }
        assert_eq!(hot_keys(3, 5, 1).len(), 1);
    }
}
