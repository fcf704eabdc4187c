//! What a leader does with its totals, over a model of its rows.

use super::rows::History;
use crate::{
    BuildRequest, Draft, Limits, MissReason, NextChanges, RangeTotals, SpanChanges, Template,
    Total, TotalCopy,
};
use isotherm_memory::ByteBudget;
use isotherm_plan::batch::{Batch, BatchBuilder, Bounds, Outline};
use isotherm_plan::{Fold, Partial, Plan};
use isotherm_schema::Tables;
use isotherm_sql::{Allowance, Context, Planning, Postgres, Sample, Samples, Statement};
use isotherm_types::{KeyRange, ReplicaId, Timestamp, ValueKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub const FOLLOWER: ReplicaId = ReplicaId(2);

/// The tables of PostgreSQL's dialect.
const DECLARATIONS: [(&str, &str); 2] = [
    (
        "table.t",
        r#"{"key":"t/{id}","columns":["customer:text","feature:text","units:numeric","rare:numeric","sent:timestamptz","epoch:bigint"]}"#,
    ),
    ("table.prices", r#"{"key":"prices/{id}","columns":["customer:text","price:numeric"]}"#),
];

pub struct Leader {
    pub history: History,
    pub totals: RangeTotals,
    pub memory: ByteBudget,
    pub limits: Limits,
    pub now: Instant,
    pub builds: usize,
    /// For each read so far, the rows that its total has folded, or why it had none.
    pub reads: Vec<Result<u64, MissReason>>,
}

/// As from cached columns.
fn add(draft: &mut Draft, batch: &Batch) -> Result<(), MissReason> {
    let all = Vec::from_iter(batch.columns.iter().map(|column| Bounds::of(column)));
    let outline = Outline { rows: batch.rows, hidden: 0, bounds: &|field| &all[field] };
    if draft.skip(&[outline]) { Ok(()) } else { draft.add(batch, &|| false) }
}

impl Leader {
    pub fn new(pool_bytes: usize, chunk_rows: usize) -> Self {
        let memory = ByteBudget::new(pool_bytes);
        Self {
            history: History::default(),
            totals: RangeTotals::new(memory.clone()),
            memory,
            limits: Limits::new(pool_bytes, chunk_rows, 5),
            now: Instant::now(),
            builds: 0,
            reads: Vec::new(),
        }
    }

    /// Runs a statement, and compares every answer of a total with a scan.
    pub fn ask(&mut self, sql: &str, at: Timestamp, is_postgres: bool) {
        let mut context = Context { at, ..Context::default() };
        if is_postgres {
            let settings = DECLARATIONS.map(|(name, text)| (name.to_owned(), text.to_owned()));
            context.tables =
                Tables::of_settings(settings.iter().map(|own| (&own.0, &own.1))).into();
            context.postgres = Some(Postgres { values: Some(Vec::new()), ..Postgres::default() });
        }
        let statement = Statement::parse(sql, context);
        let (statement, mut samples) = (statement.expect("a valid statement"), Samples::default());
        let mut cursor = loop {
            match statement.plan(&samples) {
                Ok(Planning::Ready(cursor)) => break cursor,
                Ok(Planning::NeedsSamples(spans)) => {
                    samples.extend(
                        spans.into_iter().map(|span| (span.clone(), self.sample(&span, at))),
                    );
                }
                Err(error) => panic!("{sql}: {error}"),
            }
        };
        let mut result = cursor.begin(Allowance::default());
        while result.is_ok()
            && let Some((plan, Some(span))) = cursor.next_read()
        {
            let (plan, span) = (Plan::decode(&plan.encode().expect("a small plan")), span.clone());
            let plan = plan.expect("a valid plan");
            let partial =
                self.read(&plan, &span, at).unwrap_or_else(|wrong| panic!("{sql}: {wrong}"));
            result = cursor.accept(&span, partial, Allowance::default());
        }
        assert!(result.is_ok() || is_postgres, "{sql}: {result:?}");
    }

    fn sample(&self, span: &KeyRange, at: Timestamp) -> Arc<Sample> {
        let mut sample = Sample::default();
        self.history
            .rows(span, at)
            .for_each(|(key, value)| sample.add(key, &value, ValueKind::String));
        sample.into()
    }

    fn read(&mut self, plan: &Plan, span: &KeyRange, at: Timestamp) -> Result<Partial, String> {
        let (mut builder, mut fold) = (plan.builder(), Fold::default());
        for (key, value) in self.history.rows(span, at) {
            builder.push(key, &value, ValueKind::String).expect("a small row");
        }
        fold.add(plan, &builder.take()).expect("a small table");
        let scanned = fold.finish();
        if matches!(plan.sink, isotherm_plan::Sink::Page { .. }) {
            return Ok(scanned);
        }
        let template = Arc::new(Template::of(plan).expect("a small plan"));
        let kept = self.kept(&template, span, at);
        self.reads.push(kept.as_ref().map(|(_, folded)| *folded).map_err(|why| *why));
        let Ok((kept, _)) = kept else {
            if scanned.report().rows >= self.limits.rows_min {
                self.totals.note_scan(span, &template, at, self.now);
            }
            return Ok(scanned);
        };
        // It also has to pass the checks of a coordinator.
        let sent = Partial::decode(&kept.encode().expect("a small partial"), plan);
        match sent.and_then(|sent| sent.has_result_of(&scanned, plan)) {
            Ok(true) => Ok(kept),
            other => Err(format!("{other:?} with {:?}, not {:?}", kept.report(), scanned.report())),
        }
    }

    fn kept(
        &self,
        template: &Arc<Template>,
        span: &KeyRange,
        at: Timestamp,
    ) -> Result<(Partial, u64), MissReason> {
        let found = self.totals.find(span, template, at)?;
        let mut answer = self
            .changes(span, found.total.at(), at)
            .and_then(|changes| found.total.answer(template, &changes, self.limits, &|| false));
        let successor = answer.as_mut().map(|own| own.successor.take()).map_err(|why| *why);
        let _ = self.totals.end_answer(span, (&found, at), successor, self.now);
        answer.map(|answer| (answer.partial, answer.folded_rows))
    }

    fn changes(
        &self,
        span: &KeyRange,
        mut after: Timestamp,
        at: Timestamp,
    ) -> Result<Vec<Arc<SpanChanges>>, MissReason> {
        let mut all = Vec::new();
        while after < at {
            let next = match self.totals.next_changes(span, after, at) {
                NextChanges::Known(changes) => changes,
                NextChanges::Unknown(until) => {
                    let mut changes = SpanChanges::new(after, until, &self.memory)?;
                    let pairs = self.history.keys(span, after).zip(self.history.keys(span, until));
                    for ((key, old), (_, new)) in pairs.filter(|(old, new)| old != new) {
                        let [old, new] =
                            [old, new].map(|row| row.map(|own| (own, ValueKind::String)));
                        changes.push(key, old, new)?;
                    }
                    let changes = Arc::new(changes);
                    self.totals.add_changes(span, changes.clone(), self.now);
                    changes
                }
            };
            after = next.until;
            all.push(next);
        }
        Ok(all)
    }

    /// The copies that are due.
    pub fn copies(&self) -> Vec<Vec<u8>> {
        let next = || {
            let (span, found) = self.totals.next_copy(FOLLOWER, Duration::ZERO, self.now)?;
            self.totals.note_copy(&span, &found, (FOLLOWER, false), self.now);
            Some(
                TotalCopy::encode(&span, (&found.total, &found.template), 1)
                    .expect("a small total"),
            )
        };
        std::iter::from_fn(next).collect()
    }

    /// Becomes a follower that has only the copies.
    pub fn hand_over(&mut self) {
        let copies = self.copies();
        self.totals = RangeTotals::new(self.memory.clone());
        for bytes in copies {
            let copy = TotalCopy::decode(&bytes).expect("an intact copy");
            self.totals.adopt(copy, self.memory.spare(), self.now);
        }
    }

    /// Builds all totals that were requested.
    pub fn build(&mut self, at: Timestamp) {
        while let Some(request) = self.totals.take_request(self.now) {
            let built = self.total(&request, at);
            let _ = self.totals.end_build(request, built, self.now);
            self.builds += 1;
        }
    }

    fn total(&self, request: &BuildRequest, at: Timestamp) -> Result<Total, MissReason> {
        let mut draft = request.draft(self.limits);
        let mut builder = BatchBuilder::new(draft.fields(), 0).with_rows_max(1 + self.builds % 7);
        for (key, value) in self.history.rows(&request.span, at) {
            if builder.push(key, &value, ValueKind::String).expect("a small row") {
                add(&mut draft, &builder.take())?;
            }
        }
        add(&mut draft, &builder.take()).map(|()| draft.finish(at))
    }
}
