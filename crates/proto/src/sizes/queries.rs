//! Limits on the messages about running queries.

use super::bound::Bound::{Bytes, Items};
use super::bound::FieldLimit;
use isotherm_types::limits::{QUERIES_LISTED_MAX, QUERY_TAG_BYTES_MAX, STATEMENT_COSTS_MAX};

const RUNNING: &str = "crates/serve/gateway/src/running.rs";
const COSTS: &str = "crates/serve/gateway/src/statement_costs.rs";

pub(super) const FIELDS: &[FieldLimit] = &[
    ("isotherm.internal.v1.QueryTag.user", Bytes(QUERY_TAG_BYTES_MAX), RUNNING),
    ("isotherm.internal.v1.QueryTag.text", Bytes(QUERY_TAG_BYTES_MAX), RUNNING),
    ("isotherm.internal.v1.ListQueriesRequest.user", Bytes(QUERY_TAG_BYTES_MAX), RUNNING),
    ("isotherm.internal.v1.CancelQueryRequest.user", Bytes(QUERY_TAG_BYTES_MAX), RUNNING),
    ("isotherm.internal.v1.ListQueriesResponse.queries", Items(QUERIES_LISTED_MAX), RUNNING),
    ("isotherm.internal.v1.ListQueriesResponse.costs", Items(STATEMENT_COSTS_MAX), COSTS),
    ("isotherm.internal.v1.StatementCost.user", Bytes(QUERY_TAG_BYTES_MAX), RUNNING),
    ("isotherm.internal.v1.StatementCost.text", Bytes(QUERY_TAG_BYTES_MAX), RUNNING),
];
