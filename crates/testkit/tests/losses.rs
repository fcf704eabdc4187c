//! Executes every row of "Lost disk, node or zone" in `docs/book/operating/troubleshooting.md`.

use crate::common::client;
use crate::common::operated::{Operated, with_members};
use isotherm_testkit::ClusterOptions;
use isotherm_testkit::Member::{Meta, Node};
use std::path::Path;

/// One test for each row, and one that finds rows without a test.
macro_rules! rows {
    ($($lost:literal => $test:ident),* $(,)?) => {
        mod row {$(
            #[tokio::test(flavor = "multi_thread")]
            async fn $test() {
                super::$test().await;
            }
        )*}

        #[test]
        fn every_loss_in_the_manual_has_a_test() {
            assert_eq!(rows_of_the_manual(), [$($lost),*]);
        }
    };
}

rows! {
    "a process" => process_is_started_again,
    "a node with its disk" => node_is_replaced,
    "a zone" => zone_returns,
    "a member of the meta service" => member_copies_the_state,
    "two of three members" => one_of_two_members_returns,
    "two of three replicas of a range" => one_of_two_nodes_returns,
    "the disks of two of three replicas" => lost_ranges_are_restored_into_a_new_cluster,
    "the disks of most members, with copies of all members' directories" => meta_continues_from_copies,
    "the disks of most members, without such copies" => lost_meta_is_restored_into_a_new_cluster,
}

fn rows_of_the_manual() -> Vec<String> {
    let page = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap())
        .join("../../docs/book/operating/troubleshooting.md");
    let page = std::fs::read_to_string(page).unwrap();
    let (_, section) = page.split_once("## Lost disk, node or zone").unwrap();
    let (section, _) = section.split_once("\n## ").unwrap();
    let rows = section.lines().filter_map(|line| line.strip_prefix("| ")).skip(1);
    rows.map(|row| row.split(" |").next().unwrap().to_owned()).collect()
}

async fn process_is_started_again() {
    let mut operator = Operated::start(with_members(1)).await;
    operator.kill(&[Node(0)]);
    operator.assert_serves();
    operator.status_when(|status| status["healthy"] == false);
    operator.launch(&[Node(0)]);
    operator.eventually_ok("status");
}

async fn node_is_replaced() {
    let mut operator = Operated::start(with_members(1)).await;
    let old = operator.id(Node(0));
    operator.lose_disks(&[Node(0)]);
    operator.assert_serves();
    operator.launch(&[Node(0)]);
    operator.status_when(|status| status["nodes"][3]["state"] == "up");
    operator.ok(&format!("node decommission {old} --wait --timeout 90s"));
    operator.eventually_ok("status");
    operator.kill(&[Node(1)]);
    operator.assert_serves();
}

async fn zone_returns() {
    let mut options = ClusterOptions { nodes: 4, ..with_members(3) };
    for (n, zone) in ["zone=a", "zone=a", "zone=b", "zone=c"].into_iter().enumerate() {
        options.member_args.insert(Node(n), vec!["--label".into(), zone.into()]);
    }
    let mut operator = Operated::start(options).await;
    let zone = [Meta(0), Node(0), Node(1)];
    operator.kill(&zone);
    operator.assert_serves();
    operator.status_when(|status| status["healthy"] == false);
    operator.launch(&zone);
    operator.eventually_ok("status");
}

async fn member_copies_the_state() {
    let mut operator = Operated::start(with_members(3)).await;
    operator.lose_disks(&[Meta(0)]);
    operator.assert_serves();
    operator.launch(&[Meta(0)]);
    let next = operator.cluster.process(Meta(1)).http();
    operator.ok(&format!("healthcheck {next} --can-stop --wait --timeout 60s"));
    operator.kill(&[Meta(1)]);
    operator.assert_serves();
}

async fn one_of_two_members_returns() {
    let mut operator = Operated::start(with_members(3)).await;
    let connected = client(&operator.cluster);
    connected.get("a").await.unwrap();
    operator.kill(&[Meta(0), Meta(1)]);
    // If the last member is the leader, it serves until its lease ends.
    operator.until("put A early --timeout 1s", |put| put.code != 0);
    assert_ne!(operator.run("put a refused --timeout 2s").code, 0);
    assert_eq!(connected.get("a").await.unwrap().unwrap().value, "a");
    operator.launch(&[Meta(0)]);
    operator.assert_serves();
}

async fn one_of_two_nodes_returns() {
    let mut operator = Operated::start(with_members(1)).await;
    operator.kill(&[Node(0), Node(1)]);
    operator.status_when(|status| status["ranges"]["unavailable"] == 2);
    operator.launch(&[Node(0)]);
    operator.assert_serves();
}

/// Returns the command that restores the backup.
fn back_up(operator: &Operated) -> String {
    let backup = operator.path("backup").display().to_string();
    operator.ok(&format!("backup create {backup}"));
    format!("restore {backup} --settings")
}

async fn restore_into_a_new_cluster(restore: &str) {
    let new = Operated::start_empty(ClusterOptions { nodes: 1, ..with_members(1) }).await;
    new.ok(restore);
    assert_eq!(new.ok("scan").out.lines().count(), 26);
}

async fn lost_ranges_are_restored_into_a_new_cluster() {
    let mut operator = Operated::start(with_members(1)).await;
    let (restore, lost) = (back_up(&operator), operator.id(Node(0)));
    operator.lose_disks(&[Node(0), Node(1)]);
    operator.launch(&[Node(0), Node(1)]);
    operator.status_when(|status| {
        status["ranges"]["unavailable"] == 2 && status["nodes"][4].is_object()
    });
    for line in
        [format!("node decommission {lost}"), format!("{restore} --overwrite --yes --timeout 3s")]
    {
        let refused = operator.run(&line);
        assert!(refused.code != 0 && refused.err.contains("new cluster"), "{line}: {refused:?}");
    }
    restore_into_a_new_cluster(&restore).await;
}

async fn meta_continues_from_copies() {
    let mut operator = Operated::start(with_members(3)).await;
    operator.copy_meta();
    for line in ["range split m", "put A later", "config set history.retention 1h"] {
        operator.ok(line);
    }
    operator.start_meta_from_copy();
    operator.assert_serves();
    assert!(operator.ok("scan --prefix A").out.contains("later"));
    assert_eq!(operator.ok("config show").json()["history.retention"], "10m");
    operator.status_when(|status| status["ranges"]["total"] == 3 && status["healthy"] == true);
}

async fn lost_meta_is_restored_into_a_new_cluster() {
    let mut operator = Operated::start(with_members(3)).await;
    let restore = back_up(&operator);
    operator.lose_disks(&[Meta(0), Meta(1)]);
    operator.launch(&[Meta(0), Meta(1)]);
    operator.until("status --timeout 2s", |status| status.code == 3);
    let ready = format!("healthcheck {}", operator.cluster.process(Meta(0)).http());
    operator
        .until(&ready, |_| operator.log(Meta(0)).contains("most members have lost their state"));
    assert_eq!(operator.cluster.ended().unwrap(), []);
    restore_into_a_new_cluster(&restore).await;
}
