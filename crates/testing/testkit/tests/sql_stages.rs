//! Statements with several stages on real processes.

use crate::columns::start_with_orders;
use crate::common::eventually;
use crate::common::operated::{PATIENCE, with_redis};
use crate::common::sql_answer::answer;
use isotherm_client::Sql;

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
