//! The SQL statements that join the two tables of accounts of a branch.
//!
//! Transfers change both tables, and a join reads one after the other. So its balances add up to zero only if both reads have
//! the same timestamp.

/// The tables of a branch. Their prefixes follow that of the branch.
pub(crate) const TABLES: [&str; 2] = ["checking/", "savings/"];

/// Where a join runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum JoinForm {
    /// The leaders of one table look up the rows of the other.
    Lookup,
    /// Each table is grouped in a stage of its own, and the coordinator joins the results.
    Grouped,
}

/// The key of an account. The tables take turns.
pub(crate) fn account(branch: &str, number: u64) -> String {
    format!("{branch}{}{number}", TABLES[number as usize % 2])
}

/// Its result has a row for each pair of accounts, with the key and the balance of both.
pub(crate) fn statement(branch: &str, form: JoinForm) -> String {
    let (quoted, length) = (branch.replace('"', "\"\""), branch.len());
    let (balance, grouping) = match form {
        JoinForm::Lookup => ("_value", ""),
        JoinForm::Grouped => ("sum(_value)", " GROUP BY 1"),
    };
    let [checking, savings] = TABLES.map(|table| {
        format!("SELECT _key AS id, {balance} AS balance FROM \"{quoted}{table}\"{grouping}")
    });
    format!(
        "SELECT c.id, c.balance, s.id, s.balance FROM ({checking}) AS c JOIN ({savings}) AS s \
         ON substr(c.id, 1, {length}) = substr(s.id, 1, {length})"
    )
}

/// The result of the [`statement`] over these keys and values.
pub(crate) fn pairs(branch: &str, rows: &[(String, String)]) -> Vec<Vec<String>> {
    let [checking, savings] = TABLES.map(|table| {
        let prefix = format!("{branch}{table}");
        rows.iter().filter(move |(key, _)| key.starts_with(&prefix))
    });
    let pairs = checking.flat_map(|c| savings.clone().map(move |s| [&c.0, &c.1, &s.0, &s.1]));
    pairs.map(|pair| pair.map(String::clone).into()).collect()
}
