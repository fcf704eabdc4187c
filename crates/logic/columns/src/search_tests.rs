//! Scans that pass over other tables and over chunks: every result must be that of a plain scan.

use crate::testing::{History, named};
use crate::{CacheBudget, ColumnCache, Consumer, ReadOutcome, RowVersion, Search};
use fastrand::Rng;
use isotherm_plan::batch::{Batch, Field};
use isotherm_plan::expr::{Checks, Comparison, Expr, Op, Program};
use isotherm_plan::value::Value;
use isotherm_plan::{Fold, Plan, Selection, Sink};
use isotherm_types::{KeyRange, Timestamp};
use std::ops::ControlFlow;
use std::sync::Arc;

const EVENTS: &str = "\0/event/\0";
const INVOICES: &str = "\0/invoice/\0";
const CUSTOMERS: u64 = 4;
const EVENTS_EACH: u64 = 1000;
const CHUNK_ROWS: u64 = 50;

/// Breaks whenever it has spent its `allowance`, as a slice does.
struct Paging<'p> {
    plan: &'p Plan,
    fold: Fold,
    allowance: u64,
}

impl Consumer for Paging<'_> {
    fn row(&mut self, key: &[u8], row: RowVersion<'_>) {
        let mut builder = self.plan.builder();
        builder.push_version(key, row.value, row.kind, Some(row.written_at)).expect("a small row");
        self.batch(&builder.take());
    }

    fn batch(&mut self, batch: &Batch) {
        self.fold.add(self.plan, batch).expect("a small batch");
    }

    fn spend(&mut self, cost: u64) -> ControlFlow<()> {
        self.allowance = self.allowance.saturating_sub(cost);
        if self.allowance == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

enum Wanted {
    All,
    Id(String),
    Request(String),
    WrittenAfter(u64),
}

/// The keys and the timestamps of the wanted rows of a table.
fn plan_of(shape: &str, wanted: &Wanted) -> Plan {
    let mut program = Program(vec![
        Expr::Key { column: 0, skipped: 0 },
        Expr::Constant(Value::text(shape)),
        Expr::Call(Op::KeyMatches, vec![0, 1]),
        Expr::Call(Op::KeyPart { segment: 2, skipped: 0 }, vec![0]),
        Expr::Spelling(1),
        Expr::Column(2),
    ]);
    let (comparison, left, constant) = match wanted {
        Wanted::All => (Comparison::NotEqual, 0, Value::text("")),
        Wanted::Id(id) => (Comparison::Equal, 3, Value::text(id)),
        Wanted::Request(request) => (Comparison::Equal, 4, Value::text(request)),
        Wanted::WrittenAfter(at) => (Comparison::Greater, 5, (*at).into()),
    };
    let sides = vec![left, program.push(Expr::Constant(constant))];
    let parts = vec![2, program.push(Expr::Call(Op::Compare(comparison), sides))];
    let condition = Some(program.push(Expr::Call(Op::And, parts)));
    let fields = vec![Field::Key, named("request"), Field::WrittenAt, Field::Broken];
    let sink = Sink::Page { key: 0, outputs: vec![0, 5], limit: u64::MAX };
    Plan { fields, program, condition, sink, checks: Checks::default(), joins: Vec::new() }
}

fn id(number: u64) -> String {
    format!("{:08x}", number.wrapping_mul(0x9e37_79b9) as u32)
}

struct Table {
    history: History,
    cache: Arc<ColumnCache>,
    budget: Arc<CacheBudget>,
    now: u64,
}

impl Table {
    /// Each customer has many events, and one invoice.
    fn new(memory: usize) -> Self {
        let (history, cache) = Default::default();
        let budget = CacheBudget::new(memory, CHUNK_ROWS as usize, None);
        let mut table = Self { history, cache, budget, now: 0 };
        for number in 0..CUSTOMERS * EVENTS_EACH {
            table.write_event(number, Some(format!(r#"{{"request":"r{}"}}"#, id(number))));
        }
        (0..CUSTOMERS).for_each(|own| table.write(format!("{own}/invoice/1"), Some("{}".into())));
        table
    }

    fn write(&mut self, key: String, value: Option<String>) {
        self.now += 1;
        self.history.put(key, value).ts = Timestamp(self.now);
    }

    fn write_event(&mut self, number: u64, value: Option<String>) {
        self.write(format!("{}/event/{}", number % CUSTOMERS, id(number)), value);
    }

    fn store(&mut self) {
        self.history.store(&KeyRange::all(), &[named("request")], &self.budget);
    }

    /// The number of accepted rows, and what the search has done.
    fn search(&self, plan: &Plan, at: u64, allowance: u64) -> (usize, ReadOutcome) {
        let [mut quick, mut scan] =
            [(); 2].map(|()| Paging { plan, fold: Fold::default(), allowance: u64::MAX });
        let (ticket, at) = (self.cache.ticket(&KeyRange::all(), &self.budget), Timestamp(at));
        let mut search = Search {
            ticket: Some(&ticket),
            stored: &self.history,
            at,
            selection: &Selection::of(plan).expect("a declared table"),
            verifies: false,
            consumer: &mut quick,
            outcome: ReadOutcome::default(),
        };
        let mut left = Some(KeyRange::all());
        while let Some(span) = left {
            search.consumer.allowance = allowance;
            let Ok(rest) = search.run(span);
            left = rest;
        }
        let outcome = search.outcome;
        let Ok(_) = ReadOutcome::default().scan(&self.history, &KeyRange::all(), at, &mut scan);
        let [quick, scan] = [quick, scan].map(|own| own.fold.finish().into_page());
        assert_eq!(quick.rows, scan.rows);
        (quick.rows.len(), outcome)
    }

    /// The numbers of accepted rows, of stored rows that were read, and of rows that were read for filters.
    fn counts(&self, shape: &str, wanted: &Wanted) -> (usize, u64, u64) {
        let (found, outcome) = self.search(&plan_of(shape, wanted), self.now, u64::MAX);
        (found, outcome.scanned_rows, outcome.filtered_rows)
    }
}

#[test]
fn small_table_reads_few_rows_of_its_neighbour() {
    let table = Table::new(1 << 20);
    let (found, scanned, _) = table.counts(INVOICES, &Wanted::All);
    assert!(found == 4 && scanned < 50 * CUSTOMERS, "{found} of {scanned}");
    let ticket = table.cache.ticket(&KeyRange::all(), &table.budget);
    let is_sparse = |shape| {
        let selection = Selection::of(&plan_of(shape, &Wanted::All)).expect("a declared table");
        ticket.is_sparse(&table.history, &KeyRange::all(), &selection)
    };
    assert_eq!([EVENTS, INVOICES, EVENTS].map(is_sparse), [Ok(false), Ok(true), Ok(false)]);
}

#[test]
fn repeated_search_reads_one_chunk_and_the_patches() {
    let (mut table, all) = (Table::new(1 << 20), CUSTOMERS * EVENTS_EACH + CUSTOMERS);
    table.store();
    for wanted in [Wanted::Id, |own| Wanted::Request(format!("r{own}"))] {
        assert_eq!(table.counts(EVENTS, &wanted(id(7))).2, all);
        let (found, scanned, filtered) = table.counts(EVENTS, &wanted(id(8)));
        assert!(found == 1 && scanned <= 2 * CHUNK_ROWS && filtered == 0, "{scanned}");
    }
    let before = table.now;
    table.write_event(9, Some(r#"{"request":"late"}"#.into()));
    assert_eq!(table.counts(EVENTS, &Wanted::Request("late".into())).0, 1);
    assert_eq!(table.counts(EVENTS, &Wanted::WrittenAfter(before)), (1, 1, 0));
}

#[test]
fn search_wants_chunks_unless_it_has_few_rows_or_finds_many() {
    let all = KeyRange::all();
    let selection = Selection::of(&plan_of(EVENTS, &Wanted::Id(id(7)))).expect("a declared table");
    for (scanned_rows, found, rest, wants) in
        [(1, 0, None, 0), (1, 0, Some(&all), 1), (12_000, 1, None, 1), (12_000, 6000, None, 0)]
    {
        let Table { cache, budget, .. } = Table::new(1 << 20);
        let outcome = ReadOutcome { scanned_rows, ..ReadOutcome::default() };
        cache.ticket(&all, &budget).want_filters((&all, rest), &selection, (&outcome, found));
        assert_eq!(cache.wants(&all, &budget).len(), wants, "{found} of {scanned_rows} rows");
    }
}

#[test]
fn search_reads_the_chunk_of_a_row_without_valid_json() {
    let mut table = Table::new(1 << 20);
    table.write_event(9, Some(r#"{"request":"#.into()));
    table.store();
    assert!(table.counts(EVENTS, &Wanted::Request("absent".into())).1 >= CHUNK_ROWS);
}

#[test]
fn searches_equal_scans_at_any_time_and_with_any_memory() {
    for (seed, memory) in [(1, 0), (2, 1 << 20)] {
        let (mut random, mut table) = (Rng::with_seed(seed), Table::new(memory));
        let first = table.now;
        for round in 0..30 {
            let [written, copied, sought] = [(); 3].map(|()| random.u64(..6));
            let value = random.bool().then(|| format!(r#"{{"request":"r{}"}}"#, id(copied)));
            table.write_event(written, value);
            if round % 12 == 3 {
                table.store();
            }
            let wanted = match round % 3 {
                0 => Wanted::Id(id(sought)),
                1 => Wanted::Request(format!("r{}", id(sought))),
                _ => Wanted::WrittenAfter(random.u64(first - 2..table.now)),
            };
            let at = random.u64(first..=table.now);
            table.search(&plan_of(EVENTS, &wanted), at, random.u64(1..2000));
        }
    }
}
