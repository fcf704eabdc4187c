//! What the statements that this node has coordinated have cost, by user and text. It is only in memory.

use isotherm_types::limits::STATEMENT_COSTS_MAX;
use std::time::Duration;

/// The sums over the runs of one text by one user.
#[derive(Debug, Clone, Default)]
#[allow(missing_docs)]
pub struct StatementCost {
    pub user: String,
    pub text: String,
    pub runs: u64,
    pub total_micros: u64,
    pub longest_micros: u64,
    pub rows_read: u64,
}

/// The statement that ran last is at the end.
#[derive(Default)]
pub(crate) struct StatementCosts(Vec<StatementCost>);

impl StatementCosts {
    /// Counts a run that has ended.
    pub(crate) fn add(&mut self, user: &str, text: &str, took: Duration, rows_read: u64) {
        let mut cost = match self.0.iter().rposition(|of| of.text == text && of.user == user) {
            Some(at) => self.0.remove(at),
            None => StatementCost { user: user.into(), text: text.into(), ..Default::default() },
        };
        let micros = took.as_micros() as u64;
        cost.runs += 1;
        cost.total_micros = cost.total_micros.saturating_add(micros);
        cost.longest_micros = cost.longest_micros.max(micros);
        cost.rows_read = cost.rows_read.saturating_add(rows_read);
        self.0.push(cost);
        // The cheapest of the older half goes. So a costly statement outlasts a flood of texts, and a new one has time to add up.
        if self.0.len() > STATEMENT_COSTS_MAX
            && let Some(at) = (0..STATEMENT_COSTS_MAX / 2).min_by_key(|at| self.0[*at].total_micros)
        {
            self.0.remove(at);
        }
    }

    /// The costs of the statements of one `user`, or of all users.
    pub(crate) fn of(&self, user: Option<&str>) -> Vec<StatementCost> {
        self.0.iter().filter(|of| user.is_none_or(|user| user == of.user)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn costly_and_frequent_statements_outlast_a_flood_of_texts() {
        let mut costs = StatementCosts::default();
        costs.add("ada", "costly", Duration::from_micros(900), 7);
        for number in 0..1000 {
            costs.add("bob", &number.to_string(), Duration::from_micros(50), 0);
            if number >= 990 {
                costs.add("ada", "frequent", Duration::from_micros(1), 2);
            }
        }
        assert_eq!(costs.of(None).len(), STATEMENT_COSTS_MAX);
        let sums = |of: &StatementCost| (of.runs, of.total_micros, of.longest_micros, of.rows_read);
        let found: Vec<_> = costs.of(Some("ada")).iter().map(sums).collect();
        assert_eq!(found, [(1, 900, 900, 7), (10, 10, 1, 20)]);
    }
}
