//! Backups of rows that expire.

use super::fixture::Fixture;
use crate::common::eventually;
use isotherm_backup::Place;
use isotherm_copier::restore::{ChosenBackup, RestoreEvent, RestoreOptions, RestorePlan};
use isotherm_types::Timestamp;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const HOUR: Duration = Duration::from_secs(3600);

async fn deadline(f: &Fixture, key: &str) -> Option<Timestamp> {
    f.client.get_entry(key.to_owned(), None).await.unwrap().expect(key).expires_at
}

fn place(f: &Fixture, backup: &str) -> Place {
    Place::parse(f.path(backup).to_str().unwrap()).unwrap()
}

/// Makes the backup `b` of the rows `a`, `m` and `z`. `m` expires the given `seconds` after its timestamp.
async fn back_up_short_row(f: &Fixture, seconds: u64) {
    f.client.put("a", "1").await.unwrap();
    f.client.put_with_ttl("z", "1", HOUR).await.unwrap();
    let at = f.client.put_with_ttl("m", "1", Duration::from_secs(seconds)).await.unwrap();
    assert_eq!(f.ok(&format!("backup create b --at {at}")).json()["rows"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn incremental_backup_has_deadlines_that_were_set_renewed_or_removed() {
    let f = Fixture::start().await;
    f.client.put("set", "1").await.unwrap();
    f.ok("backup create plain");
    for key in ["kept", "removed", "renewed"] {
        f.client.put_with_ttl(key, "1", HOUR).await.unwrap();
    }
    f.ok("backup create first");
    assert!(f.client.persist("removed").await.unwrap());
    for key in ["renewed", "set"] {
        assert!(f.client.expire(key, 2 * HOUR).await.unwrap());
    }
    f.ok("backup create second --base first");
    let manifests = ["plain", "first", "second"].map(|name| place(&f, name).manifest().unwrap());
    assert_eq!(manifests.map(|m| (m.format, m.objects[0].rows)), [(1, 1), (3, 4), (3, 3)]);
    f.ok("backup verify second --deep");
    assert_eq!(f.ok("restore second --into copy/").json()["expired"], 0);
    for key in ["kept", "removed", "renewed", "set"] {
        let restored = deadline(&f, &format!("copy/{key}")).await;
        assert_eq!(restored, deadline(&f, key).await, "{key}");
        assert_eq!(restored.is_none(), key == "removed", "{key}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_leaves_out_and_counts_the_rows_that_have_expired() {
    let f = Fixture::start().await;
    f.split("k").await;
    back_up_short_row(&f, 1).await;
    eventually(Duration::from_secs(30), async || {
        f.client.get("m").await.unwrap().map_or(Ok(()), |row| Err(format!("{row:?}")))
    })
    .await;
    f.ok("backup verify b --deep");
    f.client.put("m", "later").await.unwrap();
    for flags in ["--resume --dry-run", "--resume --yes", "--overwrite --yes --gentle"] {
        let report = f.ok(&format!("restore b {flags}")).json();
        assert!(report["rows"] == 3 && report["expired"] == 1, "{flags}: {report}");
    }
    assert!(f.client.get("m").await.unwrap().is_none());
    let text = f.ok("restore b --resume --dry-run -o table").out;
    assert!(text.contains("2 rows as of") && text.contains("without 1 more"), "{text}");
    assert_eq!(f.ok("restore b --from n --overwrite --yes").json()["expired"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn row_may_expire_between_its_restore_and_the_comparison() {
    let f = Fixture::start().await;
    back_up_short_row(&f, 3).await;
    let backup = ChosenBackup::find(&place(&f, "b"), None).await.unwrap();
    let options = RestoreOptions { into: Some("copy/".into()), ..RestoreOptions::default() };
    let plan = RestorePlan::check(&f.client, &backup, options).await.unwrap();
    let wait_for_expiry = |event: RestoreEvent| {
        if matches!(event, RestoreEvent::Ended) {
            f.script.until(&["get", "copy/m"], |output| output.code != 0);
        }
    };
    let restored = plan.run(&CancellationToken::new(), wait_for_expiry).await.unwrap();
    assert_eq!((restored.rows, restored.expired), (2, 1));
}
