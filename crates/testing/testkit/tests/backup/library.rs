//! A program restores a backup through `isotherm_copier`, without the command.

use super::fixture::Fixture;
use super::scan;
use isotherm_backup::Place;
use isotherm_copier::restore::{
    ChosenBackup, ExistingRows, RestoreError, RestoreEvent, RestoreOptions, RestorePlan,
    RestoreStage,
};
use tokio_util::sync::CancellationToken;

#[tokio::test(flavor = "multi_thread")]
async fn library_restores_a_backup_and_says_what_a_stopped_run_has_left() {
    let f = Fixture::start().await;
    for key in ["cart/1", "cart/2", "other"] {
        f.client.put(key, "saved").await.unwrap();
    }
    let saved = scan(&f.client, None).await;
    f.ok("backup create b --prefix cart/");
    for key in ["cart/2", "cart/3"] {
        f.client.put(key, "later").await.unwrap();
    }
    let later = scan(&f.client, None).await;
    let place = Place::parse(f.path("b").to_str().unwrap()).unwrap();
    let backup = ChosenBackup::find(&place, None).await.unwrap();
    let with = |existing| RestoreOptions { existing, ..RestoreOptions::default() };

    let refused = RestorePlan::check(&f.client, &backup, RestoreOptions::default()).await.err();
    assert!(matches!(refused, Some(RestoreError::NotEmpty)), "{refused:?}");
    let plan = RestorePlan::check(&f.client, &backup, with(ExistingRows::Remove)).await.unwrap();
    assert!(plan.has_rows());
    assert_eq!(scan(&f.client, None).await, later, "a check changes nothing");

    let stop = CancellationToken::new();
    let stop_at_writing = |event: RestoreEvent| {
        if matches!(event, RestoreEvent::Writing(2)) {
            stop.cancel();
        }
    };
    let stopped = plan.run(&stop, stop_at_writing).await.unwrap_err();
    assert!(matches!(stopped.cause, RestoreError::Interrupted), "{stopped:?}");
    assert_eq!(stopped.stage, RestoreStage::Writing { removed: Some(3) });

    let plan = RestorePlan::check(&f.client, &backup, with(ExistingRows::Resume)).await.unwrap();
    let restored = plan.run(&CancellationToken::new(), drop).await.unwrap();
    assert_eq!((restored.rows, restored.removed), (2, 0));
    assert_eq!(restored.digest.to_string(), backup.manifest().digest);
    assert_eq!(scan(&f.client, None).await, saved);
}
