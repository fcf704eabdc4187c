//! The wide choice needs a flag, and the narrow one none: rights, revocations, spans that a command changes, file modes and hosts.

use crate::common::operated::Operated;
use crate::common::operator::{DENIED, DISCONNECTED, Operator};
use crate::common::script::CommandOutput;
use isotherm_testkit::Member::Node;
use isotherm_testkit::{ClusterOptions, ProcessCluster, isotherm_binary};
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

fn one_node() -> ClusterOptions {
    ClusterOptions { meta_nodes: 1, nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() }
}

fn secured(dir: &Path) -> (Operator, ProcessCluster) {
    Operator::start(isotherm_binary().unwrap(), dir.to_owned(), one_node())
}

/// Runs all lines in order. Each has to end with its exit code, and to print its text.
#[track_caller]
fn expect(run: impl Fn(&str) -> CommandOutput, rows: &[(&str, i32, &str)]) {
    let wrong = rows.iter().filter_map(|(line, code, text)| {
        let ended = run(line);
        let is_right = ended.code == *code && format!("{}{}", ended.err, ended.out).contains(text);
        (!is_right).then(|| format!("{line}: {ended:?}"))
    });
    let wrong: Vec<_> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn rights_to_all_keys_and_the_end_of_a_revocation_have_to_be_asked_for() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) = secured(dir.path());
    expect(
        |line| root.run(line),
        &[
            ("put cards/ada 4111", 0, ""),
            ("user create shop", 0, ""),
            ("grant shop read", 2, "--all"),
            ("grant shop write --prefix=", 2, "--all"),
            ("user list", 0, r#""grants":[]"#),
            ("grant shop read --all", 0, ""),
            ("user list", 0, r#""grants":[{"prefix":"","write":false}]"#),
            ("revoke shop read --all", 0, ""),
            ("cert create-client x --ca ca --out x1", 2, "--all"),
            ("cert create-client x --ca ca --out x2 --write=", 2, "use --all"),
            ("cert create-client x --ca ca --out x3 --write a/ --read=", 2, "use --read-all"),
            ("cert create-client alice --ca ca --out laptop --all", 0, ""),
            ("cert create-client bob --ca ca --out bob --read-all", 0, ""),
            ("config set certificate.revoked lost", 0, ""),
            ("config set certificate.revoked bob", 5, r#"lacks "lost""#),
            ("cert revoke laptop", 2, r#"the name "alice""#),
            ("cert revoke alice,bob", 2, "is no name"),
            ("cert revoke root", 2, "locked out"),
            ("cert unrevoke alice", 4, "is not revoked"),
        ],
    );
    let (alice, bob) = (root.acting_as("laptop"), root.acting_as("bob"));
    alice.ok("put cards/eve 1");
    bob.ok("get cards/ada");
    assert_eq!(bob.run("put cards/ada 0").code, DENIED);

    let read = "get cards/ada --timeout 1s";
    root.ok("cert revoke alice");
    root.ok("cert revoke bob alice");
    assert_eq!(root.ok("config show").json()["certificate.revoked"], "lost,alice,bob");
    bob.until(read, |ended| ended.code == DISCONNECTED);
    root.ok("cert unrevoke bob");
    bob.until_ok(read);
    assert_eq!(alice.run(read).code, DISCONNECTED);
}

#[tokio::test(flavor = "multi_thread")]
async fn delete_erase_and_bench_look_at_the_rows_of_their_prefix_first() {
    let operator = Operated::start_empty(one_node()).await;
    let keys = (1..=8).map(|n| format!("org/acme/{n}")).chain(["org/acme-labs/1".to_owned()]);
    for key in keys.chain(["ids/0123456789abcdef".to_owned()]) {
        operator.ok(&format!("put {key} 1"));
    }
    let listed = "8 keys to remove\n  \"org/acme/1\"\n  \"org/acme/2\"\n  \"org/acme/3\"\n  … 2 more\n  \"org/acme/6\"";
    let json =
        r#"{"first":"org/acme-labs/1","keys":9,"last":"org/acme/8","neighbour":"org/acme-labs/"}"#;
    let bench = |line: &str| match line.starts_with("bench") {
        true => operator.run(&format!("{line} --seconds 1 --clients 1 --keys 20")),
        false => operator.run(line),
    };
    expect(
        bench,
        &[
            ("delete --prefix org/acme/ --dry-run --yes", 0, listed),
            ("delete --prefix org/acme --dry-run -o json", 0, json),
            ("delete --prefix org/acme", 2, r#"also takes "org/acme-labs/""#),
            ("delete --prefix org/acme/", 2, "/8\"\nisotherm: this would remove 8 keys with"),
            ("delete --all", 2, "remove the 10 keys of the whole cluster"),
            ("delete --prefix org/Acme/ --yes", 0, "no key begins with"),
            ("delete org/acme/1 --dry-run", 2, "cannot be used with"),
            ("erase --prefix org/acme/ --timeout 2s", 5, r#"such as "org/acme/1""#),
            ("erase --prefix org/acme/ --keep-rows --dry-run", 0, r#""has_rows":true"#),
            ("bench put --prefix org/", 5, "--overwrite"),
            ("bench sweep get --steps 2 --prefix ids/", 5, "ids/0123456789abcdef"),
            ("table create events --key events/{id} --column units:bigint", 0, ""),
            ("bench put --prefix events/test/", 5, "the table events"),
            ("bench put --prefix=", 2, "--overwrite"),
            ("bench aggregate --no-load --fn count --prefix org/", 0, ""),
            ("bench incr", 0, ""),
            ("bench get", 0, ""),
            ("bench put --prefix ids/ --overwrite", 0, ""),
            ("delete --prefix bench/ --yes", 0, ""),
            ("delete --prefix ids/ --yes", 0, ""),
            ("aggregate --fn count", 0, r#""count":9,"#),
            ("delete --prefix org/acme --yes", 0, "only one name.\n9 keys removed"),
        ],
    );
}

/// Whether the mode gives a right to other users than the owner.
fn is_open(path: &Path) -> bool {
    // A process can have removed the file meanwhile.
    fs::metadata(path).is_ok_and(|found| found.permissions().mode() & 0o077 != 0)
}

/// `path` and all that it contains.
fn tree(path: &Path) -> Vec<PathBuf> {
    let inner = fs::read_dir(path).into_iter().flatten().flatten();
    inner.flat_map(|entry| tree(&entry.path())).chain([path.to_owned()]).collect()
}

#[test]
fn only_their_owner_can_read_data_audit_logs_and_backups() {
    let dir = tempfile::tempdir().unwrap();
    let (root, mut cluster) = secured(dir.path());
    root.ok("put cards/ada 4111");
    root.ok("backup create backups/nightly");
    root.ok("backup follow followed --once");
    let members = cluster.members();
    let data: Vec<_> =
        members.iter().map(|m| cluster.process(*m).spec().data_dir.clone()).collect();
    let roots = [data.clone(), ["backups", "followed"].map(|name| dir.path().join(name)).into()];
    let all: Vec<_> = roots.iter().flatten().flat_map(|root| tree(root)).collect();
    assert!(all.iter().any(|path| path.ends_with("audit/login.jsonl")), "{all:?}");
    assert_eq!(Vec::from_iter(all.iter().filter(|path| is_open(path))), [] as [&PathBuf; 0]);

    // These are the modes that the usual umask gives.
    cluster.kill(&members).unwrap();
    let opened = Command::new("chmod").args(["-R", "go+rX"]).args(roots.concat()).status();
    assert!(opened.unwrap().success());
    members.iter().for_each(|member| cluster.start_member(*member).unwrap());
    root.until_ok("put cards/eve 4222");
    root.ok("backup follow followed --once");
    let followed = tree(&dir.path().join("followed"));
    let folders = followed.into_iter().filter(|path| path.is_dir() && !path.ends_with("followed"));
    assert_eq!(
        Vec::from_iter(folders.chain(data).filter(|path| is_open(path))),
        [] as [PathBuf; 0]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_on_one_host_move_apart_when_other_hosts_can_take_them() {
    let options = ClusterOptions { nodes: 4, ranges: 4, ..ClusterOptions::default() };
    let mut operator = Operated::start(options).await;
    let neighbours = [Node(0), Node(1)].map(|node| operator.id(node));
    let crowded = |ranges: &CommandOutput| {
        let are_both = |range: &&serde_json::Value| {
            let replicas = range["replicas"].as_array().unwrap();
            neighbours.iter().all(|id| replicas.iter().any(|replica| replica["node"] == *id))
        };
        ranges.json().as_array().unwrap().iter().filter(are_both).count()
    };
    assert!(crowded(&operator.ok("range list")) > 0);

    let moved = [Node(2), Node(3)];
    operator.kill(&moved);
    for (node, host) in moved.into_iter().zip(2..) {
        let listen = &mut operator.cluster.process_mut(node).spec_mut().listen;
        listen.set_ip(Ipv4Addr::new(127, 0, 0, host).into());
        let address = listen.to_string();
        operator.set_flag(node, "--listen", Some(&address));
    }
    operator.launch(&moved);
    operator.until("range list", |ranges| ranges.code == 0 && crowded(ranges) == 0);
    operator.assert_serves();
}
