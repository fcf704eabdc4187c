//! Executes every row of the table of losses in `docs/book/operating/recovery.md`, and every command of that page.

mod page;

use crate::common::operated::{Operated, with_members};
use crate::common::script::{CommandOutput, Script};
use crate::common::{client, ranges, replicas_are_equal};
use isotherm_testkit::Member::{Meta, Node};
use isotherm_testkit::{ClusterOptions, PortBlock};
use page::Section;
use std::time::{Duration, Instant};

/// One test for each row, which gets the commands under a heading, and tests that find what is left out.
macro_rules! rows {
    ($($lost:literal => $test:ident($($heading:literal)?)),* $(,)?) => {
        mod row {$(
            #[tokio::test(flavor = "multi_thread")]
            async fn $test() {
                super::$test($(super::Section::read($heading))?).await;
            }
        )*}

        #[test]
        fn every_loss_in_the_manual_has_a_test() {
            assert_eq!(rows_of_the_manual(), [$($lost),*]);
        }

        #[test]
        fn every_command_of_the_recovery_page_has_a_test() {
            let tested = [$($($heading,)?)*];
            for (heading, command) in page::commands() {
                assert!(tested.contains(&heading.as_str()), "{heading}: {command}");
            }
            assert!(!page::text().contains("`isotherm "), "only commands in code blocks are executed");
        }
    };
}

rows! {
    "a process" => process_is_started_again(),
    "a zone" => zone_returns(),
    "a node with its disk" => node_is_replaced("Replace a node"),
    "a member with its disk" => member_copies_the_state_or_is_replaced("Replace a member"),
    "two nodes, but not their disks" => one_of_two_nodes_returns(),
    "two members, but not their disks" => one_of_two_members_returns("Read without the meta service"),
    "the disks of most or all members" => meta_is_recovered("Recover the meta service"),
    "the same, in a cluster of `up`" => local_meta_is_recovered("In a local cluster"),
    "the same, with copies of their directories" => meta_continues_from_copies(),
    "the disks of most replicas of a range" => ranges_are_recovered("Recover ranges"),
    "the disks of all replicas of a range" => span_is_restored("Restore a span without a copy"),
    "all disks" => backup_is_restored_into_a_new_cluster("Restore into a new cluster"),
}

fn rows_of_the_manual() -> Vec<String> {
    let text = page::text();
    let (section, _) = text.split_once("\n## ").unwrap();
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

async fn node_is_replaced(mut section: Section) {
    let mut operator = Operated::start(with_members(1)).await;
    let old = operator.id(Node(0));
    operator.lose_disks(&[Node(0)]);
    operator.assert_serves();
    operator.launch(&[Node(0)]);
    operator.status_when(|status| status["nodes"][3]["state"] == "up");
    section.fill("decommission 2", &format!("decommission {old}"));
    section.run(&operator);
    operator.eventually_ok("status");
    operator.kill(&[Node(1)]);
    operator.assert_serves();
}

async fn zone_returns() {
    let mut options = ClusterOptions { nodes: 5, ..with_members(3) };
    for (n, zone) in ["zone=a", "zone=a", "zone=b", "zone=c", "zone=b"].into_iter().enumerate() {
        options.member_args.insert(Node(n), vec!["--label".into(), zone.into()]);
    }
    for (n, zone) in ["zone=a", "zone=b", "zone=c"].into_iter().enumerate() {
        options.member_args.insert(Meta(n), vec!["--label".into(), zone.into()]);
    }
    let mut operator = Operated::start(options).await;
    operator
        .status_when(|s| ["ranges", "meta"].iter().all(|of| s["zones"][of]["survives"] == true));
    let zone = [Meta(0), Node(0), Node(1)];
    operator.kill(&zone);
    operator.assert_serves();
    operator.status_when(|status| status["healthy"] == false);
    let [one, other, last] =
        [0, 1, 3].map(|n| format!("node decommission {}", operator.id(Node(n))));
    // A node that has only just gone down is expected back.
    operator.until(&format!("{one} --dry-run"), |refused| refused.err.contains("zone \"a\""));
    operator.launch(&zone);
    operator.eventually_ok("status");

    // Zone a can spare either node but not both, and zone c none.
    operator.eventually_ok(&format!("{one} --dry-run"));
    operator.eventually_ok(&format!("{other} --dry-run"));
    let script = &operator.script;
    let mut answers = std::thread::scope(|scope| {
        let asking = [one, other]
            .map(|line| scope.spawn(move || script.run(&line.split(' ').collect::<Vec<_>>())));
        asking.map(|thread| thread.join().unwrap())
    });
    answers.sort_by_key(|answer| answer.code);
    assert!(answers[0].code == 0 && answers[1].err.contains("zone \"a\""), "{answers:?}");
    for command in [&format!("{last} --dry-run"), &last] {
        let refused = operator.run(command);
        assert!(refused.code != 0 && refused.err.contains("zone \"c\""), "{refused:?}");
    }
    operator.ok(&format!("{last} --allow-zone-risk"));
    let status = operator
        .status_when(|s| s["zones"]["ranges"]["critical"][0] == "b" && s["healthy"] == true);
    assert!(status["warnings"].to_string().contains("add nodes in other zones"), "{status}");
}

async fn member_copies_the_state_or_is_replaced(mut section: Section) {
    let mut operator = Operated::start(with_members(3)).await;
    // A cluster whose members start slowly begins at an old version.
    operator.eventually_ok("upgrade finalize");
    operator.lose_disks(&[Meta(0)]);
    operator.assert_serves();
    operator.launch(&[Meta(0)]);
    let next = operator.cluster.process(Meta(1)).http();
    operator.ok(&format!("healthcheck {next} --can-stop --wait --timeout 60s"));
    operator.kill(&[Meta(1)]);
    operator.assert_serves();
    let new = operator.cluster.plan_meta().unwrap();
    section.launch(&mut operator, new);
    section.run(&operator);
    let members = operator.ok("meta list").json();
    assert!(members[2]["id"] == 4 && members[2]["state"] == "voter", "{members}");
    operator.eventually_ok("status");
}

async fn one_of_two_members_returns(mut section: Section) {
    let mut operator = Operated::start(with_members(3)).await;
    let connected = client(&operator.cluster);
    connected.get("a").await.unwrap();
    operator.kill(&[Meta(0), Meta(1)]);
    // If the last member is the leader, it serves until its lease ends.
    operator.until("put A early --timeout 1s", |put| put.code != 0);
    assert_ne!(operator.run("put a refused --timeout 2s").code, 0);
    assert_eq!(connected.get("a").await.unwrap().unwrap().value, "a");
    section.fill("greeting", "g");
    assert_eq!(section.run(&operator).out.trim_end(), "g");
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

/// Returns the directory of the backup.
fn back_up(operator: &Operated) -> String {
    let backup = operator.path("backup").display().to_string();
    operator.ok(&format!("backup create {backup}"));
    backup
}

async fn backup_is_restored_into_a_new_cluster(mut section: Section) {
    let mut old = Operated::start(with_members(1)).await;
    section.fill("/backups/shop", &back_up(&old));
    let all = old.cluster.members();
    old.lose_disks(&all);
    let new = Operated::start_empty(ClusterOptions { nodes: 1, ..with_members(1) }).await;
    section.run(&new);
    assert_eq!(new.ok("scan").out.lines().count(), 26);
}

async fn ranges_are_recovered(mut section: Section) {
    let mut operator = Operated::start(with_members(1)).await;
    let (backup, lost) = (back_up(&operator), operator.id(Node(0)));
    replicas_are_equal(&client(&operator.cluster)).await;
    operator.lose_disks(&[Node(0), Node(1)]);
    operator.launch(&[Node(0), Node(1)]);
    operator.status_when(|status| {
        status["ranges"]["unavailable"] == 2 && status["nodes"][4].is_object()
    });
    for line in [
        format!("node decommission {lost}"),
        format!("restore {backup} --settings --overwrite --yes --timeout 3s"),
    ] {
        let refused = operator.run(&line);
        assert!(refused.code != 0 && refused.err.contains("new cluster"), "{line}: {refused:?}");
    }
    assert_eq!(section.run(&operator).json()["ranges"], 2);
    let plan = std::fs::read_to_string(operator.path("plan.json")).unwrap();
    let text = page::text();
    for row in text.lines().filter_map(|line| line.strip_prefix("| `")) {
        assert!(plan.contains(row.split('`').next().unwrap()), "{row}: {plan}");
    }
    section.run(&operator);
    operator.assert_serves();
    assert_eq!(section.run(&operator).out, "the possible loss is acknowledged\n");
    operator.eventually_ok("status");
}

async fn span_is_restored(mut section: Section) {
    // Each node has one range. The second range has all rows of the backup.
    let mut operator =
        Operated::start(ClusterOptions { nodes: 2, replicas: 1, ..with_members(1) }).await;
    section.fill("/backups/shop", &back_up(&operator));
    operator.ok("put A later");
    let host = ranges(&client(&operator.cluster)).await[1].descriptor.replicas[0].node;
    let lost = Node(usize::from(operator.id(Node(1)) == host.get()));
    operator.lose_disks(&[lost]);
    assert_eq!(section.run(&operator).json()["spans_without_copy"], 1);
    section.run(&operator);
    assert_eq!(operator.eventually_ok("scan --from a").out, "");
    let settings = operator.ok("config show").json();
    section.fill("TIMESTAMP", settings["history.begins"].as_str().unwrap());
    assert_eq!(section.run(&operator).json()["rows"], 5);
    section.run(&operator);
    let rows = operator.ok("scan").out;
    assert!(rows.lines().count() == 6 && rows.contains("later"), "{rows}");
    operator.eventually_ok("status");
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

async fn meta_is_recovered(mut section: Section) {
    let mut operator = Operated::start(with_members(3)).await;
    operator.eventually_ok("upgrade finalize");
    // Takes a heartbeat, so that the nodes have the state of that version.
    operator.run("node can-stop 1");
    let lost = [Meta(1), Meta(2)];
    operator.lose_disks(&lost);
    operator.launch(&lost);
    operator.until("status --timeout 2s", |status| status.code == 3);
    let ready = format!("healthcheck {}", operator.cluster.process(Meta(1)).http());
    operator
        .until(&ready, |_| operator.log(Meta(1)).contains("most members have lost their state"));
    assert_eq!(operator.cluster.ended().unwrap(), []);

    operator.kill(&[Meta(0)]);
    operator.lose_disks(&lost);
    section.run(&operator);
    section.launch(&mut operator, Meta(0));
    operator.assert_serves();
    section.launch(&mut operator, Meta(1));
    section.run(&operator);
    assert_eq!(operator.ok("meta list").json()[1]["state"], "voter");
    operator.assert_serves();
    operator.eventually_ok("status");
}

async fn local_meta_is_recovered(mut section: Section) {
    let (root, mut ports) = (tempfile::tempdir().unwrap(), PortBlock::take().unwrap());
    let first = ports.next_address().unwrap();
    let script = Script { meta: first.to_string() };
    let run = |line: &str| {
        let mut command = script.command(&line.split(' ').collect::<Vec<_>>());
        command.current_dir(root.path()).env_remove("ISOTHERM_CERTS").env_remove("ISOTHERM_DIR");
        CommandOutput::from(command.output().unwrap())
    };
    let (down, recover, up) = (section.take(), section.take(), section.take());
    let create = format!("{up} --nodes 1 --meta-nodes 3 --ranges 1 --base-port {}", first.port());
    // Results are checked at the end, so that no process is left after a failure.
    let created = run(&create);
    // The first replicas of a cluster reach its version a moment after the start.
    let deadline = Instant::now() + Duration::from_secs(30);
    while run("upgrade finalize").code == 5 && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let before = [created, run("put greeting hello"), run(&down)];
    for lost in ["meta-2", "meta-3"] {
        let removed = std::fs::remove_dir_all(root.path().join("isotherm-data").join(lost));
        assert!(removed.is_ok(), "{removed:?}: {before:#?}");
    }
    let after = [recover.as_str(), up.as_str(), "scan", down.as_str()].map(run);
    assert!(before.iter().chain(&after).all(|output| output.code == 0), "{before:#?} {after:#?}");
    assert!(after[2].out.contains("hello"), "{after:#?}");
}
