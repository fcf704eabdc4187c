//! The load of all keys during one interval.

use super::history::Column;
use isotherm_codec::{list_bytes, sized_bytes, uint_bytes};
use isotherm_types::limits::{LOAD_SPANS_MAX, SHOWN_KEY_BYTES_MAX};
use isotherm_types::load::Rates;
use serde::{Deserialize, Serialize};

/// Largest encoded size of a column.
const COLUMN_BYTES_MAX: usize = uint_bytes(u64::MAX)
    + uint_bytes(u32::MAX as u64)
    + sized_bytes(LOAD_SPANS_MAX * SHOWN_KEY_BYTES_MAX)
    + list_bytes(LOAD_SPANS_MAX, uint_bytes(u16::MAX as u64))
    + list_bytes(LOAD_SPANS_MAX, 4 * size_of::<f32>());
/// Steps of the binary search for the least load per span at which a column has at most [`LOAD_SPANS_MAX`] spans.
const SEARCH_STEPS: usize = 32;

/// The load of one span of keys: averages per second.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
pub(crate) struct SpanLoad {
    pub reads: f32,
    pub writes: f32,
    pub bytes: f32,
    /// CPU at the leaders, in cores.
    pub cores: f32,
}

impl SpanLoad {
    fn add(&mut self, other: Self, share: f32) {
        self.reads += other.reads * share;
        self.writes += other.writes * share;
        self.bytes += other.bytes * share;
        self.cores += other.cores * share;
    }
}

impl From<Rates> for SpanLoad {
    fn from(rates: Rates) -> Self {
        Self {
            reads: rates.reads as f32,
            writes: rates.writes as f32,
            bytes: rates.bytes as f32,
            cores: rates.cores as f32,
        }
    }
}

/// The load of all keys during one interval, as at most [`LOAD_SPANS_MAX`] spans in key order. Each reaches to the next one.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(crate) struct LoadColumn {
    /// End of the interval, in milliseconds since 1970.
    pub ends_ms: u64,
    /// Length of the interval.
    pub seconds: u32,
    /// First keys of the spans, one after the other, each cut to [`SHOWN_KEY_BYTES_MAX`].
    keys: Vec<u8>,
    /// Where each of them ends in `keys`.
    key_ends: Vec<u16>,
    loads: Vec<SpanLoad>,
}

const _: () = assert!(LOAD_SPANS_MAX * SHOWN_KEY_BYTES_MAX <= u16::MAX as usize);

impl LoadColumn {
    /// A column of `spans`, each with its first key, in key order.
    pub fn new<'k>(
        ends_ms: u64,
        seconds: u32,
        spans: impl IntoIterator<Item = (&'k [u8], SpanLoad)>,
    ) -> Self {
        let mut cut: Vec<(&[u8], SpanLoad)> = Vec::new();
        for (start, load) in spans {
            let start = &start[..start.len().min(SHOWN_KEY_BYTES_MAX)];
            match cut.last_mut() {
                // They differ only in what is not shown.
                Some((last, sum)) if *last == start => sum.add(load, 1.0),
                _ => cut.push((start, load)),
            }
        }
        let mut column = Self { ends_ms, seconds, ..Self::default() };
        for (start, load) in joined(cut) {
            column.keys.extend_from_slice(start);
            column.key_ends.push(column.keys.len() as u16);
            column.loads.push(load);
        }
        column
    }

    /// The spans by their first keys, in key order.
    pub fn spans(&self) -> impl Iterator<Item = (&[u8], SpanLoad)> {
        let begins = std::iter::once(0).chain(self.key_ends.iter().copied());
        let keys = begins.zip(&self.key_ends).map(|(begin, end)| {
            // A damaged file can have any numbers.
            self.keys.get(usize::from(begin)..usize::from(*end)).unwrap_or_default()
        });
        keys.zip(self.loads.iter().copied())
    }
}

impl Column for LoadColumn {
    const BYTES_MAX: usize = COLUMN_BYTES_MAX;

    fn ends_ms(&self) -> u64 {
        self.ends_ms
    }

    fn seconds(&self) -> u32 {
        self.seconds
    }

    /// The load of a span that other columns divide counts evenly for its parts.
    fn average(columns: &[&Self], ends_ms: u64, seconds: u32) -> Self {
        let mut starts: Vec<&[u8]> =
            columns.iter().flat_map(|c| c.spans().map(|(start, _)| start)).collect();
        starts.sort_unstable();
        starts.dedup();
        let mut sums = vec![SpanLoad::default(); starts.len()];
        let measured: u64 = columns.iter().map(|column| u64::from(column.seconds)).sum();
        for column in columns {
            let weight = column.seconds as f32 / measured.max(1) as f32;
            let spans: Vec<_> = column.spans().collect();
            for (position, (start, load)) in spans.iter().enumerate() {
                let from = starts.partition_point(|s| s < start);
                let next = spans.get(position + 1);
                let to =
                    next.map_or(starts.len(), |(next, _)| starts.partition_point(|s| s < next));
                let parts = sums.get_mut(from..to).unwrap_or_default();
                let share = weight / parts.len().max(1) as f32;
                parts.iter_mut().for_each(|sum| sum.add(*load, share));
            }
        }
        Self::new(ends_ms, seconds, starts.into_iter().zip(sums))
    }
}

/// Joins neighbours until there are at most [`LOAD_SPANS_MAX`] spans. Half of the spans go to where the load is, and half of
/// them are spread over all ranges, so that idle keys can be told apart, too.
fn joined(spans: Vec<(&[u8], SpanLoad)>) -> Vec<(&[u8], SpanLoad)> {
    if spans.len() <= LOAD_SPANS_MAX {
        return spans;
    }
    let requests = |load: &SpanLoad| f64::from(load.reads) + f64::from(load.writes);
    let total: f64 = spans.iter().map(|(_, load)| requests(load)).sum();
    let idle = (total + 1.0) / spans.len() as f64;
    let weight = |load: &SpanLoad| requests(load) + idle;
    let join = |weight_max: f64| {
        let (mut joined, mut sum): (Vec<(&[u8], SpanLoad)>, f64) = (Vec::new(), 0.0);
        for (start, load) in &spans {
            match joined.last_mut() {
                Some((_, last)) if sum + weight(load) <= weight_max => {
                    last.add(*load, 1.0);
                    sum += weight(load);
                }
                _ => {
                    joined.push((start, *load));
                    sum = weight(load);
                }
            }
        }
        joined
    };
    // With the whole weight there is one span. Rounding must not make it two.
    let (mut least, mut most) = (0.0, 3.0 * (total + 1.0));
    for _ in 0..SEARCH_STEPS {
        let middle = (least + most) / 2.0;
        match join(middle).len() <= LOAD_SPANS_MAX {
            true => most = middle,
            false => least = middle,
        }
    }
    join(most)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writes(writes: f32) -> SpanLoad {
        SpanLoad { writes, ..SpanLoad::default() }
    }

    fn keys(count: u32) -> Vec<Vec<u8>> {
        (0..count).map(|n| n.to_be_bytes().to_vec()).collect()
    }

    #[test]
    fn hot_spans_stay_apart_when_there_are_too_many() {
        let keys = keys(5_000);
        let load = |n: usize| if (2_000..2_010).contains(&n) { writes(500.0) } else { writes(0.1) };
        let column =
            LoadColumn::new(0, 10, keys.iter().enumerate().map(|(n, key)| (&key[..], load(n))));
        let spans: Vec<_> = column.spans().collect();
        assert!(
            spans.len() <= LOAD_SPANS_MAX && spans.len() > LOAD_SPANS_MAX / 2,
            "{}",
            spans.len()
        );
        let hot = spans.iter().filter(|(_, load)| load.writes >= 500.0);
        assert!(hot.clone().count() == 10 && hot.clone().all(|(_, load)| load.writes < 510.0));
        let sum: f32 = spans.iter().map(|(_, load)| load.writes).sum();
        assert!((sum - 5_499.0).abs() < 1.0, "nothing is lost: {sum}");
        assert!(spans.iter().filter(|(start, _)| *start < &keys[2_000][..]).count() > 20);
    }

    #[test]
    fn many_idle_ranges_are_spread_evenly() {
        let keys = keys(100_000);
        let column = LoadColumn::new(0, 10, keys.iter().map(|key| (&key[..], writes(0.0))));
        let count = column.spans().count();
        assert!(count <= LOAD_SPANS_MAX && count > LOAD_SPANS_MAX / 2, "{count}");
    }

    #[test]
    fn average_divides_the_load_of_a_range_that_was_split() {
        let column = |seconds, spans: &[(&'static str, f32)]| {
            LoadColumn::new(0, seconds, spans.iter().map(|(s, w)| (s.as_bytes(), writes(*w))))
        };
        let before = column(10, &[("", 4.0), ("m", 100.0)]);
        let after = column(10, &[("", 8.0), ("m", 40.0), ("t", 60.0)]);
        let average = LoadColumn::average(&[&before, &after], 20_000, 20);
        let spans: Vec<_> = average.spans().map(|(start, load)| (start, load.writes)).collect();
        assert_eq!(spans, [(&b""[..], 6.0), (b"m", 45.0), (b"t", 55.0)]);
        assert_eq!(average.begins_ms(), 0);
    }

    #[test]
    fn keys_are_cut_and_those_that_look_the_same_are_one_span() {
        let long = |last: u8| [&[b'k'; SHOWN_KEY_BYTES_MAX][..], &[last]].concat();
        let (a, b) = (long(1), long(2));
        let column = LoadColumn::new(0, 10, [(&a[..], writes(1.0)), (&b[..], writes(2.0))]);
        let spans: Vec<_> = column.spans().collect();
        assert_eq!(spans, [(&a[..SHOWN_KEY_BYTES_MAX], writes(3.0))]);
    }
}
