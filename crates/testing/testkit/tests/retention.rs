//! More rows expire than a node has memory for their expiry times.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::answer;
use crate::common::{client, eventually, metric};
use isotherm_client::Action;
use isotherm_testkit::Member;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn rows_are_scanned_once_for_all_their_expiry_times() {
    let mut options = with_redis(1);
    // An eighth of it holds 600 expiry times.
    options.env.insert("ISOTHERM_INDEX_MEMORY_BYTES".into(), (512 << 10).to_string());
    let operator = Operated::start_empty(options).await;
    operator.ok("config set scheduler.enabled false");
    let (client, http) =
        (client(&operator.cluster), operator.cluster.process(Member::Node(0)).http());
    let write = async |first: u32, ttl: Duration| {
        let row = |n| Action::put(format!("events/{n:04}"), "1").ttl(ttl);
        client.transact((first..first + 250).map(row).collect()).await.unwrap();
    };
    for batch in 0..16 {
        write(250 * batch, Duration::from_millis(3000 + 100 * u64::from(batch * 7 % 16))).await;
    }
    // Some are in the file by now, or will be, under an expiry time that they no longer have.
    write(2000, Duration::from_secs(3600)).await;
    eventually(PATIENCE, async || {
        let swept = metric(http, "isotherm_expiry_swept_keys_total").await;
        let left = answer(&client, "SELECT count(*), min(_key) FROM events").await;
        let is_done = swept >= 3750.0 && left == "250 events/2000";
        if is_done { Ok(()) } else { Err(format!("{swept} rows were swept, and {left} are left")) }
    })
    .await;
    assert_eq!(metric(http, "isotherm_expiry_scans_total").await, 1.0);
    assert!(operator.cluster.log_alarms().unwrap().is_empty());
}
