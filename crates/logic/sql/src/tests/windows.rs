//! Frames against their definition, and the limits of windows.

use super::table::{Table, WHOLE};
use crate::{Allowance, Context, Statement};
use proptest::prelude::*;
use std::cell::Cell;
use std::collections::BTreeSet;

/// A partition, a sort key and a value.
type Row = (bool, Option<i64>, Option<i64>);

#[derive(Debug)]
struct Frame {
    units: &'static str,
    /// `None` is unbounded.
    edges: [Option<i64>; 2],
    descending: bool,
    nulls_first: bool,
}

fn shown(value: Option<i64>) -> String {
    value.map_or("NULL".to_owned(), |value| value.to_string())
}

impl Frame {
    fn sql(&self) -> String {
        let edge = |side: usize| match self.edges[side] {
            None => format!("UNBOUNDED {}", ["PRECEDING", "FOLLOWING"][side]),
            Some(0) => "CURRENT ROW".to_owned(),
            Some(by @ ..0) => format!("{} PRECEDING", -by),
            Some(by) => format!("{by} FOLLOWING"),
        };
        let direction = if self.descending { "DESC" } else { "ASC" };
        let nulls = if self.nulls_first { "FIRST" } else { "LAST" };
        format!(
            "ORDER BY k {direction} NULLS {nulls} {} BETWEEN {} AND {}",
            self.units,
            edge(0),
            edge(1)
        )
    }

    /// The values of the rows whose distance from one row lies between the edges.
    fn values(&self, rows: &[Row], current: usize) -> Vec<Option<i64>> {
        let far = if self.nulls_first { -1000 } else { 1000 };
        let key =
            |at: usize| rows[at].1.map_or(far, |key| if self.descending { -key } else { key });
        let mut sorted =
            Vec::from_iter((0..rows.len()).filter(|at| rows[*at].0 == rows[current].0));
        sorted.sort_by_key(|at| key(*at));
        let keys = BTreeSet::from_iter(sorted.iter().map(|at| key(*at)));
        let place = |at: usize| match self.units {
            "ROWS" => {
                sorted.iter().position(|own| *own == at).expect("a row of the partition") as i64
            }
            "GROUPS" => keys.range(..key(at)).count() as i64,
            _ => key(at),
        };
        // In `RANGE`, every distance from a null leads to its peers.
        let stays = self.units == "RANGE" && rows[current].1.is_none();
        let [start, end] = self.edges.map(|edge| edge.map(|by| if stays { 0 } else { by }));
        let reach = start.unwrap_or(i64::MIN)..=end.unwrap_or(i64::MAX);
        sorted
            .iter()
            .filter(|at| reach.contains(&(place(**at) - place(current))))
            .map(|at| rows[*at].2)
            .collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn frames_have_the_rows_within_their_distances(
        rows in prop::collection::vec((any::<bool>(), prop::option::weighted(0.8, -5..6_i64), prop::option::weighted(0.8, -9..9_i64)), 1..30),
        units in prop::sample::select(&["ROWS", "GROUPS", "RANGE"][..]),
        mut edges in prop::array::uniform2(prop::option::weighted(0.8, -4..5_i64)),
        (descending, nulls_first) in any::<(bool, bool)>(),
    ) {
        if matches!(edges, [Some(start), Some(end)] if start.signum() > end.signum()) {
            edges.reverse();
        }
        let frame = Frame { units, edges, descending, nulls_first };
        let written = Vec::from_iter(rows.iter().map(|(p, k, x)| format!("({p}, {}, {})", shown(*k), shown(*x))));
        let sql = format!(
            "SELECT count(*) OVER w, sum(x) OVER w, min(x) OVER w, count(DISTINCT x) OVER w, nth_value(x, 2) OVER w, last_value(x) OVER w \
             FROM (VALUES {}) v(p, k, x) WINDOW w AS (PARTITION BY p {})",
            written.join(", "),
            frame.sql()
        );
        let expected = Vec::from_iter((0..rows.len()).map(|at| {
            let all = frame.values(&rows, at);
            let present = || all.iter().flatten().copied();
            let [count, distinct] = [all.len(), BTreeSet::from_iter(present()).len()].map(|count| Some(count as i64));
            let [second, last] = [all.get(1), all.last()].map(|value| value.copied().flatten());
            [count, present().reduce(|a, b| a + b), present().min(), distinct, second, last].map(shown).join(",")
        }));
        prop_assert_eq!(Table::default().run(&sql, Context::default(), WHOLE).expect("a result"), expected.join("|"), "{}", sql);
    }
}

/// How often a call over 4,000 rows asks whether it may go on, and the most memory that it reports.
fn cost(call: &str) -> (usize, usize) {
    let sql = format!("SELECT {call} FROM generate_series(1, 4000) s(x) LIMIT 1");
    let (statement, cost) =
        (Statement::parse(&sql, Context::default()).expect("a statement"), Cell::new((0, 0)));
    let admits = |bytes: usize| {
        cost.update(|(checks, most)| (checks + 1, bytes.max(most)));
        true
    };
    let allowance = Allowance { admits: &admits, ..Allowance::default() };
    Table::default().plan(&statement).expect("a plan").begin(allowance).expect("a result");
    cost.get()
}

#[test]
fn long_frames_take_linear_work_and_report_their_memory() {
    let short = cost("max(x) OVER (ROWS BETWEEN CURRENT ROW AND 1 FOLLOWING)");
    let long = cost("max(x) OVER (ROWS BETWEEN CURRENT ROW AND 3000 FOLLOWING)");
    assert!(long.0 < short.0 + 20, "{long:?} against {short:?}");
    // The states of `max` are too small to raise the peak of this statement.
    let [few, many] = [1, 3900].map(|rows| {
        cost(&format!("stddev(x) OVER (ROWS BETWEEN CURRENT ROW AND {rows} FOLLOWING)"))
    });
    assert!(many.1 > few.1, "{many:?} against {few:?}");
    let repeated = cost("count(DISTINCT x) OVER (ROWS 20 PRECEDING)");
    assert!(repeated.0 > short.0 + 40, "{repeated:?} against {short:?}");
}
