//! Chunks that a condition rules out, and the check of `*`: every result must be that of a scan.

use crate::budget::IDLE_TICKS;
use crate::testing::{History, named, second};
use crate::{
    CacheBudget, ColumnCache, Consumer, Miss, Read, ReadOutcome, RowVersion, lacks_fields,
};
use crate::{RowSnapshot, format};
use fastrand::Rng;
use isotherm_plan::batch::{Batch, Field, Outline};
use isotherm_plan::expr::{Checks, Comparison, Expr, Op, Program};
use isotherm_plan::sink::{Aggregate, Function};
use isotherm_plan::{Fold, Plan, Sink};
use isotherm_types::{KeyRange, Timestamp};
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;

const ROWS: u64 = 80;

struct Folding<'p>(&'p Plan, Fold);

impl Consumer for Folding<'_> {
    fn row(&mut self, key: &[u8], version: RowVersion<'_>) {
        let mut builder = self.0.builder();
        builder.push(key, version.value, version.kind).expect("a small row");
        self.batch(&builder.take());
    }

    fn batch(&mut self, batch: &Batch) {
        self.1.add(self.0, batch).expect("a small batch");
    }

    fn may_skip(&mut self) -> bool {
        self.1.may_skip(self.0)
    }

    fn skip(&mut self, parts: &[Outline<'_>]) -> bool {
        self.1.skip(self.0, parts)
    }

    fn spend(&mut self, _: u64) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }
}

/// The sum of `day` from this day on.
fn since(day: u64, has_star: bool) -> Plan {
    let mut fields = vec![named("day"), named("note")];
    fields.extend(has_star.then_some(Field::Unlisted));
    fields.push(Field::Broken);
    let program = Program(vec![
        Expr::Column(0),
        Expr::Constant(day.into()),
        Expr::Call(Op::CompareTyped(Comparison::GreaterOrEqual), vec![0, 1]),
    ]);
    let aggregates = vec![Aggregate { function: Function::Sum, argument: 0 }];
    let (sink, checks) = (Sink::Groups { keys: Vec::new(), aggregates }, Checks::default());
    Plan { fields, program, condition: Some(2), sink, checks, joins: Vec::new() }
}

struct Table {
    history: History,
    cache: Arc<ColumnCache>,
    budget: Arc<CacheBudget>,
}

impl Table {
    /// Its keys ascend with its days.
    fn new() -> Self {
        let (history, cache) = Default::default();
        let mut table = Self { history, cache, budget: CacheBudget::new(1 << 20, 8, None) };
        (0..ROWS).for_each(|day| table.write(day, Some(format!(r#"{{"day":{day}}}"#)), None));
        table
    }

    fn write(&mut self, row: u64, value: Option<String>, expires_at: Option<Timestamp>) {
        let change = self.history.put(format!("{row:02}"), value);
        change.expires_at = expires_at;
        self.cache.apply(std::slice::from_ref(change));
    }

    fn store(&mut self) {
        self.history.store(&KeyRange::all(), &[named("day"), named("note")], &self.budget);
    }

    fn read(&self, plan: &Plan, span: &KeyRange, at: Timestamp) -> ReadOutcome {
        let [mut quick, mut scan] = [(); 2].map(|()| Folding(plan, Fold::default()));
        let (ticket, stored) = (&self.cache.ticket(span, &self.budget), &self.history);
        let (fields, consumer, outcome) = (&plan.fields[..], &mut quick, ReadOutcome::default());
        let mut read =
            Read { ticket, stored, at, fields, weight: 1, verifies: false, consumer, outcome };
        assert_eq!(read.run(span.clone()), Ok(None));
        let outcome = read.outcome;
        let Ok(_) = ReadOutcome::default().scan(stored, span, at, &mut scan);
        let [quick, scan] = [quick, scan].map(|Folding(_, fold)| fold.finish());
        let (own, expected) = (quick.report(), scan.report());
        assert_eq!(quick.has_result_of(&scan, plan), Ok(true), "{own:?}, not {expected:?}");
        outcome
    }

    /// The numbers of skipped rows, and of those from columns.
    fn counts(&self, plan: &Plan) -> [u64; 2] {
        let outcome = self.read(plan, &KeyRange::all(), second(9));
        [outcome.skipped_rows, outcome.cached_rows]
    }
}

#[test]
fn skipped_chunks_hide_no_late_write_no_expiry_and_no_warning() {
    let values = [
        r#"{"day":99}"#,
        r#"{"day":1,"note":2}"#,
        r#"{"day":1,"other":2}"#,
        r#"{"day":"N/A"}"#,
        r#"{"day":""}"#,
        r#"{"day":null}"#,
        "{",
        "5",
    ];
    let mut skipped = 0;
    for seed in 0..60 {
        let (mut rng, mut table) = (Rng::with_seed(seed), Table::new());
        for _ in 0..40 {
            match rng.u8(..8) {
                0 => table.store(),
                1 => table.cache.clear(),
                2 | 3 => {
                    let value = values.get(rng.usize(..values.len() + 3)).map(|own| (*own).into());
                    table.write(rng.u64(..ROWS), value, rng.bool().then(|| second(rng.u64(1..9))));
                }
                _ => {}
            }
            let [start, end] = [(); 2].map(|()| format!("{:02}", rng.u64(..ROWS)));
            let span = KeyRange::new(start, end).unwrap_or_default();
            let at = if rng.u8(..4) == 0 { Timestamp(1) } else { second(rng.u64(1..9)) };
            skipped += table.read(&since(rng.u64(..ROWS), rng.bool()), &span, at).skipped_rows;
        }
    }
    assert!(skipped > 20_000, "only {skipped} rows were skipped");
}

#[test]
fn changes_are_skipped_with_their_chunk_unless_they_can_match() {
    let (mut table, recent) = (Table::new(), since(72, false));
    table.counts(&since(0, false));
    (0..9).for_each(|chunk| table.write(8 * chunk, Some(r#"{"day":1}"#.into()), None));
    table.write(1, None, None);
    table.write(9, Some(r#"{"day":1}"#.into()), None);
    // A later read would merge the changes.
    let counts = |table: &Table| {
        let outcome = table.read(&recent, &KeyRange::all(), second(1));
        [outcome.skipped_rows, outcome.cached_rows]
    };
    assert_eq!(counts(&table), [71, 8]);
    table.write(17, Some(r#"{"day":99}"#.into()), None);
    assert_eq!(counts(&table), [69, 10]);
}

#[test]
fn old_chunks_are_not_loaded_and_make_room() {
    let (mut table, recent) = (Table::new(), since(72, false));
    table.store();
    assert_eq!(table.counts(&since(0, false)), [0, ROWS]);
    table.budget.tick();
    assert_eq!(table.counts(&recent), [72, 8]);
    table.cache.keep_columns_read_since(table.budget.now());
    assert!(table.cache.has_used_rows(8) && !table.cache.has_used_rows(9));
    assert_eq!(table.counts(&recent), [72, 8]);
    assert!(!table.cache.has_used_rows(9));
    // Their summaries are in memory now, so not even their files are read.
    table.history.files[0].sections = Rc::default();
    (0..IDLE_TICKS).for_each(|_| _ = table.budget.tick());
    assert_eq!(table.counts(&recent), [72, 8]);
    table.cache.clear();
    table.history.files.clear();
    assert_eq!(table.budget.used(), 0);
}

#[test]
fn star_takes_columns_unless_a_row_may_have_another_field() {
    let (mut table, star) = (Table::new(), since(0, true));
    table.counts(&star);
    assert_eq!(table.counts(&star), [0, ROWS]);
    table.write(3, Some(r#"{"day":3,"other":1}"#.into()), None);
    table.counts(&star);
    let outcome = table.read(&star, &KeyRange::all(), second(9));
    assert_eq!((outcome.cached_rows, outcome.why), (ROWS - 8, Some(Miss::Unlisted)));
}

#[test]
fn chunks_of_the_first_format_serve_reads_until_they_are_rebuilt() {
    let mut table = Table::new();
    table.store();
    for file in &mut table.history.files {
        // The first format ends before the appendix, so it does not look at that.
        let first = &mut Rc::make_mut(&mut file.sections)[0][0];
        assert_eq!(std::mem::replace(first, 1), format::FORMAT);
    }
    assert_eq!(table.counts(&since(72, false)), [0, ROWS]);
    let first = table.history.disk_chunk(&KeyRange::all()).expect("it was stored");
    assert!(lacks_fields(&*first, &[named("day")]) && table.history.discards.get() == 0);
}
