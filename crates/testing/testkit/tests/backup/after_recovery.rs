//! Backups that are made after a recovery has lost rows.

use super::fixture::Fixture;
use super::follow::rows;
use crate::common::eventually;
use crate::common::operated::PATIENCE;

/// `b` is the directory of a follower, and `n` has nightly backups. Both have one from after the loss of the key `invoice`.
async fn lose_a_span() -> Fixture {
    let (mut f, lost) = Fixture::divided_at("h").await;
    f.ok("put a 1");
    f.ok("backup follow b --once");
    f.ok("put invoice 1");
    f.ok("backup follow b --once");
    f.ok("backup create n/monday");
    f.cluster.kill(&[lost]).unwrap();
    eventually(PATIENCE, async || {
        let plan = f.run("recover plan plan.json");
        plan.out.contains("\"spans_without_copy\":1").then_some(()).ok_or(plan.err)
    })
    .await;
    f.ok("recover apply plan.json --yes --allow-empty --timeout 60s");
    f.ends("backup follow b --once --timeout 60s", 0, "there is a gap");
    f.ok("backup create n/tuesday");
    f
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_does_not_prefer_a_backup_of_a_loss() {
    let (f, other) = (lose_a_span().await, Fixture::start().await);
    for (name, choice) in [("b", "--latest"), ("n", "--latest"), ("n", "--at -0s")] {
        let restore = format!("restore {} --dry-run", f.path(name).display());
        let refused = other.ends(&format!("{restore} {choice}"), 5, "recover acknowledge").err;
        let offered = refused.split("--at ").skip(1).map(|rest| rest.split(' ').next().unwrap());
        let results = offered.map(|at| other.ok(&format!("{restore} --at {at}")));
        let results = results
            .map(|own| (own.json()["rows"].as_u64().unwrap(), own.err.contains("may lack rows")));
        assert_eq!(Vec::from_iter(results), [(2, false), (1, true)], "{refused}");
    }
    for line in ["backup list n", "backup verify n/tuesday", "restore n/tuesday --from h --dry-run"]
    {
        f.ends(line, 0, "may lack rows");
    }

    // The operator acknowledges too early.
    f.ok("recover acknowledge");
    f.ok("backup follow b --once");
    f.ends("restore b --latest --from h --dry-run", 0, "the last rows before it");
    f.ends("restore n --latest --from h --dry-run", 5, "recover acknowledge");
    let recovery = f.ok("config show").json()["history.begins"].as_str().unwrap().to_owned();
    f.ok(&format!("restore b --before {recovery} --from h"));
    assert_eq!(rows(&f, "invoice", None).await.len(), 1);
    f.ok("backup follow b --once");
    assert_eq!(other.ok(&format!("restore {} --latest", f.path("b").display())).json()["rows"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_keeps_the_last_state_before_a_loss_until_a_backup_follows_its_acknowledgement() {
    let f = lose_a_span().await;
    let prune = |name: &str| f.ok(&format!("backup prune {name} --keep 1 --yes")).out;
    assert_eq!([prune("b"), prune("n")], ["0 backups deleted\n"; 2]);
    f.ok("restore n/monday --from h");
    f.ok("recover acknowledge");
    f.ends("backup prune n --keep 1 --yes", 0, "n/monday is kept");
    assert_eq!(f.ok("backup create n/wednesday").err, "");
    assert_eq!(prune("n"), "2 backups deleted\n");
    assert_eq!(f.ok("restore n --latest --into copy/").err, "");
}
