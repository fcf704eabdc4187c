//! `recover meta` with a directory that has other files.

use crate::common::operated::{Operated, with_members};
use isotherm_testkit::{ClusterOptions, Member};
use std::fs;

#[tokio::test(flavor = "multi_thread")]
async fn recover_meta_refuses_a_foreign_directory_before_its_question() {
    let mut operator =
        Operated::start_empty(ClusterOptions { nodes: 1, replicas: 1, ..with_members(1) }).await;
    operator.kill(&[Member::Meta(0)]);
    let dir = operator.path("letters");
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("letter.txt"), "text").unwrap();
    let [member, node] =
        [Member::Meta(0), Member::Node(0)].map(|of| operator.cluster.process(of).spec().listen);
    let refused = operator.run(&format!(
        "recover meta --data-dir {} --advertise {member} --node {node}",
        dir.display()
    ));
    assert!(
        refused.code == 2 && refused.err.contains("neither empty nor a data directory"),
        "{refused:?}"
    );
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
}
