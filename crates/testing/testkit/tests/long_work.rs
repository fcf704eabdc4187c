//! `status` shows work that takes long in large ranges.

use crate::common::client;
use crate::common::operated::Operated;
use isotherm_testkit::ClusterOptions;

#[tokio::test(flavor = "multi_thread")]
async fn status_shows_how_far_a_move_is() {
    let env = [("ISOTHERM_SNAPSHOT_BYTES_PER_SECOND".to_owned(), "300000".to_owned())].into();
    let options =
        ClusterOptions { nodes: 2, replicas: 1, ranges: 1, env, ..ClusterOptions::default() };
    let operator = Operated::start_empty(options).await;
    operator.ok("config set scheduler.enabled false");
    let (client, mut rng) = (client(&operator.cluster), fastrand::Rng::with_seed(1));
    for n in 0..100 {
        let mut value = vec![0; 64 << 10];
        rng.fill(&mut value);
        client.put(n.to_string(), value).await.unwrap();
    }
    let from = operator.ok("range list -o json").json()[0]["leader"].as_u64().unwrap();
    operator.ok(&format!("range move 1 --from {from} --to {}", 3 - from));
    let has_progress =
        |out: &str| out.lines().any(|line| line.contains("move") && line.contains('%'));
    let status =
        operator.script.until(&["status", "-o", "table"], |output| has_progress(&output.out));
    assert!(has_progress(&status.out), "{}", status.out);
}
