//! A running statement: which reads it needs, and the rows that they give.

use crate::error::Result;
use crate::first_format::OlderPlan;
use crate::planner::Planned;
use crate::remarks::Reviewed;
use crate::sample::Sample;
use crate::span::Keys;
use crate::warning::Warning;
use isotherm_plan::expr::ExprId;
use isotherm_plan::sink::decode_row;
use isotherm_plan::value::{Value, tuple};
use isotherm_plan::{Findings, Partial, Plan, Sink};
use isotherm_types::KeyRange;
use isotherm_types::limits::{SQL_PAGE_BYTES, SQL_WARNINGS_MAX};
use std::collections::VecDeque;

/// Upper bound of what a value takes in a message beside its text.
const VALUE_BYTES: usize = 16;

/// The state of a statement. The caller repeats [`Self::next_read`], [`Self::accept`] and [`Self::take_rows`].
#[derive(Default)]
pub struct Cursor {
    columns: Vec<String>,
    keys: Keys,
    /// `None` for `DESCRIBE`.
    planned: Option<Planned>,
    /// What runs in place of its plan.
    older: Option<OlderPlan>,
    /// The keys that were not read yet.
    left: Option<KeyRange>,
    is_done: bool,
    rows: VecDeque<Box<[u8]>>,
    of_rows: Findings,
    of_groups: Findings,
    /// The columns whose invalid values are counted in the returned rows, because no other part has done it.
    unchecked: Vec<(usize, ExprId)>,
}

impl Cursor {
    pub(crate) fn of_query(keys: Keys, mut planned: Planned) -> Self {
        let (outputs, order): (_, Vec<_>) = match (&planned.finish, &planned.plan.sink) {
            (Some((finish, _)), _) => {
                (&finish.ranking.outputs, finish.ranking.sorted(&finish.program).collect())
            }
            (None, Sink::Best(ranking)) => {
                (&ranking.outputs, ranking.sorted(&planned.plan.program).collect())
            }
            (None, Sink::Page { outputs, .. }) => (outputs, Vec::new()),
            (None, Sink::Groups { .. }) => unreachable!("groups are finished"),
        };
        let is_unchecked =
            |(at, id): &(usize, ExprId)| !outputs[..*at].contains(id) && !order.contains(id);
        let unchecked = outputs.iter().copied().enumerate().filter(is_unchecked).collect();
        let (columns, is_done) = (
            std::mem::take(&mut planned.columns),
            matches!(planned.plan.sink, Sink::Page { limit: 0, .. }),
        );
        Self {
            columns,
            left: keys.span.clone(),
            keys,
            planned: Some(planned),
            unchecked,
            is_done,
            ..Self::default()
        }
    }

    pub(crate) fn of_description(keys: Keys, sample: &Sample) -> Self {
        let encode = |row: [Value; 4]| {
            let mut encoded = Vec::new();
            row.iter().for_each(|value| tuple::push(value, &mut encoded));
            encoded.into()
        };
        let (columns, rows) = (
            Sample::DESCRIPTION.map(str::to_owned).into(),
            sample.describe().map(encode).collect(),
        );
        Self {
            columns,
            keys,
            rows,
            of_rows: Findings { rows: sample.rows(), ..Findings::default() },
            ..Self::default()
        }
    }

    /// The names of the columns.
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// The plan to run next, and its keys, if there are any. For a [`Sink::Page`], any beginning of them is enough.
    pub fn next_read(&self) -> Option<(&Plan, Option<&KeyRange>)> {
        self.planned.as_ref().filter(|_| !self.is_done).map(|planned| {
            (self.older.as_ref().map_or(&planned.plan, |older| &older.plan), self.left.as_ref())
        })
    }

    /// After a node has refused the plan as too new, goes on with one for older nodes. Returns whether there is one.
    pub fn fall_back(&mut self) -> bool {
        let planned = self.planned.as_ref().filter(|_| self.older.is_none());
        let older = planned.and_then(|planned| OlderPlan::of(&planned.plan));
        older.map(|older| self.older = Some(older)).is_some()
    }

    /// How many groups can become rows, which [`Self::accept`] sorts while it still has the groups.
    pub fn sorted_groups_max(&self) -> u64 {
        let finish = self.planned.as_ref().and_then(|planned| planned.finish.as_ref());
        finish.map_or(0, |(finish, _)| finish.ranking.limit)
    }

    /// Takes the result of that plan over the keys `read`. With many groups this takes long, unless `is_wanted` ends it.
    pub fn accept(
        &mut self,
        read: &KeyRange,
        partial: Partial,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<()> {
        let Some(planned) = &mut self.planned else { return Ok(()) };
        let plan = self.older.as_mut().map_or(&mut planned.plan, |older| &mut older.plan);
        if plan.revise(partial.remarks()) {
            return Ok(());
        }
        let mut page;
        (page, self.of_groups) = match &mut planned.finish {
            Some((finish, _)) => finish.run(plan, partial, is_wanted)?,
            None => (partial.into_page(), Findings::default()),
        };
        self.left = self.left.take().and_then(|left| match &page.last_key {
            Some(last) => left.after(last),
            None if read.end() == left.end() => None,
            None => KeyRange::new(read.end().clone(), left.end().clone()).ok(),
        });
        self.is_done = self.left.is_none();
        if let Sink::Page { limit, .. } = &mut plan.sink {
            page.rows.truncate(usize::try_from(*limit).unwrap_or(usize::MAX));
            *limit -= page.rows.len() as u64;
            self.is_done |= *limit == 0;
        }
        let skipped = planned.offset.min(page.rows.len() as u64);
        planned.offset -= skipped;
        self.rows.extend(page.rows.drain(skipped as usize..));
        self.older.iter().for_each(|older| older.translate(&mut page.findings));
        self.of_rows.merge(page.findings);
        Ok(())
    }

    /// Memory of the rows that were not taken yet, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.rows.iter().map(|row| row.len() + size_of_val(row)).sum()
    }

    /// Whether [`Self::take_rows`] has any.
    pub fn has_rows(&self) -> bool {
        !self.rows.is_empty()
    }

    /// As many of the next rows as fit into a message. No value in them is [`Value::Invalid`].
    pub fn take_rows(&mut self) -> Result<Vec<Vec<Value>>> {
        let is_grouped = self.planned.as_ref().is_some_and(|planned| planned.finish.is_some());
        let findings = if is_grouped { &mut self.of_groups } else { &mut self.of_rows };
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while bytes < SQL_PAGE_BYTES
            && let Some(encoded) = self.rows.pop_front()
        {
            let mut row = decode_row(&encoded, self.columns.len(), &mut findings.remarks)?;
            for (at, id) in &self.unchecked {
                findings.add_invalid(*id, (row[*at] == Value::Invalid).into());
            }
            row.iter_mut().filter(|value| value.is_null()).for_each(|value| *value = Value::Null);
            // The zeros of a number and the digits of a time take more room as text.
            bytes += encoded.len()
                + row
                    .iter()
                    .map(
                        |value| {
                            if let Value::Text(_) = value { VALUE_BYTES } else { 3 * VALUE_BYTES }
                        },
                    )
                    .sum::<usize>();
            rows.push(row);
        }
        Ok(rows)
    }

    fn unseen(&self) -> impl Iterator<Item = &String> {
        let names = self.planned.iter().flat_map(|planned| &planned.field_names).enumerate();
        names
            .filter(|(at, _)| self.of_rows.rows > 0 && !self.of_rows.seen.contains(at))
            .filter_map(|(_, name)| name.as_ref())
    }

    /// Whether [`Self::warnings`] looks at its sample.
    pub fn needs_sample(&self) -> bool {
        self.planned.is_none()
            || self.unseen().next().is_some()
            || self.reviewed().any(|part| part.needs_sample())
    }

    fn reviewed(&self) -> impl Iterator<Item = Reviewed<'_>> {
        self.planned
            .iter()
            .flat_map(|planned| Reviewed::parts(planned, &self.of_rows, &self.of_groups))
    }

    /// The warnings, after the last row was taken.
    pub fn warnings(&self, sample: &Sample) -> Vec<Warning> {
        let (rows, has_read_all) = (self.of_rows.rows, self.left.is_none());
        let mut warnings =
            Vec::from_iter(Warning::empty(&self.keys).filter(|_| rows == 0 && has_read_all));
        let missing = |name: &String| {
            let advice = match self
                .planned
                .as_ref()
                .is_some_and(|planned| planned.aliases.contains(name))
            {
                true => {
                    "the alias does not work here: repeat its expression, or use HAVING for a condition on an aggregate"
                        .to_owned()
                }
                false => sample.advice(name),
            };
            Warning::missing(name, rows, has_read_all && !self.keys.is_narrowed, &advice)
        };
        warnings.extend(self.unseen().take(SQL_WARNINGS_MAX / 2).map(missing));
        warnings.extend(self.of_rows.unlisted.as_deref().map(Warning::unlisted));
        match &self.planned {
            Some(planned) => {
                warnings.extend(planned.warnings.iter().cloned());
                warnings.extend(self.older.as_ref().map(|_| Warning::older_node()));
                // The index of an older node reports all fields as seen.
                let hidden = planned
                    .hidden
                    .iter()
                    .filter(|(at, _)| self.older.is_none() && self.of_rows.seen.contains(at));
                warnings
                    .extend(hidden.take(SQL_WARNINGS_MAX / 8).map(|(_, warning)| warning.clone()));
                warnings.extend(self.reviewed().flat_map(|part| part.warnings(sample)));
            }
            None => warnings.extend(sample.is_partial().then(|| Warning::sampled(rows))),
        }
        warnings.truncate(SQL_WARNINGS_MAX);
        warnings
    }

    /// The plan, as pairs of a topic and a text.
    pub fn explain(&self) -> Vec<(String, String)> {
        let Some(Planned { plan, labels, field_names, .. }) = &self.planned else {
            return Vec::new();
        };
        let keys = self.keys.span.as_ref().map(|span| {
            format!("from \"{}\" to \"{}\"", span.start().escape_ascii(), span.end().escape_ascii())
        });
        let list = |names: Vec<&String>| {
            (!names.is_empty()).then(|| Vec::from_iter(names.into_iter().cloned()).join(", "))
        };
        let sent = match &plan.sink {
            Sink::Groups { keys, .. } => {
                match list(keys.iter().filter_map(|key| labels.get(key)).collect()) {
                    Some(keys) => format!("totals by {keys}"),
                    None => "totals".to_owned(),
                }
            }
            Sink::Best(ranking) if ranking.limit == u64::MAX => "all rows, sorted".to_owned(),
            Sink::Best(ranking) => format!("their best {} rows", ranking.limit),
            Sink::Page { .. } => "pages of rows in key order".to_owned(),
        };
        let condition = plan.condition.and_then(|id| labels.get(&id)).cloned();
        let topics = [
            ("keys", keys),
            ("named fields", list(field_names.iter().flatten().collect())),
            ("condition", condition),
            ("nodes send", Some(sent)),
        ];
        topics
            .map(|(topic, text)| (topic.to_owned(), text.unwrap_or_else(|| "none".to_owned())))
            .into()
    }
}
