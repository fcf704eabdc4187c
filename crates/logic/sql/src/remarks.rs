//! Makes warnings of the remarks on a program. Each quotes a value and names a remedy.

use crate::emit::Labels;
use crate::error::excerpt;
use crate::planner::Planned;
use crate::sample::{Sample, Seen, places};
use crate::warning::{Warning, counted};
use isotherm_pgtypes::SqlState;
use isotherm_plan::batch::{Cell, Field};
use isotherm_plan::expr::{Comparison, Expr, ExprId, Op, Program};
use isotherm_plan::remarks::{Need, Topic};
use isotherm_plan::sink::Function;
use isotherm_plan::sink::Ranking;
use isotherm_plan::value::{Value, is_hexadecimal};
use isotherm_plan::{Findings, Sink};
use isotherm_types::limits::SQL_WARNINGS_MAX;
use std::sync::Arc;

/// The program over rows or over groups, with what it has found.
pub(crate) struct Reviewed<'a> {
    program: &'a Program,
    labels: &'a Labels,
    /// The expressions in whose order text follows numbers.
    sorted: Vec<ExprId>,
    /// Groups have none.
    fields: &'a [Field],
    field_names: &'a [Option<String>],
    findings: &'a Findings,
    /// With PostgreSQL's types it is settled what a text stands for.
    pub has_types: bool,
}

fn quoted(example: &[u8]) -> String {
    format!("'{}'", excerpt(String::from_utf8_lossy(example)))
}

/// What is wrong with a value, and what to do.
fn advice(need: Need, example: &[u8]) -> &'static str {
    let value = Value::text(example);
    match need {
        Need::Number if value.to_time().is_some() => {
            "is a time and no number: convert with extract(epoch FROM …) or to_timestamp(…)"
        }
        Need::Number if value.to_bool().is_some() => {
            "is a flag and no number: compare it with TRUE or FALSE, or write …::BOOLEAN::INTEGER"
        }
        Need::Number if example.iter().all(u8::is_ascii_hexdigit) => {
            "is no number: write …::TEXT for ids, or leave such values out with TRY_CAST(… AS DECIMAL)"
        }
        Need::Number => {
            "is no number: correct it, or leave such values out with TRY_CAST(… AS DECIMAL)"
        }
        Need::Time => {
            "is no ISO time: read text as in strptime(…, '%m/%d/%Y'), and seconds with to_timestamp(…)"
        }
        Need::Zone if value.to_time().is_some() => {
            "is no time zone: cast an origin of buckets to TIMESTAMP"
        }
        Need::Zone => "is no time zone: store a name such as 'Europe/Berlin' or 'UTC'",
        Need::Unit => {
            "is in a difference of timestamps, which needs a unit: write epoch(b - a) for seconds, or date_diff('day', a, b)"
        }
        Need::Bool => "is no boolean: compare it with the values that mean true",
        Need::Uuid => "is no UUID: correct it, or leave such values out with TRY_CAST(… AS UUID)",
        Need::Integer => {
            "is no bigint: correct it, or leave such values out with TRY_CAST(… AS bigint)"
        }
        Need::Json if matches!(example.trim_ascii_start(), [b'{' | b'[', ..]) => {
            "is a string or broken, and no JSON object or array: store the object itself, or write …::text"
        }
        Need::Json => "is no JSON object or array: correct it, or write …::text",
        Need::Array => "is no JSON array: correct it, or leave its row out",
        Need::Format => {
            "does not fit the format: change that, or leave such values out with try_strptime"
        }
        Need::Divisor => "is divided by zero: divide by nullif(…, 0)",
        Need::Range => "or its result is out of range: use a wider type, or leave its row out",
    }
}

/// The same in PostgreSQL's dialect, where only a cast to text gets around the type of a field.
fn typed_advice(need: Need, example: &[u8]) -> &'static str {
    let value = Value::text(example);
    match need {
        Need::Number => {
            "is no number: write …::text to see such values, or TRY_CAST(… AS numeric) to leave them out"
        }
        Need::Time if value.to_time().is_some() => {
            "is no date: write …::text::timestamptz to keep its time of day, or …::text::date to drop that"
        }
        Need::Time => {
            "is no ISO time: write …::text to see such values, or TRY_CAST(… AS timestamptz) to leave them out"
        }
        Need::Bool => {
            "is no boolean: write …::text to see such values, or TRY_CAST(… AS boolean) to leave them out"
        }
        _ => advice(need, example),
    }
}

impl<'a> Reviewed<'a> {
    pub fn parts(
        planned: &'a Planned,
        of_rows: &'a Findings,
        of_groups: &'a Findings,
    ) -> impl Iterator<Item = Self> {
        let Planned { plan, labels, field_names, finish, .. } = planned;
        let sorted = match &plan.sink {
            Sink::Best(ranking) | Sink::Firsts { ranking, .. } => {
                ranking.sorted(&plan.program).collect()
            }
            Sink::Groups { aggregates, .. } => aggregates
                .iter()
                .filter(|one| {
                    one.function.sorts() && matches!(one.function, Function::Statistic(_))
                })
                .map(|one| one.argument)
                .collect(),
            Sink::Page { .. } => Vec::new(),
        };
        let rows = Self {
            program: &plan.program,
            labels,
            sorted,
            fields: &plan.fields,
            field_names,
            findings: of_rows,
            has_types: planned.has_types,
        };
        let groups = finish.as_ref().map(|(finish, labels)| Self {
            has_types: planned.has_types,
            ..Self::of_computed(&finish.program, &finish.ranking, labels, of_groups)
        });
        [rows].into_iter().chain(groups)
    }

    /// A program that reads no stored fields.
    pub fn of_computed(
        program: &'a Program,
        ranking: &'a Ranking,
        labels: &'a Labels,
        findings: &'a Findings,
    ) -> Self {
        Self {
            program,
            labels,
            sorted: ranking.sorted(program).collect(),
            fields: &[],
            field_names: &[],
            findings,
            has_types: false,
        }
    }

    /// Whether a warning depends on what else a column has.
    pub fn needs_sample(&self) -> bool {
        let mut topics = self.findings.remarks.iter().map(|(_, topic, _)| topic);
        topics.any(|topic| {
            matches!(topic, Topic::EmptyText | Topic::IdAsNumber | Topic::UnequalWord(_))
        }) || self.compared_versions().next().is_some()
    }

    /// Of the `samples`, the first that has a field tells what else is in it.
    pub fn warnings(&self, samples: &[Arc<Sample>]) -> Vec<Warning> {
        let mut warnings = Vec::from_iter(
            self.findings.invalid.iter().map(|(id, count)| self.invalid(*id, *count)),
        );
        let is_sampled_id = |(field, text): &(usize, &[u8])| {
            self.seen(*field, samples).is_some_and(|seen| {
                !seen.places.is_empty() && (seen.has_ids || Cell::Plain(text).may_be_id())
            })
        };
        let versions = self
            .compared_versions()
            .filter(is_sampled_id)
            .map(|(field, text)| (field, Topic::IdAsNumber, text));
        for (subject, topic, example) in self.findings.remarks.iter().chain(versions) {
            if let Some(new) = self.warning(subject, topic, example, samples) {
                new.add_to(&mut warnings, SQL_WARNINGS_MAX);
            }
        }
        warnings
    }

    /// The fields that must equal a text such as `'1.10'`, which the number 1.1 does.
    fn compared_versions(&self) -> impl Iterator<Item = (usize, &'a [u8])> {
        let all = if self.fields.is_empty() || self.findings.rows == 0 {
            &[]
        } else {
            &self.program.0[..]
        };
        all.iter().filter_map(|expr| {
            let (left, constants) = match expr {
                Expr::Call(op, sides)
                    if op.comparison().is_some_and(Comparison::is_equality)
                        && let Expr::Constant(value) = &all[sides[1]] =>
                {
                    (sides[0], std::slice::from_ref(value))
                }
                Expr::In(_, left, set) => (*left, set.values()),
                _ => return None,
            };
            constants.iter().find_map(|value| match (&all[left], value) {
                (Expr::Column(field), Value::Text(text))
                    if text.contains(&b'.') && value.to_number().is_some() =>
                {
                    Some((*field, &text[..]))
                }
                _ => None,
            })
        })
    }

    fn seen<'s>(&self, field: usize, samples: &'s [Arc<Sample>]) -> Option<&'s Seen> {
        samples.iter().find_map(|sample| sample.seen(self.fields.get(field)?))
    }

    fn field_name(&self, field: usize) -> &str {
        let of_star = || {
            self.labels.get(&self.program.0.iter().position(|expr| *expr == Expr::Column(field))?)
        };
        self.field_names
            .get(field)
            .and_then(Option::as_ref)
            .or_else(of_star)
            .map_or("a field", String::as_str)
    }

    /// How the statement spells an expression, or else its first part that has a name.
    fn label(&self, id: ExprId) -> &str {
        match (self.labels.get(&id), self.program.0.get(id)) {
            (Some(label), _) => label,
            (_, Some(expr)) if let Some(first) = expr.arguments().first() => self.label(*first),
            (_, Some(Expr::Spelling(field))) => self.field_name(*field),
            (_, Some(Expr::Key { .. })) => "_key",
            _ => "an expression",
        }
    }

    fn advice(&self, need: Need, example: &[u8]) -> &'static str {
        if self.has_types { typed_advice(need, example) } else { advice(need, example) }
    }

    fn invalid(&self, id: ExprId, count: u64) -> Warning {
        let cause =
            self.findings.remarks.iter().find_map(|(subject, topic, example)| match topic {
                Topic::Invalid(need) if subject == id => Some((need, example)),
                // Beside numbers, `min` and `max` leave it out.
                Topic::Word if subject == id => Some((Need::Number, example)),
                _ => None,
            });
        let state = match cause.map(|own| own.0) {
            Some(Need::Divisor) => SqlState::DIVISION_BY_ZERO,
            Some(Need::Range) => SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
            Some(Need::Time | Need::Format) => SqlState::INVALID_DATETIME_FORMAT,
            Some(Need::Zone | Need::Array) => SqlState::INVALID_PARAMETER_VALUE,
            Some(Need::Number | Need::Integer | Need::Bool | Need::Uuid | Need::Json) => {
                SqlState::INVALID_TEXT_REPRESENTATION
            }
            Some(Need::Unit) | None => SqlState::DATA_EXCEPTION,
        };
        let mut cause = cause
            .map(|(need, example)| format!("; {} {}", quoted(example), self.advice(need, example)))
            .unwrap_or_default();
        if let Some(key) = self.findings.remarks.example(id, Topic::Row) {
            let key = String::from_utf8_lossy(key);
            cause += &format!(
                "; it fails at the key '{key}', and `isotherm table check` lists all rows that do not fit"
            );
        }
        let (label, values) =
            (self.labels.get(&id).map_or("an expression", String::as_str), counted(count, "value"));
        Warning::new(
            "invalid_values",
            count,
            format!(
                "{values} of {label} counted as null, because of a wrong type, a division by zero or a result out of range{cause}"
            ),
        ).or_error(state.error(format!("a value of {} cannot be computed{cause}", self.label(id))))
    }

    fn warning(
        &self,
        subject: usize,
        topic: Topic,
        example: &[u8],
        samples: &[Arc<Sample>],
    ) -> Option<Warning> {
        const CASTS: &str = "write TRY_CAST(… AS DECIMAL) or TRY_CAST(… AS TIMESTAMP), or …::TEXT if bytes are meant";
        const BROKEN: &str =
            "look for NaN, a raw tab or a missing end in its _value, and write it again";
        let (remarks, value, name, field) = (
            &self.findings.remarks,
            quoted(example),
            self.label(subject),
            self.field_name(subject),
        );
        let seen = self.seen(subject, samples);
        let (code, message) = match topic {
            Topic::Spellings | Topic::IdAsNumber if self.has_types => return None,
            Topic::Broken => {
                let message = format!(
                    "all fields counted as null in {} without valid JSON, such as {value}: {BROKEN}",
                    counted(remarks.broken_rows, "row")
                );
                let error = SqlState::INVALID_TEXT_REPRESENTATION.error(format!(
                    "the row '{}' has no valid JSON: {BROKEN}, or leave it out by a condition on _key",
                    String::from_utf8_lossy(example)
                ));
                return Some(
                    Warning::new("broken_records", remarks.broken_rows, message).or_error(error),
                );
            }
            // Among numbers, times or flags it is a gap.
            Topic::EmptyText
                if seen.is_none_or(|seen| {
                    seen.readings.is_empty() || seen.readings.contains(&None)
                }) =>
            {
                (
                    "empty_text",
                    format!(
                        "the empty text '' in {field} counted as null: end the statement with SETTINGS empty_text = 'value' as the standard has it, or with SETTINGS empty_text = 'null' to keep this result without the warning"
                    ),
                )
            }
            // Prices have the same places in all rows, and a column of ids has other text.
            Topic::IdAsNumber
                if self.fields.get(subject) != Some(&Field::Value)
                    && match is_hexadecimal(example) {
                        true => seen?.readings.contains(&None),
                        false => seen?.places.iter().any(|own| Some(*own) != places(example)),
                    } =>
            {
                (
                    "several_spellings",
                    format!(
                        "{value} in {field} was read as a number, which has other spellings too: write {field}::TEXT for ids and versions, or else {field}::DECIMAL"
                    ),
                )
            }
            Topic::UnequalWord(need)
                if !self.has_types
                    && self
                        .compared_field(subject)
                        .and_then(|field| self.seen(field, samples))
                        .is_some_and(|seen| seen.readings.contains(&Some(need))) =>
            {
                return None;
            }
            Topic::Placeholder
                if remarks.example(subject, Topic::Spelled).is_some()
                    && remarks.example(subject, Topic::FirstLayout)
                        == remarks.example(subject, Topic::LastLayout)
                    && remarks.example(subject, Topic::Typed).is_none() =>
            {
                (
                    "text_order",
                    format!(
                        "in {name}, {value} was ordered among numbers or times by its bytes: {CASTS}"
                    ),
                )
            }
            Topic::Mismatch(need) | Topic::UnequalWord(need) => (
                "type_mismatch",
                format!(
                    "in {name}, values of different types counted as unequal; {value} {}",
                    self.advice(need, example)
                ),
            ),
            Topic::Spellings => (
                "several_spellings",
                format!(
                    "in {name}, spellings of {value} counted as different values: cast them to DECIMAL, TIMESTAMP or BOOLEAN, or to TEXT if they do differ"
                ),
            ),
            Topic::FormattedDate => (
                "text_order",
                format!(
                    "in {name}, {value} was compared as text and not as a date: write a constant like '2026-11-08', read a field as in strptime(…, '%m/%d/%Y'), or write …::TEXT if bytes are meant"
                ),
            ),
            Topic::FormattedNumber => (
                "text_order",
                format!(
                    "in {name}, {value} was compared as text and not as a number: store it without units and separators, or write …::TEXT if bytes are meant"
                ),
            ),
            Topic::ByteOrder => {
                ("text_order", format!("in {name}, {value} was compared by its bytes: {CASTS}"))
            }
            Topic::FirstLayout => {
                let other = quoted(
                    remarks
                        .example(subject, Topic::LastLayout)
                        .filter(|other| *other != example)?,
                );
                (
                    "text_order",
                    format!(
                        "{name} was ordered by its bytes, which can be wrong for texts such as {value} and {other}: {CASTS}"
                    ),
                )
            }
            Topic::Word
                if remarks.example(subject, Topic::Typed).is_some()
                    && self.sorted.contains(&subject) =>
            {
                (
                    "text_order",
                    format!(
                        "in {name}, text such as {value} counted as greater than all numbers and times: {CASTS}"
                    ),
                )
            }
            Topic::Invalid(need)
                if !self.has_types
                    && !self.findings.invalid.contains_key(&subject)
                    && let Some(Expr::Call(Op::IsNull | Op::Coalesce, _)) =
                        self.program.0.get(subject) =>
            {
                (
                    "invalid_values",
                    format!(
                        "in {name}, a value that cannot be computed counted as a missing one; {value} {}",
                        advice(need, example)
                    ),
                )
            }
            Topic::ArrayLength => (
                "array_length",
                format!(
                    "length counted the characters of arrays such as {value}: write array_length(…) for their elements, or length(…::TEXT)"
                ),
            ),
            Topic::NoCapital => (
                "unchanged_letter",
                format!(
                    "upper left a letter of {value} as it is, because its capital is several letters: use lower to compare texts"
                ),
            ),
            Topic::EmptyText
            | Topic::IdAsNumber
            | Topic::Invalid(_)
            | Topic::Typed
            | Topic::Spelled
            | Topic::Placeholder
            | Topic::Word
            | Topic::Row
            | Topic::LastLayout => return None,
        };
        Some(Warning::new(code, 0, message))
    }

    fn compared_field(&self, comparison: ExprId) -> Option<usize> {
        self.program.0[*self.program.0.get(comparison)?.arguments().first()?].field()
    }
}
