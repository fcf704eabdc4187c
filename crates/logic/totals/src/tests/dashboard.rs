//! Panels that are refreshed while their rows are added, changed and deleted.

use super::leader::Leader;
use super::rows::{CUSTOMERS, START_MS, event, time_text};
use crate::IDLE_MAX;
use fastrand::Rng;
use isotherm_types::{KeyRange, Timestamp};
use std::time::Duration;

/// `{from}` and `{epoch}` slide, and `{customer}` and `{end}` change at random.
const PANELS: &[&str] = &[
    "SELECT feature, count(*), sum(units), avg(units), stddev(units) FROM t GROUP BY 1",
    "SELECT count(rare), sum(rare) FROM t WHERE _key < 't/{end}'",
    "SELECT DISTINCT feature FROM t",
    "SELECT customer, max(units), min(sent), count(DISTINCT feature) FROM t GROUP BY 1",
    "SELECT median(units), approx_count_distinct(epoch) FROM t WHERE customer = 'bob'",
    "SELECT units, sent FROM t WHERE customer = 'cy' ORDER BY sent DESC LIMIT 3",
    "SELECT feature FROM t WHERE feature IS NOT NULL OR units > 5 ORDER BY epoch DESC LIMIT 30",
    "SELECT * FROM t ORDER BY units LIMIT 2",
    "SELECT DISTINCT ON (customer) customer, units FROM t ORDER BY customer, epoch DESC",
    "SELECT date_trunc('minute', sent::timestamp), sum(units) FROM t WHERE sent >= '{from}' GROUP BY 1",
    "SELECT count(*), sum(units) FROM t WHERE sent > now() - INTERVAL '30 seconds' AND sent <= now()",
    "SELECT count(*) FROM t WHERE epoch >= {epoch}",
    "SELECT sum(CASE WHEN epoch < {epoch} THEN units END) FROM t",
    "SELECT floor((epoch - {epoch}) / 20), count(*) FROM t WHERE epoch >= {epoch} GROUP BY 1",
    "SELECT count(*) FROM t WHERE epoch + length(feature::text) > {epoch}.5",
    "SELECT feature, sum(units) FROM t WHERE customer = '{customer}' GROUP BY 1",
    "SELECT sum(units) FROM t WHERE customer = '{customer}' AND sent >= '{from}' AND units > 0",
    "SELECT count(*) FROM t WHERE customer = '{customer}' OR units > 5",
    "SELECT sum(units * price) FROM t JOIN prices USING (customer)",
    "SELECT p.customer, count(t.units) FROM (VALUES ('ada'), ('zed')) p(customer) LEFT JOIN t ON t.customer = p.customer GROUP BY 1",
];

struct Life {
    rng: Rng,
    leader: Leader,
    now_ms: u64,
    keys: u32,
    /// The percentage of writes that replace or delete a row.
    changes: u8,
    odd_one_in: u32,
}

impl Life {
    fn at(&self) -> Timestamp {
        Timestamp::from_physical_ms(self.now_ms)
    }

    fn write(&mut self) {
        let (at, rng) = (self.at(), &mut self.rng);
        let is_change = self.keys > 0 && rng.u8(..100) < self.changes;
        let number = if is_change { rng.u32(..self.keys) } else { self.keys };
        self.keys += u32::from(!is_change);
        let value =
            (!is_change || rng.bool()).then(|| event(rng, self.now_ms / 1000, self.odd_one_in));
        self.leader.history.write(format!("t/{}{number}", number % 10), at, value);
    }

    fn set_price(&mut self, customer: &str) {
        let row = format!(r#"{{"customer":"{customer}","price":{}}}"#, self.rng.u8(1..9));
        self.leader.history.write(format!("prices/{customer}"), self.at(), Some(row));
    }

    fn ask(&mut self, panel: &str, is_postgres: bool) {
        let rng = &mut self.rng;
        // Some queries are late, and some windows jump back.
        let at_ms = self.now_ms - if rng.u8(..8) == 0 { rng.u64(..3000) } else { 0 };
        let bound = at_ms / 1000 - 40 - if rng.u8(..4) == 0 { rng.u64(..12) } else { 0 };
        let sql = panel
            .replace("{from}", &time_text(bound))
            .replace("{epoch}", &bound.to_string())
            .replace("{customer}", CUSTOMERS[rng.usize(..CUSTOMERS.len())])
            .replace("{end}", ["7", "9"][rng.usize(..2)]);
        self.leader.ask(&sql, Timestamp::from_physical_ms(at_ms), is_postgres);
    }

    fn refresh(&mut self, panels: &[&str], is_postgres: bool) {
        let pause = Duration::from_millis(self.rng.u64(1..2500));
        self.leader.now += pause;
        for _ in 0..2 {
            self.now_ms += pause.as_millis() as u64 / 2 + 1;
            (0..self.rng.u8(..3)).for_each(|_| self.write());
        }
        if self.rng.u8(..12) == 0 {
            self.set_price("ada");
        }
        panels.iter().for_each(|panel| self.ask(panel, is_postgres));
        if self.rng.u8(..4) > 0 {
            self.leader.build(self.at());
        }
        if self.rng.u8(..6) == 0 {
            self.leader.hand_over();
        }
        self.leader.totals.trim(&KeyRange::all(), IDLE_MAX, self.leader.now);
    }
}

#[test]
fn kept_answers_equal_scans() {
    isotherm_types::enable_fault_switches();
    let mut answers = [0; PANELS.len()];
    for seed in 0..12 * PANELS.len() {
        let mut rng = Rng::with_seed(seed as u64);
        let (panel, is_postgres) = (seed % PANELS.len(), rng.u8(..3) == 0);
        let pool_bytes = if rng.u8(..8) == 0 { 40_000 } else { 16 << 20 };
        let leader = Leader::new(pool_bytes, rng.usize(1..5));
        let (changes, odd_one_in) = ([0, 30, 70][rng.usize(..3)], [0, 0, 25][rng.usize(..3)]);
        let mut life = Life { rng, leader, now_ms: START_MS, keys: 0, changes: 0, odd_one_in };
        (0..36).for_each(|_| life.write());
        CUSTOMERS[..3].iter().for_each(|customer| life.set_price(customer));
        (life.changes, life.now_ms) = (changes, START_MS + 3000);
        // The second viewer takes its changes from the journal.
        (0..40).for_each(|_| life.refresh(&[PANELS[panel]; 2], is_postgres));
        let Leader { totals, memory, reads, now, .. } = &life.leader;
        answers[panel] += reads.iter().flatten().count();
        assert!(memory.used() <= pool_bytes, "seed {seed}");
        totals.trim(&KeyRange::all(), Duration::ZERO, *now);
        assert_eq!(memory.used(), 0, "seed {seed}");
    }
    for (panel, answers) in PANELS.iter().zip(answers) {
        assert!(answers >= 30, "only {answers} kept answers for {panel}");
    }
}
