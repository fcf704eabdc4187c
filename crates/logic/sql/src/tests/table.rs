//! Runs statements as a gateway and its nodes do, with everything encoded in between.

use super::files::Files;
use crate::error::{Result, SqlError};
use crate::{Allowance, Context, Cursor, Mode, Planning, Sample, Samples, Statement, Warning};
use isotherm_plan::batch::{Bounds, Outline};
use isotherm_plan::value::Value;
use isotherm_plan::{Fold, Partial, Plan, Sink};
use isotherm_types::{KeyRange, Timestamp, ValueKind};

type Row = (String, Vec<u8>, ValueKind);

/// Rows in the order of their keys. Each prefix is a table for SQL.
#[derive(Default)]
pub(crate) struct Table(pub Vec<Row>);

pub(crate) struct Answer {
    pub columns: usize,
    pub rows: Vec<Vec<Value>>,
    pub warnings: Vec<Warning>,
    /// Why no user gets these rows.
    pub failure: Option<SqlError>,
}

impl Answer {
    pub fn checked(mut self) -> Result<Self> {
        self.failure.take().map_or(Ok(self), Err)
    }

    /// The lines of the rows, and the lines of the warnings.
    fn lines(&self) -> [Vec<String>; 2] {
        let rows = self.rows.iter().map(|row| Vec::from_iter(row.iter().map(shown)).join(","));
        let warnings = self.warnings.iter().map(|own| format!("{} {}", own.code, own.count));
        [rows.collect(), warnings.collect()]
    }
}

/// Rows of a part, rows of a batch, bytes of a message, and whether all that can move to temporary files does.
pub(crate) type Division = (usize, usize, usize, bool);
pub(crate) const WHOLE: Division = (usize::MAX, usize::MAX, usize::MAX, false);
pub(crate) const SPILLED: Division = (70, 30, 500, true);
pub(crate) const DIVIDED: [Division; 4] =
    [(1, 1, 1, false), (3, 2, 500, false), (70, 30, 500, false), SPILLED];

pub(crate) fn shown(value: &Value) -> String {
    value.to_text().map_or("NULL".to_owned(), |text| String::from_utf8_lossy(&text).into_owned())
}

pub(crate) fn fold(
    plan: &Plan,
    rows: &[&Row],
    batch_rows: usize,
) -> isotherm_plan::Result<Partial> {
    let (mut builder, mut fold) = (plan.builder(), Fold::default());
    for (at, (key, value, kind)) in rows.iter().enumerate() {
        // The length of a value stands in for the timestamp of its write.
        if builder.push_version(
            key.as_bytes(),
            value,
            *kind,
            Some(Timestamp(value.len() as u64)),
        )? || (at + 1) % batch_rows == 0
            || at + 1 == rows.len()
        {
            // As cached columns are.
            let batch = builder.take();
            let all = Vec::from_iter(batch.columns.iter().map(|column| Bounds::of(column)));
            let outline = Outline { rows: batch.rows, hidden: 0, bounds: &|field| &all[field] };
            let may_skip = batch_rows < usize::MAX && !matches!(plan.sink, Sink::Page { .. });
            if !(may_skip && fold.skip(plan, &[outline])) {
                fold.add(plan, &batch)?;
            }
        }
    }
    Ok(fold.finish())
}

impl Table {
    /// The table `t`, with the keys `t/0`, `t/1` and so on.
    pub fn of(values: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Self {
        let mut rows: Vec<Row> = values
            .into_iter()
            .enumerate()
            .map(|(at, value)| (format!("t/{at}"), value.into(), ValueKind::String))
            .collect();
        rows.sort_by(|a, b| a.0.cmp(&b.0));
        Self(rows)
    }

    pub fn orders() -> Self {
        let mut table = Self::of([
            r#"{"region":"north","day":"2026-01-31","price":10.50,"qty":2,"zip":8001,"to":{"tags":["a","b"]}}"#,
            r#"{"region":"south","day":"2026-01-05","price":"0.25","qty":4,"zip":"007"}"#,
            r#"{"region":"north","day":"2026-02-01T00:30:00+01:00","Price":3,"qty":0,"zip":""}"#,
            r#"{"region":null,"day":"2026-02-10","price":"N/A","qty":-1}"#,
        ]);
        let hash =
            isotherm_values::hash::encode([("price", "10.5"), ("qty", "1"), ("region", "south")]);
        table.0.extend([
            ("t/4".to_owned(), hash.into(), ValueKind::Hash),
            ("t2/0".to_owned(), "7".into(), ValueKind::String),
        ]);
        table
    }

    pub fn rows(&self, span: Option<&KeyRange>) -> Vec<&Row> {
        self.0
            .iter()
            .filter(|row| span.is_some_and(|span| span.contains(row.0.as_bytes())))
            .collect()
    }

    pub fn put(&mut self, key: &str, value: Vec<u8>, kind: ValueKind) {
        let row = (key.to_owned(), value, kind);
        match self.0.binary_search_by(|row| row.0.as_str().cmp(key)) {
            Ok(at) => self.0[at] = row,
            Err(at) => self.0.insert(at, row),
        }
    }

    fn add_samples(&self, spans: Vec<KeyRange>, samples: &mut Samples) {
        for span in spans {
            let mut sample = Sample::default();
            for (key, value, kind) in self.rows(Some(&span)) {
                sample.add(key.as_bytes(), value, *kind);
            }
            samples.insert(span, sample.into());
        }
    }

    pub fn plan(&self, statement: &Statement) -> Result<Cursor> {
        let mut samples = Samples::default();
        loop {
            match statement.plan(&samples)? {
                Planning::Ready(cursor) => return Ok(*cursor),
                Planning::NeedsSamples(spans) => {
                    let is_authorized = spans.iter().all(|own| statement.spans().contains(own));
                    assert!(is_authorized, "a sample is not authorized");
                    self.add_samples(spans, &mut samples);
                }
            }
        }
    }

    pub fn answer(&self, sql: &str, context: Context, division: Division) -> Result<Answer> {
        let files = Files::default();
        let allowance = Allowance { files: division.3.then_some(&files), ..Allowance::default() };
        self.answer_within(sql, context, division, allowance)
    }

    pub fn answer_within(
        &self,
        sql: &str,
        context: Context,
        (part_rows, batch_rows, message_bytes, _): Division,
        allowance: Allowance<'_>,
    ) -> Result<Answer> {
        let statement = Statement::parse(sql, context)?;
        let (mode, mut cursor) = (statement.mode(), self.plan(&statement)?);
        if mode != Mode::Explain {
            cursor.begin(allowance)?;
        }
        while mode != Mode::Explain
            && let Some((plan, span)) = cursor.next_read()
        {
            let is_authorized = |span| statement.spans().iter().any(|own| own.covers(span));
            assert!(span.is_none_or(is_authorized), "a read is not authorized");
            let (plan, mut merged) =
                (Plan::decode(&plan.encode()?).expect("a valid plan"), Partial::default());
            let mut spans = cursor.next_spans();
            if let Sink::Page { .. } = plan.sink {
                spans.truncate(1);
            }
            let rows = Vec::from_iter(spans.iter().flat_map(|span| self.rows(Some(span))));
            for part in rows.chunks(part_rows).rev() {
                for message in fold(&plan, part, batch_rows)?.split(message_bytes, &plan)? {
                    merged.merge(
                        Partial::decode(&message.encode()?, &plan).expect("a valid partial"),
                        &plan,
                    )?;
                }
            }
            let read = spans.into_iter().reduce(|a, b| a.hull(&b)).unwrap_or_default();
            cursor.accept(&read, merged, allowance)?;
        }
        let (mut columns, mut rows) = (cursor.columns().len(), Vec::new());
        while cursor.has_rows() {
            rows.extend(cursor.take_rows()?);
        }
        if mode != Mode::Rows {
            let lines = cursor.explain();
            let lines =
                lines.iter().map(|(topic, text)| vec![Value::text(topic), Value::text(text)]);
            (columns, rows) = (2, lines.collect());
        }
        let mut samples = Samples::default();
        self.add_samples(cursor.sampled(), &mut samples);
        let mut tables = cursor.unconfirmed_tables().into_iter();
        let missing = tables.find(|table| self.rows(Some(&table.span)).is_empty());
        let checked = missing.map_or_else(|| cursor.check(&samples), |table| Err(table.error));
        let failure = checked.as_ref().err().cloned();
        Ok(Answer { columns, rows, warnings: checked.unwrap_or_default(), failure })
    }

    /// The rows and then the warnings, separated by `|`.
    pub fn run(&self, sql: &str, context: Context, division: Division) -> Result<String> {
        Ok(self.answer(sql, context, division)?.checked()?.lines().concat().join("|"))
    }

    /// The result or the error, which must not depend on how the rows are divided.
    pub fn ask(&self, sql: &str) -> Result<String> {
        let whole = self.answer(sql, Context::default(), WHOLE)?;
        for division in DIVIDED {
            let found = self.answer(sql, Context::default(), division)?;
            let [found, expected] = [&found, &whole].map(|answer| {
                let [rows, mut warnings] = answer.lines();
                let mut failure = answer.failure.as_ref().map(ToString::to_string);
                // Temporary files change the order of the reads, and so which error is the first.
                if division == SPILLED {
                    warnings.sort();
                    failure = failure.map(|_| String::new());
                }
                (rows, warnings, failure)
            });
            assert_eq!(found, expected, "{sql} by {division:?}");
        }
        Ok(whole.checked()?.lines().concat().join("|"))
    }
}
