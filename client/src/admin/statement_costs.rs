//! What the SQL statements of a cluster have cost. Each node knows those that it has coordinated.

use super::Admin;
use super::queries::Answers;
use crate::ClientError;
use isotherm_proto::internal as pb;
use isotherm_types::NodeId;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// The sums over the ended runs of one statement of one user.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StatementCost {
    /// `None` in a cluster without certificates.
    pub user: Option<String>,
    /// The first 1,024 bytes of its text, which can have any characters.
    pub text: String,
    /// How often it ran, whether or not it succeeded.
    pub runs: u64,
    /// The time of all runs, with their waits.
    pub total: Duration,
    /// The time of the longest run.
    pub longest: Duration,
    /// The rows that all runs have read.
    pub rows_read: u64,
}

/// The statements that the nodes remember.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StatementList {
    /// The highest total time first.
    pub statements: Vec<StatementCost>,
    /// The nodes whose statements are missing, each with the reason.
    pub missing: Vec<(NodeId, String)>,
}

impl Admin<'_> {
    /// The costs of the statements of one `user`, or of all. A caller who is no administrator always gets its own.
    pub async fn statement_costs(&self, user: Option<&str>) -> Result<StatementList, ClientError> {
        let answers = self.ask_about_queries(|mut rpc, cluster_id| {
            let user = user.map(str::to_owned);
            let request = pb::ListQueriesRequest { cluster_id, user, wants_costs: true };
            async move { rpc.list_queries(request).await }
        });
        Ok(merge(answers.await?))
    }
}

fn merge(answers: Answers<pb::ListQueriesResponse>) -> StatementList {
    let (mut found, mut missing) = (BTreeMap::<_, StatementCost>::new(), Vec::new());
    for (node, answer) in answers {
        for cost in answer.map_err(|why| missing.push((node, why))).unwrap_or_default().costs {
            let user = Some(cost.user).filter(|user| !user.is_empty());
            let sum = found.entry((user, cost.text)).or_default();
            sum.runs = sum.runs.saturating_add(cost.runs);
            sum.total = sum.total.saturating_add(Duration::from_micros(cost.total_micros));
            sum.longest = sum.longest.max(Duration::from_micros(cost.longest_micros));
            sum.rows_read = sum.rows_read.saturating_add(cost.rows_read);
        }
    }
    let mut statements: Vec<_> =
        found.into_iter().map(|((user, text), sum)| StatementCost { user, text, ..sum }).collect();
    statements.sort_by_key(|cost| Reverse(cost.total));
    StatementList { statements, missing }
}
