//! Tells a misspelled table or column from one that only has no rows here.

use crate::error::{SqlError, excerpt};
use crate::sample::Sample;
use crate::span::Keys;
use crate::warning::counted;
use isotherm_pgtypes::SqlState;
use isotherm_plan::batch::{Field, Step};
use isotherm_schema::Tables;
use isotherm_types::KeyRange;

/// A table that is not declared. It exists if it has a key.
#[derive(Debug, Clone)]
pub struct Undeclared {
    /// All keys of the table, whichever of them the statement reads.
    pub span: KeyRange,
    /// The error of the statement if the table has no key.
    pub error: SqlError,
}

impl Undeclared {
    /// `None` if the keys are those of a declared table, or all keys.
    pub(crate) fn of(keys: &Keys, namespace: &[u8], tables: &Tables) -> Option<Self> {
        let span = keys.table_span.clone().filter(|_| keys.declared.is_none())?;
        let prefix = &span.start()[namespace.len()..];
        let shares_keys =
            |own: Vec<u8>| !own.is_empty() && (own.starts_with(prefix) || prefix.starts_with(&own));
        if prefix.is_empty()
            || tables.within(namespace).any(|own| shares_keys(own.1.key().prefix()))
        {
            return None;
        }
        let prefix = excerpt(String::from_utf8_lossy(prefix));
        let name = prefix.strip_suffix('/').unwrap_or(&prefix);
        let error = SqlState::UNDEFINED_TABLE.error(format!(
            "the table \"{name}\" does not exist: it is not declared, and no key begins with \"{prefix}\"; SHOW TABLES lists the tables in their letter case, and `isotherm table create` declares one that may be empty"
        ));
        Some(Self { span, error: error.into() })
    }
}

fn steps(field: &Field) -> &[Step] {
    if let Field::Path(steps, _) = field { steps } else { &[] }
}

/// Whether a row of the sample has the field, or the array of which it is an element.
pub(crate) fn is_in_sample(field: &Field, sample: &Sample) -> bool {
    let elements = steps(field).iter().rev().take_while(|step| step.name().is_none()).count();
    let path = &steps(field)[..steps(field).len() - elements];
    let fits = |(step, name): (&Step, &Vec<u8>)| match step {
        Step::AnyCase(own) => own.eq_ignore_ascii_case(name),
        other => other.name() == Some(&name[..]),
    };
    sample.paths().any(|own| own.len() == path.len() && path.iter().zip(own).all(fits))
}

/// The error for a field that no row has, and that the statement spells as `name`. `rows_read` is set if only a part of the
/// table was read.
pub(crate) fn column(
    (name, field): (&str, &Field),
    rows_read: Option<u64>,
    advice: Option<String>,
) -> SqlError {
    let spelled = |step: &Step| match step {
        Step::AnyCase(name) => format!(".{}", String::from_utf8_lossy(name)),
        Step::Exact(name) => format!(".\"{}\"", String::from_utf8_lossy(name).replace('"', "\"\"")),
        Step::Index(position) => format!("[{position}]"),
    };
    let path = excerpt(String::from_iter(steps(field).iter().map(spelled)));
    let what = match rows_read {
        None => format!("no row has the column {name}"),
        Some(rows) => format!(
            "the column {name} is neither in the {} read nor in the first rows of the table",
            counted(rows, "row")
        ),
    };
    let advice = advice.map(|own| format!("; {own}")).unwrap_or_default();
    let why = format!("{what}{advice}; for a field that all rows may lack, write _value{path}");
    SqlState::UNDEFINED_COLUMN.error(why).into()
}

/// The error for a field that `*` would leave out.
pub(crate) fn unlisted(name: &str) -> SqlError {
    SqlError::new(format!(
        "* stands for the fields of the first rows, and would leave out \"{}\", which only later rows have: name the columns, or select _value",
        excerpt(name)
    ))
}
