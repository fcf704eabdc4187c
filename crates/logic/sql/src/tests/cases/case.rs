//! Compares the answer to one statement with what a file expects.

use crate::tests::table::{Answer, DIVIDED, Division, SPILLED, Table, WHOLE, shown};
use crate::{Context, Mode, Statement, Warning};
use isotherm_pgtypes::{
    Datum, Description, PgError, Scalar, Type, WireFormat, Zone, decode, encode,
};

use isotherm_plan::value::{Exact, Rounding, Value};
use std::iter::{once, zip};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Stands for the empty text, since an empty line ends a record.
pub const EMPTY: &str = "(empty)";
pub const TYPES: &str = "BDIRT?";
const ERROR_BYTES_MAX: usize = 999;

pub struct Case<'a> {
    pub sql: String,
    pub context: Context,
    pub names: Option<&'a str>,
    /// The texts of the parameters in PostgreSQL's dialect.
    pub bound: Vec<&'a str>,
    pub description: Option<&'a str>,
    pub span: Option<&'a str>,
    pub expected: Expected<'a>,
}

pub enum Expected<'a> {
    /// One of [`TYPES`] for each column, and a line for each row and then for each warning.
    Rows { types: &'a str, lines: Vec<&'a str> },
    /// A part of the message.
    Error(String),
}

impl Case<'_> {
    pub fn check(&self, table: &Table) -> Result<(), String> {
        // Otherwise a panic would name no case, and hide the failures of the others.
        catch_unwind(AssertUnwindSafe(|| {
            let names_its_way = self.sql.starts_with("EXPLAIN ANALYZE");
            for division in
                once(WHOLE).chain(DIVIDED).filter(|own| !(names_its_way && *own == SPILLED))
            {
                self.check_answer(table, division).map_err(|why| match division {
                    WHOLE => why,
                    _ => format!("with the rows divided by {division:?}: {why}"),
                })?;
            }
            self.check_names(table)?;
            self.check_description(table)?;
            self.check_fixed_types(table)?;
            self.check_span(table)
        }))
        .unwrap_or_else(|_| Err("it panicked".to_owned()))
    }

    fn bind(&self, table: &Table) -> crate::error::Result<(Description, Context)> {
        let zone = self.zone()?;
        table.bind(&self.sql, self.context.clone(), |at, kind| match self.bound.get(at) {
            None | Some(&"NULL") => Ok(Datum::NULL),
            Some(text) => Ok(decode(kind, WireFormat::Text, text.as_bytes(), &zone)?),
        })
    }

    fn zone(&self) -> Result<Zone, PgError> {
        let name = self.context.postgres.as_ref().and_then(|own| own.zone.as_deref());
        name.map_or(Ok(Zone::default()), Zone::named)
    }

    /// With expected types, the values are compared as the port sends them.
    fn encoded(&self, mut answer: Answer, table: &Table) -> Result<Answer, PgError> {
        if self.description.is_none() {
            return Ok(answer);
        }
        let columns = self.bind(table)?.0.columns;
        for (value, column) in answer
            .rows
            .iter_mut()
            .flat_map(|row| zip(row, &columns))
            .filter(|(value, _)| !value.is_null())
        {
            let mut text = Vec::new();
            encode(column.kind, WireFormat::Text, &value.clone().into(), &self.zone()?, &mut text)?;
            *value = Value::text(text);
        }
        Ok(answer)
    }

    fn context(&self, table: &Table) -> crate::error::Result<Context> {
        if self.bound.is_empty() { Ok(self.context.clone()) } else { Ok(self.bind(table)?.1) }
    }

    fn check_description(&self, table: &Table) -> Result<(), String> {
        let Some(expected) = self.description.filter(|_| self.context.postgres.is_some()) else {
            return Ok(());
        };
        let Description { parameters, columns } = self.bind(table).map_err(|error| error.0)?.0;
        let lists = [parameters, columns.iter().map(|own| own.kind).collect()];
        let lists = lists
            .iter()
            .filter(|all| !all.is_empty())
            .map(|all| Vec::from_iter(all.iter().map(ToString::to_string)).join(", "));
        compare_types(&Vec::from_iter(lists).join(" -> "), expected)
    }

    /// In the native dialect, every value has the type that the statement fixes for its column.
    fn check_fixed_types(&self, table: &Table) -> Result<(), String> {
        let (Ok(answer), None) = (self.answer(table, WHOLE), &self.context.postgres) else {
            return Ok(());
        };
        let statement =
            Statement::parse(&self.sql, self.context.clone()).map_err(|error| error.0)?;
        let cursor = table.plan(&statement).map_err(|error| error.0)?;
        let types = if statement.mode() == Mode::Rows { cursor.column_types() } else { &[] };
        for (value, kind) in answer.rows.iter().flat_map(|row| zip(row, types)) {
            if let Some(kind) = kind.filter(|kind| !fits(value, *kind)) {
                return Err(format!("{value:?} does not fit the fixed type {kind}"));
            }
        }
        let name = |kind: &Option<Type>| kind.map_or("?".to_owned(), |own| own.to_string());
        let found = Vec::from_iter(types.iter().map(name)).join(", ");
        self.description.map_or(Ok(()), |expected| compare_types(&found, expected))
    }

    /// In PostgreSQL's dialect each error begins with its code.
    fn answer(&self, table: &Table, division: Division) -> Result<Answer, String> {
        let answer = self
            .context(table)
            .and_then(|context| table.answer(&self.sql, context, division)?.checked());
        if self.context.postgres.is_none() {
            return answer.map_err(|error| error.0);
        }
        let coded = |error: PgError| format!("{}: {error}", error.state.0);
        let answer = answer.map_err(|error| coded(error.into()))?;
        self.encoded(answer, table).map_err(coded)
    }

    fn check_names(&self, table: &Table) -> Result<(), String> {
        let Some(expected) = self.names else { return Ok(()) };
        let cursor = self
            .context(table)
            .and_then(|context| Statement::parse(&self.sql, context))
            .and_then(|statement| table.plan(&statement));
        let found = cursor.map_err(|error| error.0)?.columns().join(", ");
        if found == expected { Ok(()) } else { Err(format!("the names are {found}")) }
    }

    fn check_answer(&self, table: &Table, division: Division) -> Result<(), String> {
        match (self.answer(table, division), &self.expected) {
            (Ok(answer), Expected::Rows { types, lines }) => {
                check_lines(&answer, lines).and_then(|()| check_types(&answer, types))
            }
            (Ok(_), Expected::Error(_)) => Err("it was not refused".to_owned()),
            (Err(error), _) if error.len() > ERROR_BYTES_MAX => {
                Err(format!("the error has more than {ERROR_BYTES_MAX} bytes: {error}"))
            }
            (Err(error), Expected::Error(part)) if error.contains(part) => Ok(()),
            (Err(error), _) => Err(format!("unexpected error: {error}")),
        }
    }

    fn check_span(&self, table: &Table) -> Result<(), String> {
        let Some(expected) = self.span else { return Ok(()) };
        let statement = self
            .context(table)
            .and_then(|context| Statement::parse(&self.sql, context))
            .map_err(|error| error.0)?;
        let found = statement.spans().into_iter().map(|span| {
            format!("\"{}\" \"{}\"", span.start().escape_ascii(), span.end().escape_ascii())
        });
        let found = found.reduce(|all, next| format!("{all}, {next}")).unwrap_or("none".to_owned());
        if found == expected { Ok(()) } else { Err(format!("the span is {found}")) }
    }
}

fn compare_types(found: &str, expected: &str) -> Result<(), String> {
    let found = found.replace(" with time zone", "tz").replace(" without time zone", "");
    if found == expected { Ok(()) } else { Err(format!("the types are {found}")) }
}

fn fits(value: &Value, kind: Type) -> bool {
    match (value, kind.scalar) {
        (Value::Number(number), Scalar::Numeric) => kind
            .scale
            .is_none_or(|scale| number.rounded(scale.into(), Rounding::Nearest) == *number),
        (Value::Time(time), Scalar::Date) => time.is_date(),
        // A local time is sent as text.
        (Value::Text(_), Scalar::Date) => value.to_time().is_some_and(|time| time.is_date()),
        (Value::Time(_), Scalar::Timestamp) => true,
        (_, Scalar::Text | Scalar::Json | Scalar::Timestamp) => has_type(value, 'T'),
        (_, Scalar::Int8) => has_type(value, 'I'),
        (_, Scalar::Bool) => has_type(value, 'B'),
        (_, Scalar::TimestampTz) => has_type(value, 'D'),
        _ => value.is_null(),
    }
}

fn cell(value: &Value) -> String {
    match shown(value).as_str() {
        "" => EMPTY.to_owned(),
        text => text.replace('\t', r"\t").replace('\n', r"\n"),
    }
}

fn check_lines(answer: &Answer, expected: &[&str]) -> Result<(), String> {
    let Answer { rows, warnings, .. } = answer;
    let mut found =
        Vec::from_iter(rows.iter().map(|row| Vec::from_iter(row.iter().map(cell)).join("\t")));
    let head = |warning: &Warning| format!("warning {} {}", warning.code, warning.count);
    if expected.len() == rows.len() + warnings.len()
        && found == expected[..rows.len()]
        && zip(warnings, &expected[rows.len()..]).all(|(warning, line)| {
            let (start, part) = line.split_once(": ").unwrap_or((line, ""));
            start == head(warning) && warning.message.contains(part)
        })
    {
        return Ok(());
    }
    found.extend(warnings.iter().map(|warning| format!("{}: {}", head(warning), warning.message)));
    Err(format!("expected:\n{}\nfound:\n{}", expected.join("\n"), found.join("\n")))
}

pub fn has_type(value: &Value, letter: char) -> bool {
    match (value, letter) {
        (Value::Number(number), 'I') => {
            number.remainder(&Exact::new(1, 0)).is_some_and(|rest| rest.sign().is_eq())
        }
        (Value::Bool(_), 'B')
        | (Value::Time(_), 'D')
        | (Value::Number(_), 'R')
        | (Value::Text(_), 'T')
        | (Value::Null, _)
        | (_, '?') => true,
        _ => false,
    }
}

fn check_types(answer: &Answer, types: &str) -> Result<(), String> {
    if types.len() != answer.columns {
        return Err(format!("the number of columns is {}", answer.columns));
    }
    for (value, letter) in answer.rows.iter().flat_map(|row| zip(row, types.chars())) {
        if !has_type(value, letter) {
            return Err(format!("{value:?} is not of type {letter}"));
        }
    }
    Ok(())
}
