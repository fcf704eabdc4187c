//! What `backup list` and `restore` say about a directory of several backups.

use super::fixture::Fixture;
use std::fs;

#[tokio::test(flavor = "multi_thread")]
async fn list_warns_of_every_backup_whose_chain_lacks_a_base() {
    let f = Fixture::start().await;
    f.ok("put a 1");
    for backup in ["b/1", "b/2 --base b/1", "b/3 --base b/2", "b/4", "b/5 --base b/4"] {
        f.ok(&format!("backup create {backup}"));
    }
    // A base is found by its content, also if it is not listed.
    fs::rename(f.path("b/1"), f.path("b/renamed")).unwrap();
    assert_eq!(f.ok("backup list b").err, "");
    assert_eq!(f.ok("backup list b/3").err, "");

    fs::remove_dir_all(f.path("b/renamed")).unwrap();
    let listed = f.ends("backup list b", 0, "b/1, which it is based on, is missing");
    let warnings = listed.err.lines().filter_map(|line| line.split_once(" cannot be restored: "));
    assert_eq!(warnings.map(|(place, _)| place).collect::<Vec<_>>(), ["b/2", "b/3"]);
    assert_eq!(listed.out.lines().count(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_of_a_directory_of_backups_names_the_newest() {
    let f = Fixture::start().await;
    f.ok("put a 1");
    for name in ["mon", "tue", "thu"] {
        f.ok(&format!("backup create b/{name}"));
    }
    f.ok("put a 2");
    let restore = "restore b --overwrite --yes";
    f.ends(restore, 4, "a directory of 3 backups. The newest is b/thu, as of ");
    fs::write(f.path("b/thu/manifest.json"), "{").unwrap();
    f.ends(restore, 4, "The newest readable one is b/tue, as of ");
    assert_eq!(f.ok("get a").out, "2\n");
}
