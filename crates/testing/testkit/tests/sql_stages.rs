//! Statements with several stages on real processes.

use crate::columns::start_with_orders;
use crate::common::eventually;
use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::answer;
use isotherm_client::{Sql, Write};
use isotherm_testkit::{ClusterOptions, Member};

#[tokio::test(flavor = "multi_thread")]
async fn sql_joins_cached_columns_of_several_ranges_beside_an_index() {
    const JOINED: &str =
        "SELECT count(*), sum(o.price) FROM orders o JOIN rates r ON r.qty = o.qty";
    let (operator, client) = start_with_orders(with_redis(1)).await;
    for key in ["orders/15000", "orders/25000", "rates/2"] {
        client.admin().split(key).await.unwrap();
    }
    for (key, qty) in [("rates/1", 2), ("rates/2", 2), ("rates/3", 7)] {
        client.put(key, format!(r#"{{"qty":{qty}}}"#)).await.unwrap();
    }
    // The index has the same totals without the join, so it must not answer.
    operator.ok("index create prices --prefix orders/ --fn count,sum --value json:price");
    eventually(PATIENCE, async || {
        let result = client.query("SELECT (SELECT sum(price) FROM orders)").await.unwrap();
        if result.summary.rows_read == 0 { Ok(()) } else { Err(format!("{result:?}")) }
    })
    .await;
    eventually(PATIENCE, async || {
        let plan = answer(&client, Sql::new(format!("EXPLAIN ANALYZE {JOINED}"))).await;
        if plan.contains("looked up") && plan.contains("columns 20000 of") {
            Ok(())
        } else {
            Err(plan)
        }
    })
    .await;
    assert_eq!(answer(&client, JOINED).await, "40000 20000");
    assert_eq!(answer(&client, Sql::new(JOINED).no_index()).await, "40000 20000");

    // This plan is large, and is sent for each page.
    let paged = "SELECT o._key FROM orders o JOIN generate_series(1, 5000) g(i) ON g.i = o.qty";
    assert_eq!(client.query(paged).await.unwrap().rows.len(), 20_000);

    let before = client.timestamp().await.unwrap();
    for key in ["rates/1", "orders/20000"] {
        client.delete(key).await.unwrap();
    }
    assert_eq!(answer(&client, JOINED).await, "19999 9999.5");
    assert_eq!(answer(&client, Sql::new(JOINED).at(before)).await, "40000 20000");
}

#[tokio::test(flavor = "multi_thread")]
async fn small_node_joins_two_large_tables_through_files_and_leaves_none() {
    const CUSTOMERS: usize = 120_000;
    let member_args =
        [(Member::Node(0), vec![format!("--memory-bytes={}", 512 << 20).into()])].into();
    let options = ClusterOptions {
        nodes: 1,
        replicas: 1,
        postgres: true,
        member_args,
        ..ClusterOptions::default()
    };
    let operator = Operated::start_empty(options).await;
    let client = crate::common::client(&operator.cluster);
    let customer = |n| {
        Write::put(format!("customers/{n}"), format!(r#"{{"id":"{n:x>36}","plan":{}}}"#, n % 2))
    };
    let event = |n| {
        Write::put(
            format!("events/{n}"),
            format!(r#"{{"customer":"{:x>36}","feature":{}}}"#, n / 2, n % 2),
        )
    };
    let writes = Vec::from_iter((0..CUSTOMERS).map(customer).chain((0..2 * CUSTOMERS).map(event)));
    for batch in writes.chunks(4000) {
        client.batch(batch.to_vec()).await.unwrap();
    }
    let lines = "SELECT e.customer, e.feature, sum(c.plan) n FROM events e JOIN customers c ON c.id = e.customer GROUP BY ALL";
    assert_eq!(
        answer(&client, format!("SELECT count(*), sum(n) FROM ({lines})").as_str()).await,
        "240000 120000"
    );
    assert_eq!(
        answer(&client, "SELECT count(*) FROM generate_series(1, 1000000)").await,
        "1000000"
    );
    operator.eventually_ok("table create event_keys --key events/{id}");
    let wire = &mut crate::postgres::fixture::connect(&operator.cluster, Member::Node(0)).await;
    let too_many = crate::postgres::wire::query(
        "SELECT count(DISTINCT lpad(_key, 256, '0') || lpad(_key, 250, '1')) FROM event_keys",
    );
    wire.check(&[too_many], "columns(count:20), error 54000, ready I").await;

    let open_files =
        format!("/proc/{}/fd", operator.cluster.process(Member::Node(0)).pid().unwrap());
    let temporary = || {
        let targets = std::fs::read_dir(&open_files)
            .unwrap()
            .filter_map(|fd| fd.ok()?.path().read_link().ok());
        targets.filter(|path| path.to_string_lossy().contains("-data/#")).count()
    };
    let lines = Sql::new(lines);
    let running = client.query(lines);
    let began =
        eventually(PATIENCE, async || (temporary() > 0).then_some(()).ok_or("no file".to_owned()));
    tokio::select! {
        ended = running => panic!("it has used no file: {:?}", ended.map(|result| result.summary)),
        () = began => {}
    }
    eventually(PATIENCE, async || {
        (temporary() == 0).then_some(()).ok_or("a file is left".to_owned())
    })
    .await;
}
