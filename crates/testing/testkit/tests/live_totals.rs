//! Aggregates and statements whose results follow their rows.

use crate::common::client;
use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::shown;
use crate::watch::{patiently, public_api, received, refusal, split};
use isotherm_client::aggregate::{Figure, QueryText};
use isotherm_client::{
    AggregateOptions, Aggregated, Client, ErrorKind, KeyRange, LiveAggregate, LiveQuery, Sql,
};
use isotherm_proto::v1 as pb;
use isotherm_testkit::ProcessCluster;
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Code, Streaming};

const PREFIX: &str = "n/";

pub fn count_and_sum(prefix: &str) -> AggregateOptions {
    let query = QueryText { functions: "count,sum".to_owned(), ..QueryText::default() };
    AggregateOptions { span: KeyRange::prefix(prefix.as_bytes()), query, ..Default::default() }
}

pub fn count_and_sum_sql(prefix: &str) -> String {
    format!(r#"SELECT count(*), sum(_value) FROM "{prefix}""#)
}

/// The figures of a total without groups, as in `2 30`.
pub fn figures(total: &Aggregated) -> String {
    let figures = total.response.groups[0].figures.iter().map(|(_, figure)| match figure {
        Figure::Number(digits) => digits.clone(),
        other => format!("{other:?}"),
    });
    Vec::from_iter(figures).join(" ")
}

fn aggregate_request() -> pb::AggregateRequest {
    let span = KeyRange::prefix(PREFIX.as_bytes());
    let (start_key, end_key) = (span.start().clone(), span.end().clone());
    let figures = vec!["count".to_owned(), "sum".to_owned()];
    pb::AggregateRequest { start_key, end_key, figures, ..Default::default() }
}

fn query_request() -> pb::QueryRequest {
    pb::QueryRequest { sql: count_and_sum_sql(PREFIX), ..Default::default() }
}

/// One subscriber of each kind to the same total.
struct Subscribers {
    total: LiveAggregate,
    query: LiveQuery,
    public_total: Streaming<pb::AggregateResponse>,
    public_query: Streaming<pb::QueryResponse>,
}

impl Subscribers {
    async fn start(cluster: &ProcessCluster, client: &Client) -> Self {
        let mut kv = public_api(cluster).await;
        Self {
            total: client.watch_aggregate(count_and_sum(PREFIX)),
            query: client.watch_query(Sql::new(count_and_sum_sql(PREFIX))),
            public_total: kv.watch_aggregate(aggregate_request()).await.unwrap().into_inner(),
            public_query: kv.watch_query(query_request()).await.unwrap().into_inner(),
        }
    }

    /// Asserts that the next result of each subscriber is `expected`.
    async fn expect(&mut self, expected: &str) {
        let Self { total, query, public_total, public_query } = self;
        let all = async {
            [
                figures(&patiently(async || total.next().await).await.unwrap()),
                shown(&patiently(async || query.next().await).await.unwrap()),
                next_figures(public_total).await,
                next_values(public_query).await,
            ]
        };
        // Keep-alive messages would let the streams wait for ever.
        assert_eq!(timeout(PATIENCE, all).await.expect("no result in time"), [expected; 4]);
    }
}

async fn next_figures(stream: &mut Streaming<pb::AggregateResponse>) -> String {
    use pb::aggregate_response::Part;
    let mut digits = Vec::new();
    loop {
        match received(stream).await.unwrap().part {
            Some(Part::Groups(part)) => {
                let figures = part.groups.into_iter().flat_map(|group| group.figures);
                digits.extend(figures.map(|figure| figure.digits.unwrap()));
            }
            Some(Part::Totals(_)) => return digits.join(" "),
            _ => {}
        }
    }
}

async fn next_values(stream: &mut Streaming<pb::QueryResponse>) -> String {
    use pb::query_response::Part;
    let mut digits = Vec::new();
    loop {
        match received(stream).await.unwrap().part {
            Some(Part::Rows(part)) => {
                let values = part.rows.into_iter().flat_map(|row| row.values);
                digits.extend(values.map(|value| match value.kind {
                    Some(pb::sql_value::Kind::Number(number)) => number,
                    other => format!("{other:?}"),
                }));
            }
            Some(Part::Summary(_)) => return digits.join(" "),
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_subscriber_gets_the_current_total_and_then_each_different_one() {
    let operator = Operated::start_empty(with_redis(1)).await;
    let (cluster, client) = (&operator.cluster, client(&operator.cluster));
    split(&client, "n/b").await;
    client.put("n/a", "1").await.unwrap();
    let mut first = Subscribers::start(cluster, &client).await;
    first.expect("1 1").await;

    // The node shares the loops of the first subscribers, whose last result may lack this write.
    client.put("n/b", "20").await.unwrap();
    let mut second = Subscribers::start(cluster, &client).await;
    second.expect("2 21").await;
    first.expect("2 21").await;

    // The first write changes no figure, so it has no result.
    client.put("n/b", "20").await.unwrap();
    client.put("n/c", "300").await.unwrap();
    first.expect("3 321").await;
    second.expect("3 321").await;

    // The loops outlast the subscribers that began them.
    drop(first);
    assert!(client.expire("n/b", Duration::from_millis(500)).await.unwrap());
    second.expect("2 301").await;
    client.delete("n/c").await.unwrap();
    second.expect("1 1").await;

    timestamps_and_bad_statements_are_refused(cluster, &client).await;
}

async fn timestamps_and_bad_statements_are_refused(cluster: &ProcessCluster, client: &Client) {
    const BAD: &str = "SELECT (2 3)";
    let now = client.timestamp().await.unwrap();
    let mut total =
        client.watch_aggregate(AggregateOptions { at: Some(now), ..count_and_sum(PREFIX) });
    let error = patiently(async || total.next().await).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Invalid, "{error}");
    for sql in [Sql::new(count_and_sum_sql(PREFIX)).at(now), Sql::new(BAD)] {
        let mut query = client.watch_query(sql);
        let error = patiently(async || query.next().await).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::Invalid, "{error}");
    }

    let (mut kv, at) = (public_api(cluster).await, Some(now.get()));
    let statuses = [
        refusal(kv.watch_aggregate(pb::AggregateRequest { at, ..aggregate_request() })).await,
        refusal(kv.watch_query(pb::QueryRequest { at, ..query_request() })).await,
        refusal(kv.watch_query(pb::QueryRequest { sql: BAD.to_owned(), ..query_request() })).await,
    ];
    for status in statuses {
        assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    }
}
