//! What a failed `backup create` leaves behind.

use super::fixture::Fixture;
use super::{flip, protections};

#[tokio::test(flavor = "multi_thread")]
async fn backup_as_of_the_future_leaves_no_plan_and_protects_nothing() {
    let f = Fixture::start().await;
    f.ends("backup create b --at 2099-01-01T00:00:00Z", 8, "in the future");
    assert_eq!(protections(&f.script), 0);
    f.ok("backup create b");
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_on_a_damaged_base_releases_its_history() {
    let f = Fixture::start().await;
    f.ok("put a 1");
    f.ok("backup create b/1");
    flip(&f.object("b/1"));
    f.ends("backup create b/2 --base b/1", 6, "--restart");
    assert_eq!(protections(&f.script), 0);
    f.ends("backup create b/2 --restart --base b/none", 4, "b/none");
    assert!(f.path("b/2/plan.json").exists(), "a refused restart discards nothing");
    f.ok("backup create b/2 --restart");
}
