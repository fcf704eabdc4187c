//! The SQL statement for [`Totals`], and how its rows are read.

use std::collections::BTreeMap;

use isotherm_client::{Sql, SqlValue};
use isotherm_types::KeyRange;

use crate::target::Totals;

/// Each row of its result has the name of a group, a count and a sum.
pub(crate) fn statement(span: &KeyRange, group_bytes: Option<usize>) -> Sql {
    // Keys are ASCII, so their characters are bytes.
    let (name, grouping) = match group_bytes {
        Some(bytes) => (format!("substr(_key, 1, {bytes})"), " GROUP BY 1"),
        None => ("'all'".to_owned(), ""),
    };
    let (condition, bounds) = match (span.start(), span.end()) {
        (start, end) if start.is_empty() && end.is_empty() => ("", vec![]),
        (start, end) if end.is_empty() => (" WHERE _key >= $1", vec![start]),
        (start, end) => (" WHERE _key >= $1 AND _key < $2", vec![start, end]),
    };
    let text =
        format!("SELECT {name}, count(*), coalesce(sum(_value), 0) FROM \"\"{condition}{grouping}");
    bounds.into_iter().cloned().map(SqlValue::Binary).fold(Sql::new(text), Sql::bind)
}

/// `None` if a row has another form.
pub(crate) fn read(result: &[Vec<SqlValue>], is_grouped: bool) -> Option<Totals> {
    let mut totals = Totals { groups: is_grouped.then(BTreeMap::new), ..Totals::default() };
    for row in result {
        let [name, SqlValue::Number(rows), SqlValue::Number(sum)] = &row[..] else { return None };
        let (rows, sum): (u64, i64) = (rows.parse().ok()?, sum.parse().ok()?);
        totals.rows += rows;
        totals.total += sum;
        if let Some(groups) = &mut totals.groups {
            groups.insert(name.to_string(), (rows, sum));
        }
    }
    Some(totals)
}
