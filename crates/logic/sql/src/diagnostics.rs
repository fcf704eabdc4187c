//! Turns the diagnostics of a scan into errors and warnings. Each error quotes a value, names its row if that is known, and
//! says what to do.

use crate::emit::Labels;
use crate::error::{Result, SqlError, excerpt};
use crate::planner::Planned;
use crate::sample::{Sample, SampledField, places};
use crate::warning::Warning;
use isotherm_pgtypes::SqlState;
use isotherm_plan::batch::{Cell, Field};
use isotherm_plan::diagnostics::{Need, Topic};
use isotherm_plan::expr::{Comparison, Expr, ExprId, Op, Program};
use isotherm_plan::sink::Function;
use isotherm_plan::sink::Ranking;
use isotherm_plan::value::{TextKind, Value, is_hexadecimal};
use isotherm_plan::{ScanReport, Sink};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A program over rows or over groups, together with its scan report.
pub(crate) struct Reviewed<'a> {
    program: &'a Program,
    labels: &'a Labels,
    /// The sorted expressions in which text is ordered after numbers.
    sorted: Vec<ExprId>,
    /// Empty for a program over groups.
    fields: &'a [Field],
    field_names: &'a [Option<String>],
    report: &'a ScanReport,
    /// The fields that are only operands of arithmetic, so that their spellings do not matter.
    operands: Option<&'a BTreeSet<usize>>,
    /// The fields in which two spellings of a number would be taken for one value.
    identities: Option<&'a BTreeSet<usize>>,
    /// The length of the namespace with which each key starts.
    namespace_bytes: usize,
    /// Set in PostgreSQL's dialect, where the type of a column decides what a text stands for.
    pub has_types: bool,
}

fn quoted(example: &[u8]) -> String {
    format!("'{}'", excerpt(String::from_utf8_lossy(example)))
}

const EMPTY_ADVICE: &str =
    "write nullif(…, ''), or end the statement with SETTINGS empty_text = 'null'";

/// Whether the other values of the column decide if this diagnostic is an error.
fn depends_on_column(topic: Topic, example: &[u8]) -> bool {
    match topic {
        Topic::IdAsNumber | Topic::UnequalWord(_) => true,
        // Only a join has this: it has found a number or a time, and its table has only words.
        Topic::Mismatch(Need::Number | Need::Time) => {
            TextKind::of(example) == TextKind::Word && !matches!(example, b"true" | b"false")
        }
        _ => false,
    }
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
        Need::LocalTime => {
            "has an offset, which a timestamp would lose: store it without one, or declare the column as timestamptz"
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

/// Like [`advice`] for PostgreSQL's dialect, where only a cast to text gets around the type of a field.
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
        of_rows: &'a ScanReport,
        of_groups: &'a ScanReport,
    ) -> impl Iterator<Item = Self> {
        let groups = planned.finish.as_ref().map(|(finish, labels)| Self {
            has_types: planned.has_types,
            ..Self::of_computed(&finish.program, &finish.ranking, labels, of_groups)
        });
        [Self::of_rows(planned, of_rows)].into_iter().chain(groups)
    }

    pub fn of_rows(planned: &'a Planned, report: &'a ScanReport) -> Self {
        let Planned { plan, labels, field_names, .. } = planned;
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
        Self {
            program: &plan.program,
            labels,
            sorted,
            fields: &plan.fields,
            field_names,
            report,
            operands: Some(&planned.operands),
            identities: Some(&planned.identities),
            namespace_bytes: planned.namespace_bytes.unwrap_or(0),
            has_types: planned.has_types,
        }
    }

    /// For a program that reads no stored fields.
    pub fn of_computed(
        program: &'a Program,
        ranking: &'a Ranking,
        labels: &'a Labels,
        report: &'a ScanReport,
    ) -> Self {
        Self {
            program,
            labels,
            sorted: ranking.sorted(program).collect(),
            fields: &[],
            field_names: &[],
            report,
            operands: None,
            identities: None,
            namespace_bytes: 0,
            has_types: false,
        }
    }

    /// Whether [`Self::check`] needs samples, because an error depends on the other values of a column.
    pub fn needs_sample(&self) -> bool {
        self.report.diagnostics.iter().any(|(_, topic, example)| depends_on_column(topic, example))
            || self.compared_versions().next().is_some()
    }

    /// Whether the check fails regardless of the samples, with an error that should name the key of a row.
    pub fn fails_at_a_row(&self) -> bool {
        let fails = |(subject, topic, example)| {
            !matches!(topic, Topic::Broken)
                && !depends_on_column(topic, example)
                && self.judge(subject, topic, example, &[]).is_err()
        };
        !self.report.invalid.is_empty() || self.report.diagnostics.iter().any(fails)
    }

    /// Fails for the first value that makes the result wrong. The first of the `samples` that has a field shows its other
    /// values.
    pub fn check(&self, samples: &[Arc<Sample>]) -> Result<Vec<Warning>> {
        if let Some(id) = self.report.invalid.keys().next() {
            return Err(self.invalid(*id));
        }
        let is_sampled_id = |(field, text): &(usize, &[u8])| {
            self.seen(*field, samples).is_some_and(|seen| {
                !seen.places.is_empty() && (seen.has_ids || Cell::Plain(text).may_be_id())
            })
        };
        let versions = self
            .compared_versions()
            .filter(is_sampled_id)
            .map(|(field, text)| (field, Topic::IdAsNumber, text));
        let all = self.report.diagnostics.iter().chain(versions);
        let judged = all.map(|(subject, topic, text)| self.judge(subject, topic, text, samples));
        judged.filter_map(Result::transpose).collect()
    }

    /// The fields that are compared with a text such as `'1.10'`, which also equals the number 1.1.
    fn compared_versions(&self) -> impl Iterator<Item = (usize, &'a [u8])> {
        let all =
            if self.fields.is_empty() || self.report.rows == 0 { &[] } else { &self.program.0[..] };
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

    fn seen<'s>(&self, field: usize, samples: &'s [Arc<Sample>]) -> Option<&'s SampledField> {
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

    /// The text of an expression in the statement, or else the text of its first part that has one.
    fn label(&self, id: ExprId) -> &str {
        match (self.labels.get(&id), self.program.0.get(id)) {
            (Some(label), _) => label,
            (_, Some(expr)) if let Some(first) = expr.arguments().first() => self.label(*first),
            (_, Some(Expr::Spelling(field))) => self.field_name(*field),
            (_, Some(Expr::Key { .. })) => "_key",
            _ => "an expression",
        }
    }

    fn advice(&self, need: Need, example: &[u8]) -> String {
        match need {
            _ if self.has_types => typed_advice(need, example).to_owned(),
            Need::Divisor | Need::Range => advice(need, example).to_owned(),
            _ if example.is_empty() => format!("is empty text: {EMPTY_ADVICE}"),
            _ => advice(need, example).to_owned(),
        }
    }

    fn shown_key(&self, key: &[u8]) -> String {
        String::from_utf8_lossy(key.get(self.namespace_bytes..).unwrap_or_default()).into_owned()
    }

    /// An error about the example of a diagnostic.
    fn error(&self, state: SqlState, why: String, subject: usize, topic: Topic) -> SqlError {
        let place = self.report.diagnostics.key(subject, topic).map(|key| {
            let is_declared = |expr: &Expr| matches!(expr, Expr::Call(Op::KeyMatches, _));
            let others = match self.program.0.iter().any(is_declared) {
                true => ", and `isotherm table check` lists all rows that do not fit",
                false => "",
            };
            format!("; it fails at the key '{}'{others}", self.shown_key(key))
        });
        state.error(why + &place.unwrap_or_default()).into()
    }

    fn invalid(&self, id: ExprId) -> SqlError {
        let cause =
            self.report.diagnostics.iter().find_map(|(subject, topic, example)| match topic {
                Topic::Invalid(need) if subject == id => Some((topic, need, example)),
                // `min` and `max` cannot compare such a word with numbers.
                Topic::Word | Topic::Placeholder if subject == id => {
                    Some((topic, Need::Number, example))
                }
                _ => None,
            });
        cause.map_or_else(
            || {
                // `min` and `max` have met numbers and times.
                let keys = [Topic::Typed, Topic::Spelled].map(|topic| self.report.diagnostics.key(id, topic).map(|key| self.shown_key(key)));
                let place = match keys {
                    [Some(a), Some(b)] => format!("; compare its values at the keys '{a}' and '{b}'"),
                    _ => String::new(),
                };
                let why = format!(
                    "a value of {} cannot be computed, because of a wrong type or a result out of range: leave such values out with TRY_CAST{place}",
                    self.label(id)
                );
                SqlState::DATA_EXCEPTION.error(why).into()
            },
            |(topic, need, example)| self.not_computed(id, topic, need, example),
        )
    }

    fn not_computed(&self, id: ExprId, topic: Topic, need: Need, example: &[u8]) -> SqlError {
        let state = match need {
            Need::Divisor => SqlState::DIVISION_BY_ZERO,
            Need::Range => SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
            Need::Time | Need::LocalTime | Need::Format => SqlState::INVALID_DATETIME_FORMAT,
            Need::Zone | Need::Array => SqlState::INVALID_PARAMETER_VALUE,
            Need::Number | Need::Integer | Need::Bool | Need::Uuid | Need::Json => {
                SqlState::INVALID_TEXT_REPRESENTATION
            }
            Need::Unit => SqlState::DATA_EXCEPTION,
        };
        let (name, value, advice) = (self.label(id), quoted(example), self.advice(need, example));
        let why = format!("a value of {name} cannot be computed; {value} {advice}");
        self.error(state, why, id, topic)
    }

    /// Whether the expression is a field that is ordered by its bytes although it has times. Ids can spell numbers by
    /// chance, but not times.
    fn has_times(&self, id: ExprId) -> bool {
        let example = self.report.diagnostics.example(id, Topic::FirstLayout);
        !self.fields.is_empty()
            && self.program.0.get(id).is_some_and(|expr| expr.field().is_some())
            && example.is_some_and(|text| matches!(TextKind::of(text), TextKind::Time(_)))
    }

    /// Whether the left side of an equality also has values of the type `kind`. `None` stands for words.
    fn has_fitting(&self, equality: ExprId, kind: Option<Need>, samples: &[Arc<Sample>]) -> bool {
        let seen = self.compared_field(equality).and_then(|field| self.seen(field, samples));
        self.report.diagnostics.example(equality, Topic::Typed).is_some()
            || seen.is_some_and(|seen| seen.readings.contains(&kind))
    }

    fn judge(
        &self,
        subject: usize,
        topic: Topic,
        example: &[u8],
        samples: &[Arc<Sample>],
    ) -> Result<Option<Warning>> {
        const CASTS: &str = "write TRY_CAST(… AS DECIMAL) or TRY_CAST(… AS TIMESTAMP), or …::TEXT if bytes are meant";
        let (diagnostics, value, name, field) = (
            &self.report.diagnostics,
            quoted(example),
            self.label(subject),
            self.field_name(subject),
        );
        let why = match topic {
            Topic::Spellings | Topic::IdAsNumber if self.has_types => return Ok(None),
            Topic::Broken => {
                let why = format!(
                    "the row '{}' has no valid JSON: look for NaN, a raw tab or a missing end in its _value, and write it again, or leave it out by a condition on _key",
                    self.shown_key(example)
                );
                return Err(SqlState::INVALID_TEXT_REPRESENTATION.error(why).into());
            }
            // A column of ids has other text. Varying places can be those of amounts, which are right as long as they are only shown.
            Topic::IdAsNumber
                if self.fields.get(subject) != Some(&Field::Value)
                    && self.operands.is_none_or(|all| !all.contains(&subject))
                    && self.seen(subject, samples).is_some_and(|seen| {
                        let has_text = seen.readings.contains(&None);
                        if is_hexadecimal(example) {
                            return has_text;
                        }
                        seen.places.iter().any(|own| Some(*own) != places(example))
                            && (has_text
                                || self.identities.is_none_or(|all| all.contains(&subject)))
                    }) =>
            {
                format!(
                    "{value} in {field} would be read as a number, which has other spellings too: write {field}::TEXT for ids and versions, or else {field}::DECIMAL"
                )
            }
            // A word is unequal to every number and time, so that is only a mistake if no value could be equal.
            Topic::UnequalWord(need)
                if !self.has_types && self.has_fitting(subject, Some(need), samples) =>
            {
                return Ok(None);
            }
            Topic::Mismatch(_)
                if !self.has_types
                    && depends_on_column(topic, example)
                    && self.has_fitting(subject, None, samples) =>
            {
                return Ok(None);
            }
            Topic::Placeholder | Topic::Word
                if (topic == Topic::Placeholder
                    || (self.has_times(subject) && !example.is_empty()))
                    && diagnostics.example(subject, Topic::Spelled).is_some()
                    && diagnostics.example(subject, Topic::FirstLayout)
                        == diagnostics.example(subject, Topic::LastLayout)
                    && diagnostics.example(subject, Topic::Typed).is_none() =>
            {
                format!(
                    "in {name}, {value} would be ordered among numbers or times by its bytes: {CASTS}"
                )
            }
            Topic::Mismatch(need) | Topic::UnequalWord(need) => format!(
                "in {name}, values of different types are compared; {value} {}",
                self.advice(need, example)
            ),
            Topic::Spellings => format!(
                "in {name}, spellings of {value} would count as different values: cast them to DECIMAL, TIMESTAMP or BOOLEAN, or to TEXT if they do differ"
            ),
            Topic::FormattedDate => format!(
                "in {name}, {value} would be compared as text and not as a date: write a constant like '2026-11-08', read a field as in strptime(…, '%m/%d/%Y'), or write …::TEXT if bytes are meant"
            ),
            Topic::FormattedNumber => format!(
                "in {name}, {value} would be compared as text and not as a number: store it without units and separators, or write …::TEXT if bytes are meant"
            ),
            Topic::ByteOrder => {
                format!("in {name}, {value} would be compared by its bytes: {CASTS}")
            }
            Topic::FirstLayout
                if let Some(other) = diagnostics.example(subject, Topic::LastLayout)
                    && other != example =>
            {
                // A word makes a field go by bytes, so its row is the odd one.
                let word = diagnostics.example(subject, Topic::Word);
                let word = word.filter(|word| *word != example && *word != other);
                let cause = if word.is_some() { Topic::Word } else { topic };
                let beside = word.map(|own| format!(" beside {}", quoted(own))).unwrap_or_default();
                let advice = if word.is_some_and(<[u8]>::is_empty) { EMPTY_ADVICE } else { CASTS };
                let why = format!(
                    "{name} would be ordered by its bytes, which can be wrong for texts such as {value} and {}{beside}: {advice}",
                    quoted(other)
                );
                return Err(self.error(SqlState::DATATYPE_MISMATCH, why, subject, cause));
            }
            Topic::Word
                if diagnostics.example(subject, Topic::Typed).is_some()
                    && self.sorted.contains(&subject) =>
            {
                format!(
                    "in {name}, text such as {value} would count as greater than all numbers and times: {}",
                    if example.is_empty() { EMPTY_ADVICE } else { CASTS }
                )
            }
            Topic::Placeholder
                if diagnostics.example(subject, Topic::Typed).is_some()
                    && self.sorted.contains(&subject) =>
            {
                format!(
                    "in {name}, {value} would be ordered apart from the numbers and times: write …::BOOLEAN for flags, or else TRY_CAST(… AS DECIMAL)"
                )
            }
            // `IS NULL` and `coalesce` would take the invalid value for a missing one.
            Topic::Invalid(need)
                if !self.has_types
                    && let Some(Expr::Call(Op::IsNull | Op::Coalesce, _)) =
                        self.program.0.get(subject) =>
            {
                return Err(self.not_computed(subject, topic, need, example));
            }
            Topic::ArrayLength => {
                let message = format!(
                    "length counted the characters of arrays such as {value}: write array_length(…) for their elements, or length(…::TEXT)"
                );
                return Ok(Some(Warning::new("array_length", 0, message)));
            }
            Topic::NoCapital => {
                let message = format!(
                    "upper left a letter of {value} as it is, because its capital is several letters: use lower to compare texts"
                );
                return Ok(Some(Warning::new("unchanged_letter", 0, message)));
            }
            Topic::EmptyText
            | Topic::IdAsNumber
            | Topic::Invalid(_)
            | Topic::Typed
            | Topic::Spelled
            | Topic::Placeholder
            | Topic::Word
            | Topic::Row
            | Topic::FirstLayout
            | Topic::LastLayout => return Ok(None),
        };
        Err(self.error(SqlState::DATATYPE_MISMATCH, why, subject, topic))
    }

    fn compared_field(&self, comparison: ExprId) -> Option<usize> {
        self.program.0[*self.program.0.get(comparison)?.arguments().first()?].field()
    }
}
