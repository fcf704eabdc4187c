//! Columns of ISO times, as integers with the layout of each text.

use super::cell::{Cell, Cells};
use super::integers::{IntegerColumn, Meaning};
use super::layout::{Input, put_count};
use super::packed::Packed;
use super::spellings::{self, FIRST_NULL, PLAIN};
use crate::value::{DAY, HOUR, MINUTE, SECOND, Time};
use std::ops::Range;

/// Where the seconds of `2026-01-05T12:30:00` end.
const SECONDS_END: usize = 19;

/// All of a cell but its digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Layout {
    wrapping: u8,
    separator: u8,
    /// The length of the text before the zone.
    clock_end: u8,
    /// Filled up with zeros.
    zone: [u8; 8],
}

/// A column whose cells are null or times. At least one is not null.
#[derive(Debug, Clone)]
pub struct TimeColumn {
    /// Its spellings are positions in `layouts`.
    pub(crate) instants: IntegerColumn,
    /// Each with the offset of its zone in microseconds.
    layouts: Box<[(Layout, i64)]>,
    /// The digits below microseconds, which only the text has.
    pub(crate) nanos: Packed,
}

#[derive(Default)]
struct Builder {
    micros: Vec<i64>,
    nanos: Vec<u16>,
    spellings: Vec<u8>,
    layouts: Vec<(Layout, i64)>,
}

impl Builder {
    #[inline]
    fn spelling(&mut self, layout: Layout, offset: impl FnOnce() -> Option<i64>) -> Option<u8> {
        let at =
            self.layouts.iter().position(|known| known.0 == layout).unwrap_or(self.layouts.len());
        if at == self.layouts.len() {
            self.layouts.push((layout, offset()?));
        }
        Some(at as u8).filter(|at| *at < FIRST_NULL)
    }

    #[inline]
    fn push(&mut self, micros: i64, nanos: u16, spelling: u8) {
        self.micros.push(micros);
        self.nanos.push(nanos);
        self.spellings.push(spelling);
    }

    #[inline]
    fn parse(&mut self, cell: Cell<'_>) -> Option<()> {
        let (text, wrapping) = spellings::unwrapped(cell);
        let Some(time) = Time::parse(text).filter(|time| !time.is_date()) else {
            self.push(0, 0, spellings::of_null(cell)?);
            return Some(());
        };
        let clock_end =
            16 + text[16..].iter().take_while(|byte| matches!(byte, b'0'..=b':' | b'.')).count();
        let (local, mut zone) = (&text[..clock_end], [0; 8]);
        zone.get_mut(..text.len() - clock_end)?.copy_from_slice(&text[clock_end..]);
        let layout = Layout { wrapping, separator: text[10], clock_end: clock_end as u8, zone };
        let spelling =
            self.spelling(layout, || Some(Time::parse(local)?.micros() - time.micros()))?;
        self.push(time.micros(), Time::dropped_nanos(local), spelling);
        Some(())
    }

    fn finish(mut self) -> Option<TimeColumn> {
        let longest = self.layouts.iter().map(|(layout, _)| usize::from(layout.clock_end)).max()?;
        let mut step = 1;
        // Coarser units take fewer bytes.
        for _ in [SECONDS_END + 4, SECONDS_END].into_iter().filter(|end| longest <= *end) {
            self.micros.iter_mut().for_each(|units| *units /= 1000);
            step *= 1000;
        }
        let nanos = || self.nanos.iter().map(|nanos| u64::from(*nanos));
        Some(TimeColumn {
            instants: IntegerColumn::pack(
                Meaning::Time { step, is_date: false },
                &self.micros,
                &self.spellings,
            )?,
            nanos: Packed::of(nanos(), nanos().max()?),
            layouts: self.layouts.into(),
        })
    }
}

impl TimeColumn {
    pub(super) fn of(cells: &Cells) -> Option<Self> {
        let mut builder = Builder::default();
        cells.iter().try_for_each(|cell| builder.parse(cell))?;
        builder.finish()
    }

    /// Some rows of each column. `None` if they have too many layouts, or all are null.
    pub(super) fn splice(runs: &[(&Self, Range<usize>)]) -> Option<Self> {
        let mut builder = Builder::default();
        for (column, rows) in runs {
            for row in rows.clone() {
                let own = column.instants.spellings.get(row);
                let spelling = match column.layouts.get(usize::from(own)) {
                    Some((layout, offset)) => builder.spelling(*layout, || Some(*offset))?,
                    None => own,
                };
                builder.push(column.micros(row), column.nanos.get(row) as u16, spelling);
            }
        }
        builder.finish()
    }

    pub(super) fn has_variant(&self, like: Cell<'_>) -> bool {
        let is_like = |(layout, _): &(Layout, i64)| match like {
            Cell::Missing => false,
            Cell::Json(_) => layout.wrapping != PLAIN,
            Cell::Plain(_) => layout.wrapping == PLAIN,
        };
        self.layouts.iter().any(is_like) || self.instants.spellings.have_null_like(like)
    }

    /// Whether a time may name its offset, also that of UTC.
    pub(crate) fn has_offsets(&self) -> bool {
        self.layouts.iter().any(|(layout, _)| layout.zone[0] != 0)
    }

    pub(crate) fn has_nanos(&self) -> bool {
        self.nanos.heap_bytes() > 0
    }

    #[inline]
    fn micros(&self, row: usize) -> i64 {
        self.instants.integer(row) * self.instants.meaning().time().map_or(1, |(step, _)| step)
    }

    pub(super) fn cell<'a>(&self, row: usize, buffer: &'a mut Vec<u8>) -> Cell<'a> {
        let spelling = self.instants.spellings.get(row);
        let Some((layout, offset)) = self.layouts.get(usize::from(spelling)) else {
            return spellings::wrapped(spelling, buffer, |_| ());
        };
        let local = Time::of_micros(self.micros(row) + offset).expect("it was parsed");
        let (micros, mut clock) = (local.micros().rem_euclid(DAY), *b"00:00:00.000000000");
        let nanos = micros % SECOND * 1000 + self.nanos.get(row);
        for (places, mut number) in [
            (0..2, micros / HOUR),
            (3..5, micros % HOUR / MINUTE),
            (6..8, micros % MINUTE / SECOND),
            (9..18, nanos),
        ] {
            for digit in clock[places].iter_mut().rev() {
                (*digit, number) = (b'0' + (number % 10) as u8, number / 10);
            }
        }
        spellings::wrapped(layout.wrapping, buffer, |text| {
            text.extend(local.date_text());
            text.push(layout.separator);
            text.extend(&clock[..usize::from(layout.clock_end) - 11]);
            text.extend(layout.zone.iter().take_while(|byte| **byte != 0));
        })
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        self.instants.encode(out);
        out.push(self.layouts.len() as u8);
        for (Layout { wrapping, separator, clock_end, zone }, offset) in &self.layouts {
            out.extend([wrapping, separator, clock_end]);
            out.extend(zone);
            out.extend(((offset / SECOND) as i32).to_le_bytes());
        }
        put_count(
            out,
            self.nanos.map(None, |nanos| nanos as u16).into_iter().fold(0, u16::max).into(),
        );
        self.nanos.encode(out);
    }

    pub(super) fn decode(input: &mut Input<'_>, rows: usize) -> Option<Self> {
        let instants = IntegerColumn::decode(input, rows)?;
        let Meaning::Time { step, .. } = instants.meaning() else { return None };
        let count = input.byte().filter(|count| *count <= FIRST_NULL)?;
        let layout = |_| {
            let [wrapping @ ..FIRST_NULL, separator, clock_end @ 16..=29] = input.array()? else {
                return None;
            };
            let layout = Layout { wrapping, separator, clock_end, zone: input.array()? };
            Some((layout, i64::from(i32::from_le_bytes(input.array()?)) * SECOND))
        };
        let layouts = (0..count).map(layout).collect::<Option<_>>()?;
        let nanos_max = input.count().filter(|max| *max < 1000)?;
        let column =
            Self { instants, layouts, nanos: Packed::decode(input, rows, nanos_max as u64)? };
        let Self { instants, layouts, .. } = &column;
        let fits = |units: i64, (_, offset): &(Layout, i64)| {
            Time::of_micros(units * step + offset).is_some()
        };
        let row_fits = |row| {
            let layout = layouts.get(usize::from(instants.spellings.get(row)));
            layout.is_none_or(|layout| fits(instants.integer(row), layout))
        };
        // Only at the ends of the calendar does it matter which row has which zone.
        let (min, max) = instants.bounds();
        let all_fit = layouts.iter().all(|layout| fits(min, layout) && fits(max, layout))
            || (0..rows).all(row_fits);
        (all_fit && instants.spellings.all(|own| own < count)).then_some(column)
    }

    pub(super) fn heap_bytes(&self) -> usize {
        size_of::<Self>()
            + self.instants.heap_bytes()
            + size_of_val(&*self.layouts)
            + self.nanos.heap_bytes()
    }
}
