//! `status --why-slow`, and the figures and events behind the charts of the console. `make test SUITE=console` adds a CPU quota.

use crate::common::operated::{Operated, PATIENCE, with_members};
use crate::common::{client, eventually};
use isotherm_client::{ActivityHistory, Client};
use isotherm_testkit::{ClusterOptions, Member};
use serde_json::Value;
use std::collections::BTreeMap;
use tokio::task::JoinSet;

/// Increments the keys that `key_of` names for a counter, from `clients` tasks, until the result is dropped.
fn increments(client: &Client, clients: usize, key_of: fn(u32) -> String) -> JoinSet<()> {
    let increment = |client: Client| async move {
        for n in 0.. {
            let _ = client.incr(key_of(n), 1).await;
        }
    };
    (0..clients).map(|_| increment(client.clone())).collect()
}

/// Waits for a finding with this cause. Other tests load the machine, so it need not be the first.
fn finding(operator: &Operated, cause: &str, is_right: impl Fn(&Value) -> bool) -> Value {
    let find = |diagnosis: Value| {
        diagnosis["findings"]
            .as_array()
            .unwrap()
            .iter()
            .find(|found| found["cause"] == cause && is_right(found))
            .cloned()
    };
    find(
        operator
            .until("status --why-slow", |output| output.code == 0 && find(output.json()).is_some())
            .json(),
    )
    .unwrap()
}

async fn history_with(
    client: &Client,
    is_right: impl Fn(&ActivityHistory) -> bool,
) -> ActivityHistory {
    eventually(PATIENCE, || async {
        let history =
            client.admin().activity_history(0).await.map_err(|error| error.to_string())?;
        if is_right(&history) { Ok(()) } else { Err(format!("{history:?}")) }
    })
    .await;
    client.admin().activity_history(0).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_disk_is_named_with_its_node() {
    let slow =
        BTreeMap::from([(Member::Node(1), ["--log-sync-delay", "300ms"].map(Into::into).into())]);
    let operator =
        Operated::start_empty(ClusterOptions { member_args: slow, ..with_members(1) }).await;
    let _load = increments(&client(&operator.cluster), 2, |n| format!("k{n}"));
    let node = operator.id(Member::Node(1));
    let found = finding(&operator, "slow_disk", |found| found["node"] == node);
    assert!(
        found["what"].as_str().unwrap().starts_with(&format!("The disk of n{node} is slow")),
        "{found}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn hot_key_is_named_now_and_in_the_history_which_outlives_its_leader() {
    const KEY: &str = "<b>\u{1b}[2J";
    let mut operator = Operated::start_empty(with_members(3)).await;
    operator.ok("config set scheduler.enabled false");
    let client = client(&operator.cluster);
    let load = increments(&client, 64, |_| KEY.to_owned());
    finding(&operator, "hot_key", |found| found["key"] == KEY);
    let shown =
        operator.until("status --why-slow -o table", |output| output.out.contains("The hot key"));
    assert!(!shown.out.contains('\u{1b}'), "{shown:?}");
    let has_key = |history: &ActivityHistory| {
        let is_named = |column: &&isotherm_client::ActivityColumn| {
            column.hot.iter().any(|hot| hot.is_key && hot.prefix == KEY)
        };
        history.columns.iter().find(is_named).cloned()
    };
    let column =
        has_key(&history_with(&client, |history| has_key(history).is_some()).await).unwrap();
    drop(load);
    let writes = column.cluster.writes;
    assert!(
        writes.rate > 0.0 && writes.p50_ms > 0.0 && writes.p99_ms >= writes.p50_ms,
        "{column:?}"
    );
    assert!(
        column.nodes.len() == 3 && column.nodes.values().all(|node| node.memory_bytes > 1e6),
        "{column:?}"
    );
    assert!((1e3..3e9).contains(&column.cluster.data_dir_bytes), "{column:?}");

    let leader = operator.ok("range list").json()[0]["leader"].as_u64().unwrap();
    let node = *operator.cluster.nodes().iter().find(|node| operator.id(**node) == leader).unwrap();
    operator.kill(&[node]);
    operator.eventually_ok("put 0 1");
    let has = |history: &ActivityHistory, kind: &str, text: &str| {
        history.events.iter().any(|event| event.kind == kind && event.text.contains(text))
    };
    let (down, from) = (format!("n{leader} is down"), format!("from n{leader} to"));
    history_with(&client, |history| {
        has(history, "failure", &down) && has(history, "election", &from)
    })
    .await;
    operator.launch(&[node]);
    operator.eventually_ok("range split m");
    history_with(&client, |history| {
        has(history, "recovery", "is up again") && has(history, "operation", "split of")
    })
    .await;

    // The other members copy a column within one interval.
    history_with(&client, |history| {
        history.columns.iter().any(|later| later.ends_ms > column.ends_ms + 15_000)
    })
    .await;
    let member = client.admin().status().await.unwrap().meta_leader.get() as usize;
    operator.kill(&[Member::Meta(member - 1)]);
    let missed = format!("meta member {member} does not vote");
    let history = history_with(&client, |history| has(history, "failure", &missed)).await;
    assert!(history.columns.contains(&column), "{history:?}");
}
