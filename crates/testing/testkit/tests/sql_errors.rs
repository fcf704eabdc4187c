//! A row that would make a result wrong is an error on every port, and a live total goes on when it is corrected. The checks share
//! a cluster. The language has tests of its own.

use crate::common::client;
use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::{answer, shown};
use crate::memory_pools::console_query;
use crate::watch::{public_api, received};
use isotherm_client::{Action, Client, ErrorKind, Sql};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::query_response::Part;
use isotherm_testkit::{ClusterOptions, Member};
use std::process::Stdio;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, BufReader, Lines};
use tokio::time::timeout;

const TOTAL: &str = "SELECT sum(n) FROM live";

#[tokio::test(flavor = "multi_thread")]
async fn wrong_row_is_an_error_on_every_port_and_ends_no_live_total() {
    let operator = Operated::start_empty(ClusterOptions { certs: None, ..with_redis(1) }).await;
    let client = client(&operator.cluster);
    every_port_names_the_row(&operator, &client).await;
    late_row_ends_a_stream_without_a_summary(&client).await;
    timeout(PATIENCE, live_totals_go_on(&operator, &client)).await.unwrap();
}

async fn every_port_names_the_row(operator: &Operated, client: &Client) {
    let mut redis = operator.cluster.redis(Member::Node(0)).await;
    redis.run(r#"MSET t/1 {"n":100,"tip":1} t/2 {"n":"1,200.50"} t/3 {"n":50}"#).await;
    for (sql, why) in [
        ("SELECT sum(n) FROM #", "t/2'"),
        ("SELECT tipp FROM # LIMIT 1", "the column tipp"),
        ("SELECT count(*) FROM T", "does not exist"),
    ] {
        let reply = redis.call(&["ISO.QUERY", &sql.replace('#', "t")]).await.unwrap();
        assert!(reply.is_error(why), "{sql}: {}", reply.text());
        let sql = sql.replace('#', r#""redis/0/t/""#);
        // The second run fills the cache of columns, and the third can use it.
        for _ in 0..3 {
            let error = client.query(sql.as_str()).await.unwrap_err();
            assert!(error.kind == ErrorKind::Invalid && error.message.contains(why), "{error:?}");
        }
        let done = operator.script.run(&["sql", &sql]);
        assert!(done.code == 2 && done.out.is_empty() && done.err.contains(why), "{done:?}");
        let line = next_line(&mut console_query(operator, &sql, false).await).await;
        assert!(line.starts_with(r#"{"error""#) && line.contains(why), "{line}");
    }
    // Other rows show that the table and the column exist.
    for (key, expected) in [("redis/0/t/3", "1 0"), ("redis/0/t/4", "0 0")] {
        let sql = Sql::new(r#"SELECT count(*), count(tip) FROM "redis/0/t/" WHERE _key = $1"#);
        assert_eq!(answer(client, sql.bind(key)).await, expected);
    }
}

async fn late_row_ends_a_stream_without_a_summary(client: &Client) {
    let row = |at: usize| {
        let value = format!(r#"{{"n":{},"pad":"{}"}}"#, 3 - at, "x".repeat(600_000));
        Action::put(format!("wide/{at}"), value)
    };
    for at in 0..4 {
        client.execute(row(at), None).await.unwrap();
    }
    let mut stream = client.query_stream("SELECT 6 / n, pad FROM wide").await.unwrap();
    let mut rows = 0;
    let error = loop {
        match stream.next_rows().await {
            Ok(page) => rows += page.expect("it must not end as a whole result does").len(),
            Err(error) => break error,
        }
    };
    assert!((1..4).contains(&rows) && error.message.contains("'wide/3'"), "{rows}: {error}");
    assert!(stream.summary().is_none() && stream.next_rows().await.is_err());
}

async fn next_line(lines: &mut Lines<impl AsyncBufRead + Unpin>) -> String {
    loop {
        let line = lines.next_line().await.unwrap().expect("it goes on");
        if line.starts_with('{') {
            return line;
        }
    }
}

async fn live_totals_go_on(operator: &Operated, client: &Client) {
    let mut rust = client.watch_query(TOTAL);
    let request = pb::QueryRequest { sql: TOTAL.to_owned(), ..Default::default() };
    let mut api = public_api(&operator.cluster).await;
    let mut grpc = api.watch_query(request).await.unwrap().into_inner();
    let mut console = console_query(operator, TOTAL, true).await;
    let command = operator.script.command(&["sql", TOTAL, "--watch", "-o", "json"]);
    let mut command = tokio::process::Command::from(command);
    command.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
    let mut child = command.spawn().unwrap();
    let mut printed = BufReader::new(child.stdout.take().unwrap()).lines();
    for (value, expected) in [
        (None, Err("does not exist")),
        (Some(r#"{"n":41}"#), Ok("41")),
        (Some(r#"{"n":"N/A"}"#), Err("at the key 'live/1'")),
        (Some(r#"{"n":42}"#), Ok("42")),
    ] {
        if let Some(value) = value {
            client.put("live/1", value).await.unwrap();
        }
        let (Ok(text) | Err(text)) = expected;
        match rust.next().await {
            Ok(result) => assert_eq!(Ok(shown(&result).as_str()), expected),
            Err(error) => {
                let is_in_place = expected.is_err() && error.unusable_rows_at().is_some();
                assert!(is_in_place && error.message.contains(text), "{error}");
            }
        }
        let failure = loop {
            match received(&mut grpc).await.unwrap().part {
                Some(Part::Failure(failure)) => break Some(failure.message),
                Some(Part::Summary(_)) => break None,
                _ => {}
            }
        };
        assert_eq!(failure.map(|why| why.contains(text)), expected.err().map(|_| true));
        for line in [next_line(&mut console).await, next_line(&mut printed).await] {
            let part = if expected.is_ok() { r#""rows":"# } else { r#""error":"# };
            assert!(line.split_once(part).is_some_and(|(_, rest)| rest.contains(text)), "{line}");
        }
    }
}
