//! Members of the meta service that are started with the wrong flags.

use crate::common::client;
use crate::common::operated::{Operated, with_members};
use crate::common::script::Script;
use isotherm_testkit::ClusterOptions;
use isotherm_testkit::Member::{Meta, Node};

#[tokio::test(flavor = "multi_thread")]
async fn member_that_founds_a_stray_cluster_is_ignored() {
    let mut operator = Operated::start(with_members(3)).await;
    let before = operator.eventually_ok("status").json();
    // The leader, because nodes and clients remember its address.
    let index = before["meta"]["leader"].as_u64().unwrap() as usize - 1;
    let (stray, others) = (Meta(index), [1, 2].map(|n| Meta((index + n) % 3)));
    let connected = client(&operator.cluster);
    let cluster = connected.admin().status().await.unwrap().cluster_id;
    operator.lose_disks(&[stray]);
    let join = operator.set_flag(stray, "--join", None);
    operator.launch(&[stray]);
    let alone = Script { meta: operator.cluster.meta_addresses()[index].clone() };
    let founded = alone.until(&["status"], |status| status.code == 6).json();
    assert_ne!(founded["cluster_id"], before["cluster_id"]);
    assert_eq!(connected.admin().status().await.unwrap().cluster_id, cluster);

    // For a while the stray member is the only one that leads.
    operator.kill(&[others[0], Node(0)]);
    operator.launch(&[Node(0)]);
    let undecided = operator.run("config set split.size 1GiB --timeout 3s");
    assert!(undecided.code == 3 && undecided.err.contains("different clusters"), "{undecided:?}");
    operator.launch(&[others[0]]);
    let status = operator.status_when(|status| status["ranges"]["under_replicated"] == 0);
    assert_eq!((&status["cluster_id"], &status["healthy"]), (&before["cluster_id"], &false.into()));
    operator.assert_serves();
    assert_eq!(operator.cluster.ended().unwrap(), []);
    assert_eq!(
        operator
            .log(stray)
            .split("a new cluster was founded")
            .last()
            .unwrap()
            .matches("leadership ended")
            .count(),
        0
    );

    operator.kill(&[stray]);
    operator.set_flag(stray, "--join", join.as_deref());
    operator.launch(&[stray]);
    assert_eq!(operator.exit_code(stray).await, Some(2));
    assert!(operator.log(stray).contains("move its data directory away"));
    operator.lose_disks(&[stray]);
    operator.launch(&[stray]);
    operator.eventually_ok("status");
}

#[tokio::test(flavor = "multi_thread")]
async fn other_members_than_the_voters_are_refused() {
    let mut operator = Operated::start(ClusterOptions { nodes: 1, ..with_members(3) }).await;
    let third = Meta(2);
    operator.kill(&[third]);
    let join = operator.set_flag(third, "--join", None).unwrap();
    let own_http = operator.cluster.process(third).http();
    operator.set_flag(third, "--join", Some(&format!("{join},4={own_http}")));
    operator.launch(&[third]);
    assert_eq!(operator.exit_code(third).await, Some(2));
    assert!(operator.log(third).contains("are [1, 2, 3], but --id and --join name [1, 2, 3, 4]"));

    operator.lose_disks(&[third]);
    operator.set_flag(third, "--join", Some(&join.replace("3=", "4=")));
    operator.set_flag(third, "--id", Some("4"));
    operator.launch(&[third]);
    assert_eq!(operator.exit_code(third).await, Some(2));
    assert!(operator.log(third).contains("are [1, 2, 3], but --id and --join name [1, 2, 4]"));

    // As the error advises.
    operator.set_flag(third, "--join", Some(&join));
    operator.set_flag(third, "--id", Some("3"));
    operator.launch(&[third]);
    operator.status_when(|status| status["tolerated_failures"]["meta_members"] == 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn number_of_replicas_that_has_no_effect_is_reported() {
    let mut operator = Operated::start(ClusterOptions { replicas: 1, ..with_members(1) }).await;
    operator.kill(&[Meta(0)]);
    operator.set_flag(Meta(0), "--replicas", Some("3"));
    operator.launch(&[Meta(0)]);
    let status = operator.eventually_ok("status -o table").out;
    assert!(operator.log(Meta(0)).contains("--replicas has no effect"));
    assert!(status.contains("survives the failure of: 0 nodes, 0 meta members"), "{status}");
}
