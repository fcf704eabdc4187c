//! Damaged files of a data directory.

use super::damage::Damage;
use super::last_start::{self, KnownPeer, LastStart, Place};
use super::small_files::{
    self, POLICY_FORMAT, PolicyFile, damage_path, format_path, identity_path, last_start_path,
    policy_path,
};
use isotherm_fuzz::fuzz;
use isotherm_types::{ClusterId, Incarnation, NodeId, RaftTiming};
use std::collections::BTreeMap;

fn policy_file(settings: BTreeMap<String, String>) -> Vec<u8> {
    serde_json::to_vec(&PolicyFile { format: POLICY_FORMAT, settings }).expect("texts are JSON")
}

#[test]
fn damaged_file_is_refused_or_read_the_same_again() {
    let identity =
        super::Identity { cluster: ClusterId(9), node: NodeId(2), timing: RaftTiming::FAST };
    let address = "127.0.0.1:7410".to_owned();
    let peers = vec![KnownPeer { node: NodeId(3), address, incarnation: Incarnation(4) }];
    let place = Place { machine: "boot 1".to_owned(), device: 1, inode: 2 };
    let start = LastStart { incarnation: Incarnation(5), cluster_version: 7, place, peers };
    let mut damage = Damage::new("the log");
    damage.noticed_ms = 0;
    let samples = [
        b"isotherm node format 1\n".to_vec(),
        serde_json::to_vec(&identity).expect("numbers are JSON"),
        last_start::encode(&start),
        damage.write(),
        policy_file(BTreeMap::from([("user.a".to_owned(), "isotherm:admin/a".to_owned())])),
    ];
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    let files = [
        format_path(path),
        identity_path(path),
        last_start_path(path),
        damage_path(path),
        policy_path(path),
    ];
    fuzz("directory_file", samples, |input| {
        for file in &files {
            std::fs::write(file, input).expect("write a file");
        }
        let _ = small_files::kind(path);
        if let Ok(identity) = small_files::identity(path) {
            let text = serde_json::to_vec(&identity).expect("numbers are JSON");
            assert_eq!(serde_json::from_slice::<Option<_>>(&text).expect("just encoded"), identity);
        }
        if let Ok(start) = last_start::decode(input) {
            assert_eq!(last_start::decode(&last_start::encode(&start)), Ok(start));
        }
        small_files::last_start(path).expect("an unreadable start is ignored");
        let damage = small_files::damage(path).expect("an unreadable note is damage");
        let damage = damage.expect("the file exists");
        assert_eq!(Damage::read(&damage.write()), damage);
        if let Ok(settings) = small_files::policy(path) {
            let settings = settings.expect("the file exists");
            std::fs::write(policy_path(path), policy_file(settings.clone())).expect("write a file");
            assert_eq!(small_files::policy(path).expect("just written"), Some(settings));
        }
    });
}
