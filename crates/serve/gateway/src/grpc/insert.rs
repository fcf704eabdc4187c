//! `Insert` of the public API.

use super::admission::AdmittedCall;
use super::lists::check_count;
use super::query::value_of;
use super::refusal::{failure_of, invalid};
use super::transact::ResponseBudget;
use crate::Inserted;
use crate::authorize::Authorized;
use crate::execute::Gateway;
use crate::request::Now;
use isotherm_client::has_met_overload;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_plan::value::Value;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::insert_outcome::Kind;
use isotherm_transport::Principal;
use isotherm_types::limits::{self, OUTCOME_BYTES_MAX, REQUEST_BYTES_MAX, SQL_NAME_BYTES_MAX};
use prost::Message;
use tonic::{Request, Status};

pub(super) async fn run(
    gateway: &Gateway,
    mut request: Request<pb::InsertRequest>,
) -> Result<pb::InsertResponse, Status> {
    let (sender, call) = (Principal::of(&request), AdmittedCall::take(&mut request)?);
    Authorized::precheck(&Now, &sender)?;
    check_count(request.get_ref().encoded_len(), REQUEST_BYTES_MAX, "bytes")?;
    let pb::InsertRequest { table, columns, rows } = request.into_inner();
    if rows.is_empty() {
        return Err(invalid("the request is empty: give at least one row"));
    }
    if columns.iter().chain([&table]).any(|name| name.len() > SQL_NAME_BYTES_MAX) {
        return Err(invalid(format!("a name has at most {SQL_NAME_BYTES_MAX} bytes")));
    }
    let (mut converted, mut mistakes) = (Vec::with_capacity(rows.len()), Vec::new());
    for row in rows {
        mistakes.push(values_of(row, &columns).map(|values| converted.push(values)).err());
    }
    let inserted = gateway.insert(&table, &columns, converted, &sender).await;
    let failed = inserted.as_ref().map_or(mistakes.len(), |all| {
        all.iter().filter(|one| matches!(one, Inserted::Failed(_))).count()
    });
    call.note_end(failed * 2 > mistakes.len() && has_met_overload());
    let (mut inserted, mut budget) = (inserted?.into_iter(), ResponseBudget::default());
    let outcomes = mistakes.into_iter().map(|mistake| {
        let one = mistake.map(Inserted::Invalid).or_else(|| inserted.next());
        pb::InsertOutcome { kind: one.map(|one| outcome(one, &mut budget)) }
    });
    Ok(pb::InsertResponse { outcomes: outcomes.collect() })
}

/// `None` stands for the default of a column.
fn values_of(row: pb::InsertRow, columns: &[String]) -> Result<Vec<Option<Value>>, PgError> {
    if row.values.len() != columns.len() {
        let why = format!("the row has {} values for {} columns", row.values.len(), columns.len());
        return Err(SqlState::SYNTAX_ERROR.error(why));
    }
    let convert = |(value, column): (pb::SqlValue, &String)| match value_of(value) {
        // As an input text, 0.5 is refused by a column of whole numbers. As a number it would be rounded.
        Ok(Value::Number(number)) => Ok(Some(Value::Text(number.to_string().into()))),
        Ok(value) => Ok(Some(value)),
        Err(expected) => Err(SqlState::INVALID_TEXT_REPRESENTATION
            .error(format!("the value of {column} is not {expected}"))),
    };
    let values = row.values.into_iter().zip(columns).map(convert);
    let mut values = values.collect::<Result<Vec<_>, _>>()?;
    for index in row.defaults {
        let why = || format!("the row has no value {index} that a default could replace");
        *values.get_mut(index as usize).ok_or_else(|| SqlState::SYNTAX_ERROR.error(why()))? = None;
    }
    Ok(values)
}

fn outcome(inserted: Inserted, budget: &mut ResponseBudget) -> Kind {
    let mut bounded = |mut text: String| {
        limits::cut_to(&mut text, OUTCOME_BYTES_MAX);
        if budget.takes(text.len()) { text } else { String::new() }
    };
    match inserted {
        Inserted::Stored(ts) => Kind::Stored(ts.get()),
        Inserted::Duplicate => Kind::Duplicate(true),
        Inserted::OverLimit(over) => Kind::OverLimit(pb::OverLimit {
            counter: bounded(over.counter),
            remaining: over.remaining,
            message: bounded(over.message),
        }),
        Inserted::Invalid(error) => Kind::Invalid(pb::InvalidRow {
            sqlstate: error.state.0.to_owned(),
            message: bounded(error.message),
        }),
        Inserted::Failed(error) => {
            let failure = failure_of(&error.into());
            Kind::Failure(pb::WriteFailure { message: bounded(failure.message), ..failure })
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_proto::v1::sql_value;

    fn converted(numbers: &[&str], defaults: &[u32]) -> Result<Vec<Option<Value>>, &'static str> {
        let number =
            |digits: &&str| pb::SqlValue { kind: Some(sql_value::Kind::Number((*digits).into())) };
        let values = numbers.iter().map(number).collect();
        let row = pb::InsertRow { values, defaults: defaults.to_vec() };
        values_of(row, &["a".to_owned(), "b".to_owned()]).map_err(|error| error.state.0)
    }

    #[test]
    fn row_needs_one_readable_value_for_each_column() {
        let five = Some(Value::Text("5".to_owned().into()));
        assert_eq!(converted(&["5.0", "0"], &[1]).unwrap(), [five, None]);
        assert_eq!(converted(&["5"], &[]).unwrap_err(), "42601");
        assert_eq!(converted(&["5", "0"], &[2]).unwrap_err(), "42601");
        assert_eq!(converted(&["5", "nan"], &[]).unwrap_err(), "22P02");
    }
}
