//! Files that others put into our directories.

use super::Machine;
use std::fs;

#[test]
fn root_of_a_new_file_system_is_an_empty_data_directory() {
    let mut machine = Machine::new();
    let dirs = ["meta/lost+found", "node/lost+found"].map(|dir| machine.path(dir));
    dirs.iter().for_each(|dir| fs::create_dir_all(dir).unwrap());
    machine.cluster("");
    assert!(dirs.iter().all(|dir| dir.exists()));
}

#[test]
fn local_cluster_starts_on_new_file_systems() {
    let machine = Machine::new();
    for dir in ["local", "local/meta-1", "local/node-1"] {
        fs::create_dir_all(machine.path(dir).join("lost+found")).unwrap();
    }
    let port = machine.meta.port();
    let up =
        machine.run(&format!("up --detach --dir local --nodes 1 --replicas 1 --base-port {port}"));
    machine.run("down --dir local");
    assert_eq!(up.code, 0, "{up:?}");
}

#[test]
fn root_of_a_new_file_system_takes_a_backup() {
    let mut machine = Machine::new();
    fs::create_dir_all(machine.path("disk/lost+found")).unwrap();
    machine.cluster("");
    machine.ok("backup create disk");
    machine.ok("backup verify disk");
}

#[test]
fn text_logs_of_rocksdb_are_bounded() {
    let mut machine = Machine::new();
    machine.cluster("");
    for database in ["node/data", "node/raft", "meta/raft"] {
        let log = machine.read(&format!("{database}/LOG"));
        for option in ["max_log_file_size: 2097152\n", "keep_log_file_num: 4\n"] {
            assert!(log.contains(option), "{database} lacks {option}");
        }
    }
}
