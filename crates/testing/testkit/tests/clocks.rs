//! Clocks that a test changes, as the release binary sees them.

use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, unsupported};
use std::fs;
use std::time::{Duration, SystemTime};

const READY_MAX: Duration = Duration::from_secs(60);
const JUMP_SECONDS: i64 = 7200;

/// How far the time of the last line in the log of `member` is ahead of now, in seconds.
fn log_is_ahead(cluster: &ProcessCluster, member: Member) -> i64 {
    let log = fs::read_to_string(cluster.process(member).log()).unwrap();
    let times = log.lines().rev().filter_map(|line| line.split(' ').next());
    let last = times.filter_map(|time| humantime::parse_rfc3339(time).ok()).next().unwrap();
    match last.duration_since(SystemTime::now()) {
        Ok(ahead) => ahead.as_secs() as i64,
        Err(behind) => -(behind.duration().as_secs() as i64),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn processes_use_the_clock_that_the_test_sets() {
    let options =
        ClusterOptions { nodes: 1, replicas: 1, fake_clocks: true, ..ClusterOptions::default() };
    let mut cluster = match ProcessCluster::start(&options) {
        Ok(cluster) => cluster,
        Err(error) => match unsupported(&error) {
            Some(why) => return isotherm_testkit::skip(&why),
            None => panic!("{error:?}"),
        },
    };
    cluster.wait_ready(READY_MAX).await.unwrap();
    let node = Member::Node(0);
    assert!(log_is_ahead(&cluster, node).abs() <= 60);
    for seconds in [JUMP_SECONDS, -JUMP_SECONDS] {
        cluster.clock_mut(node).jump(seconds).unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
        // The new start writes to the log.
        cluster.kill(&[node]).unwrap();
        cluster.start_member(node).unwrap();
        cluster.wait_ready(READY_MAX).await.unwrap();
        let ahead = log_is_ahead(&cluster, node);
        assert!((ahead - seconds).abs() <= 60, "ahead by {ahead} s, not {seconds} s");
    }
}
