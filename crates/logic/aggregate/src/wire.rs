//! The form in which a partial is sent. Clients and nodes of release 5 read and write the same bytes, so it cannot change.
//!
//! It has the format byte, the groups, the decimals that do not fit into the fixed widths of their groups, and the digests.

use crate::big_decimal::BigDecimal;
use crate::group::Group;
use crate::layout::Layout;
use crate::number::{PLACES, double, fixed, ordinal};
use crate::{AggregateError, Partial, Query, Result};
use isotherm_codec::decode_prefix;
use isotherm_plan::sink::{
    Accumulator, COUNT_MAX, Distinct, FloatMoments, FloatSum, MEMORY_MAX, Moments, Quantiles,
};
use isotherm_plan::value::Exact;
use isotherm_types::Key;
use num_bigint::BigInt;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};
use std::io::BufWriter;

/// The number of the rules that partials are computed by, and their first byte. A request has to name it, or else a node of
/// release 5 computes by older rules.
pub const RULES: u8 = 2;

/// The buffer in which the fields of a partial are collected, in bytes.
const WRITER_BYTES: usize = 1024;

/// The name of a group. A plain slice has the same encoding, but is written byte by byte.
struct Name<'p>(&'p [u8]);

impl Serialize for Name<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

/// `N` is a [`Name`] when the group is written, and a [`Key`] when it is read.
#[derive(Serialize, Deserialize)]
struct SentGroup<N> {
    name: Option<N>,
    rows: u64,
    skipped: u64,
    /// The count of the numbers, their sums and bounds, and their sketch.
    numbers: Option<(u64, Sums, Option<Box<Quantiles>>)>,
    distinct: Option<Box<Distinct>>,
}

/// A sum that the query lacks is 0. A bound that it lacks is the farthest value, which loses against any other.
#[derive(Serialize, Deserialize)]
enum Sums {
    /// In units of 10⁻¹⁸, and squares of those. The lowest bits come first.
    Decimal {
        sum: (u128, i64),
        squares: Option<[u64; 5]>,
        bounds: [i128; 2],
    },
    Float {
        sum: FloatSum,
        squares: Option<FloatSum>,
        bounds: [f64; 2],
        infinite: [u64; 2],
    },
}

const NO_BOUNDS: [i128; 2] = [i128::MAX, i128::MIN];

/// The sums and bounds of `count` of a group's decimals. Its [`Sums`] have the others.
#[derive(Serialize, Deserialize)]
struct WideSums {
    count: u64,
    sum: Limbs,
    squares: Option<Limbs>,
    bounds: [BigDecimal; 2],
}

/// A decimal in limbs of nine digits. Those that are not 0 are listed with their positions, and the last is −1 for a negative number.
#[derive(Serialize, Deserialize)]
struct Limbs {
    is_of_squares: bool,
    limbs: Vec<(u8, i64)>,
}

impl Limbs {
    const RADIX: i64 = 1_000_000_000;

    /// The decimal places of the first limb, and the position of the last.
    fn shape(is_of_squares: bool) -> (u32, u8) {
        if is_of_squares { (684, 147) } else { (342, 75) }
    }

    fn of(number: &Exact, is_of_squares: bool) -> Option<Self> {
        let ((places, last), is_negative) = (Self::shape(is_of_squares), number.sign().is_lt());
        let mut units = number.units(places)?;
        if is_negative {
            units += BigInt::from(Self::RADIX).pow(last.into());
        }
        let limb =
            |digits: &[u8]| digits.iter().rfold(0, |limb, digit| 10 * limb + i64::from(*digit));
        let digits = units.to_biguint()?.to_radix_le(10);
        let limbs = (0..last).zip(digits.chunks(9).map(limb)).filter(|(_, limb)| *limb != 0);
        let limbs = limbs.chain(is_negative.then_some((last, -1))).collect();
        (digits.len() <= 9 * usize::from(last)).then_some(Self { is_of_squares, limbs })
    }

    fn read(&self, is_of_squares: bool) -> Option<Exact> {
        let (places, last) = Self::shape(is_of_squares);
        let mut limbs = vec![0; usize::from(last) + 1];
        for &(at, limb) in &self.limbs {
            let allowed = if at == last { -1..1 } else { 0..Self::RADIX };
            *limbs.get_mut(usize::from(at)).filter(|_| allowed.contains(&limb))? = limb;
        }
        let units = limbs.iter().rfold(BigInt::ZERO, |units, limb| units * Self::RADIX + *limb);
        (self.is_of_squares == is_of_squares).then(|| Exact::of_big(units, -i64::from(places)))
    }
}

fn malformed(why: impl ToString) -> AggregateError {
    AggregateError::Partial(why.to_string())
}

fn require(holds: bool, otherwise: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(malformed(otherwise)) }
}

/// The decimals of a group in the fixed widths. They must take no more bits than as many values of 128 bits could, because
/// release 5 merges in those widths.
#[inline]
fn fixed_sums(group: Group<'_>) -> Option<Sums> {
    let (sum, carries) = (group.sum(), || u64::from(group.numbers().max(1).ilog2()));
    let sum = match sum.small_units(PLACES) {
        Some(units) => (units as u128, (units >> 127) as i64),
        None => {
            let units = sum.units(PLACES).filter(|units| units.bits() <= 127 + carries())?;
            let low = u128::try_from(&units & BigInt::from(u128::MAX)).ok()?;
            (low, i64::try_from(units >> 128_u32).ok()?)
        }
    };
    let mut squares = group.layout.has_squares.then_some([0; 5]);
    if let Some(limbs) = &mut squares
        && let Some(moments) = group.moments()
    {
        // Their 254 bits and the carries end in one of the last two limbs.
        let fits = |[.., low, high]: &[u64; 5]| {
            (u128::from(*high) << 64 | u128::from(*low)) >> (62 + carries()) == 0
        };
        *limbs = moments.limbs(PLACES).filter(fits)?;
    }
    let mut bounds = NO_BOUNDS;
    for (side, sent) in bounds.iter_mut().enumerate() {
        if let Some(bound) = group.bound(side) {
            *sent = fixed(&bound)?;
        }
    }
    Some(Sums::Decimal { sum, squares, bounds })
}

fn wide_sums(group: Group<'_>) -> Option<WideSums> {
    let squares = match group.moments() {
        Some(moments) => Some(Limbs::of(&moments.squares(), true)?),
        None => None,
    };
    let bounds =
        group.bounds().map(|bound| bound.as_ref().map(BigDecimal::from).unwrap_or_default());
    Some(WideSums { count: group.numbers(), sum: Limbs::of(&group.sum(), false)?, squares, bounds })
}

impl<'p> SentGroup<Name<'p>> {
    /// Decimals that do not fit are added to `wide`.
    fn of(group: Group<'p>, wide: &mut Vec<(usize, WideSums)>) -> Result<Self> {
        let layout = group.layout;
        let sums = if !layout.has_numbers() {
            None
        } else if layout.is_float {
            let FloatMoments { sum, squares, infinite } =
                group.floats().cloned().unwrap_or_else(|| FloatMoments::new(layout.has_squares));
            let [min, max] = group.bounds().map(|bound| bound.as_ref().map(double));
            let bounds = [min.unwrap_or(f64::INFINITY), max.unwrap_or(f64::NEG_INFINITY)];
            Some(Sums::Float { sum, squares, bounds, infinite })
        } else if let Some(sums) = fixed_sums(group) {
            Some(sums)
        } else {
            let sums = wide_sums(group).ok_or_else(|| malformed("a sum has too many digits"))?;
            wide.push((group.number as usize, sums));
            let squares = layout.has_squares.then_some([0; 5]);
            Some(Sums::Decimal { sum: (0, 0), squares, bounds: NO_BOUNDS })
        };
        let quantiles =
            layout.quantiles.map(|_| Box::new(group.quantiles().cloned().unwrap_or_default()));
        Ok(Self {
            name: group.name().map(Name),
            rows: group.rows(),
            skipped: group.skipped(),
            numbers: sums.map(|sums| (group.numbers(), sums, quantiles)),
            distinct: layout
                .distinct
                .map(|_| Box::new(group.distinct().cloned().unwrap_or_default())),
        })
    }
}

impl SentGroup<Key> {
    /// Whether it has the states of this layout, and they can be merged with others.
    fn fits(&self, layout: &Layout) -> bool {
        let has_numbers = |(count, sums, quantiles): &(u64, Sums, Option<Box<Quantiles>>)| {
            let has_sums = match sums {
                Sums::Decimal { squares, .. } => {
                    !layout.is_float
                        && squares.is_some() == layout.has_squares
                        && squares.is_none_or(|limbs| limbs[4] < COUNT_MAX)
                }
                Sums::Float { sum, squares, infinite, .. } => {
                    layout.is_float
                        && !sum.is_of_squares()
                        && squares.as_ref().map(FloatSum::is_of_squares)
                            == layout.has_squares.then_some(true)
                        && infinite.iter().all(|own| own <= count)
                }
            };
            has_sums
                && self.rows.checked_sub(self.skipped) == Some(*count)
                && quantiles.as_ref().map(|sketch| sketch.is_valid())
                    == layout.quantiles.map(|_| true)
        };
        self.rows <= COUNT_MAX
            && self.numbers.as_ref().map(has_numbers) == layout.has_numbers().then_some(true)
            && self.distinct.is_some() == layout.distinct.is_some()
    }
}

fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> Result<T> {
    let (value, read) = decode_prefix(bytes, MEMORY_MAX).map_err(malformed)?;
    *bytes = &bytes[read..];
    Ok(value)
}

impl Partial {
    /// Whether no group needs the appendix, so that it takes no more bytes when it is encoded than in memory.
    pub(crate) fn has_fixed_widths(&self, query: &Query) -> bool {
        query.layout.is_float || self.iter(query).all(|group| fixed_sums(group).is_some())
    }

    /// The bytes that a node sends.
    pub fn encode(&self, query: &Query) -> Result<Vec<u8>> {
        // Most fields have one byte, for which a vector would call `memcpy`.
        let mut writer = BufWriter::with_capacity(WRITER_BYTES, vec![RULES]);
        let (mut wide, config) = (Vec::new(), bincode::config::standard());
        // A list is its length and its items.
        bincode::serde::encode_into_std_write(self.groups(), &mut writer, config)
            .map_err(malformed)?;
        for group in self.iter(query) {
            let sent = SentGroup::of(group, &mut wide)?;
            bincode::serde::encode_into_std_write(&sent, &mut writer, config).map_err(malformed)?;
        }
        bincode::serde::encode_into_std_write(wide, &mut writer, config).map_err(malformed)?;
        let mut bytes = writer.into_inner().map_err(malformed)?;
        if query.layout.digest.is_some() {
            self.iter(query).for_each(|group| bytes.extend(group.digest().to_be_bytes()));
        }
        Ok(bytes)
    }

    /// Decodes a partial, and checks that it belongs to `query`.
    pub fn decode(bytes: &[u8], query: &Query) -> Result<Self> {
        let (&format, mut rest) = bytes.split_first().ok_or_else(|| malformed("it is empty"))?;
        if format != RULES {
            return Err(malformed(format!("unknown format {format}")));
        }
        let (groups, wide): (Vec<SentGroup<Key>>, Vec<(usize, WideSums)>) =
            (take(&mut rest)?, take(&mut rest)?);
        let (mut partial, mut wide, mut key) =
            (Self::new(), wide.into_iter().peekable(), Vec::new());
        partial.reserve(groups.len(), query);
        for (at, sent) in groups.into_iter().enumerate() {
            require(
                sent.fits(&query.layout),
                "it belongs to another query, or contradicts itself",
            )?;
            let group = partial.find(sent.name.as_deref(), query, &mut key)?;
            require(group as usize == at, "it has a group twice")?;
            partial.add_counts(group, [sent.rows, sent.skipped], query);
            if let Some((mut count, sums, quantiles)) = sent.numbers {
                if let Some((_, wide)) =
                    wide.next_if(|(own, _)| *own == at && !query.layout.is_float)
                {
                    require((1..=count).contains(&wide.count), "it has too many decimals")?;
                    count -= wide.count;
                    partial.add_wide(group, &wide, query)?;
                }
                if count > 0 {
                    partial.add_sums(group, count, sums, query)?;
                }
                let state = quantiles.map_or(Accumulator::Empty, Accumulator::Quantiles);
                partial.add_state(group, query.layout.quantiles, state, query)?;
            }
            let state = sent.distinct.map_or(Accumulator::Empty, Accumulator::Distinct);
            partial.add_state(group, query.layout.distinct, state, query)?;
            if query.layout.digest.is_some() {
                let digest;
                (digest, rest) = rest
                    .split_first_chunk()
                    .ok_or_else(|| malformed("it ends within its digests"))?;
                let state = Accumulator::Digest(u128::from_be_bytes(*digest));
                partial.add_state(group, query.layout.digest, state, query)?;
            }
        }
        require(wide.next().is_none(), "it has decimals of an unknown group")?;
        require(rest.is_empty(), "bytes follow its end").map(|()| partial)
    }

    fn add_sums(&mut self, group: u32, count: u64, sums: Sums, query: &Query) -> Result<()> {
        let at = query.layout.sums;
        let bounds = match sums {
            Sums::Decimal { sum: (low, high), squares, bounds } => {
                let sum = if (low as i128) >> 127 == i128::from(high) {
                    Exact::new(low as i128, PLACES)
                } else {
                    Exact::of_big((BigInt::from(high) << 128_u32) + low, -i64::from(PLACES))
                };
                if let Some(limbs) = squares {
                    let sums = Moments::of_limbs(count, sum, limbs, PLACES);
                    self.add_state(group, at, Accumulator::Moments(sums.into()), query)?;
                } else {
                    self.add_number(group, at, sum, query)?;
                }
                bounds.map(|units| Exact::new(units, PLACES))
            }
            Sums::Float { sum, squares, bounds, infinite } => {
                let sums = FloatMoments { sum, squares, infinite };
                self.add_state(group, at, Accumulator::Floats(sums.into()), query)?;
                bounds.map(|bound| Exact::from(ordinal(bound)))
            }
        };
        self.add_bounds(group, bounds, query)
    }

    fn add_wide(&mut self, group: u32, wide: &WideSums, query: &Query) -> Result<()> {
        let read =
            |number: Option<Exact>| number.ok_or_else(|| malformed("it has a malformed decimal"));
        require(
            wide.squares.is_some() == query.layout.has_squares,
            "it has decimals of another query",
        )?;
        let sum = read(wide.sum.read(false))?;
        let state = match &wide.squares {
            Some(squares) => {
                Accumulator::Moments(Box::new((wide.count, sum, read(squares.read(true))?).into()))
            }
            None => Accumulator::Sum(sum),
        };
        let [min, max] = wide.bounds.each_ref().map(|bound| read(bound.to_exact()));
        self.add_state(group, query.layout.sums, state, query)?;
        self.add_bounds(group, [min?, max?], query)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn limbs_keep_every_sum_and_its_square(digits in "-?[0-9]{1,40}", exponent in -342..268) {
            let number = Exact::parse(format!("{digits}e{exponent}").as_bytes()).expect("in range");
            for (number, is_of_squares) in [(number.times(&number), true), (number, false)] {
                let limbs = Limbs::of(&number, is_of_squares).expect("in range");
                prop_assert_eq!(limbs.read(!is_of_squares), None);
                prop_assert_eq!(limbs.read(is_of_squares), Some(number));
            }
        }
    }

    #[test]
    fn malformed_limbs_are_rejected() {
        for limb in [(76, 1), (200, 1), (0, Limbs::RADIX), (0, -1), (75, 1), (75, -2)] {
            assert_eq!(
                Limbs { is_of_squares: false, limbs: vec![limb] }.read(false),
                None,
                "{limb:?}"
            );
        }
    }
}
