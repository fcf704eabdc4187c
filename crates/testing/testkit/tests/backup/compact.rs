//! `backup follow --compact`, and the commands in a directory with merged segments.

use super::fixture::Fixture;
use super::follow::segments;
use super::{digest, text};
use isotherm_backup::Place;
use isotherm_copier::follow::Compactor;
use isotherm_types::Timestamp;

#[tokio::test(flavor = "multi_thread")]
async fn merged_segments_are_continued_verified_restored_and_pruned() {
    let f = Fixture::start().await;
    let mut instants = Vec::new();
    for round in 0..6 {
        f.client.put(format!("k{}", round % 2), format!("{round}")).await.unwrap();
        instants.push(f.client.timestamp().await.unwrap());
        f.ok("backup follow b --once --compact");
    }
    // The follower waits an hour for this.
    let originals = segments(&f);
    let mut compactor = Compactor::new(Place::parse(f.path("b").to_str().unwrap()).unwrap());
    compactor.merge(Timestamp::MAX, |damage| panic!("{damage}")).await.unwrap();
    assert!(segments(&f).numbers().len() < originals.numbers().len());

    f.ok("put k0 last");
    instants.push(f.client.timestamp().await.unwrap());
    f.ok("backup follow b --once --compact");
    assert!(!f.path("b/base-000002").exists(), "the first backup is neither damaged nor a day old");
    f.ok("backup verify b --deep");
    // The first instant precedes the backup.
    for at in &instants[1..] {
        let report = f.ok(&format!("restore b --at {at} --into copy/ --dry-run")).json();
        assert_eq!(text(&report["digest"]), digest(&f.script, Some(&at.to_string())).1);
    }

    f.ok("backup create b/newer");
    f.ok("backup prune b --keep 1 --yes");
    assert!(segments(&f).folder().names().unwrap().iter().all(|name| !name.contains("-from-")));
    f.ok("backup verify b --deep");
}
