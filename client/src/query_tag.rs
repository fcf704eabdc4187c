//! What the parts and attempts of one query have in common.

use isotherm_proto::internal as pb;

/// Identifies a query on every node that works on it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueryTag {
    /// 0: it has none yet.
    pub id: u64,
    /// Empty without a user.
    pub user: String,
    /// The beginning of its text.
    pub text: String,
    /// The time since it began.
    pub age_ms: u64,
}

impl From<pb::QueryTag> for QueryTag {
    fn from(pb::QueryTag { id, user, text, age_ms }: pb::QueryTag) -> Self {
        Self { id, user, text, age_ms }
    }
}

impl From<QueryTag> for pb::QueryTag {
    fn from(QueryTag { id, user, text, age_ms }: QueryTag) -> Self {
        Self { id, user, text, age_ms }
    }
}
