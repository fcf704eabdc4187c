//! A restore that cannot succeed is refused before it removes a row, and so is its dry run.

use super::fixture::Fixture;
use crate::common::script::Script;
use crate::common::sql_answer::answer;
use isotherm_client::Sql;
use isotherm_testkit::ClusterOptions;
use tempfile::TempDir;

#[track_caller]
fn assert_refused(f: &Fixture, flags: &str, code: i32, text: &str) {
    // With the timestamps of the rows.
    let before = f.ok("export").out;
    for mode in ["--dry-run", "--yes"] {
        f.ends(&format!("restore {flags} {mode}"), code, text);
        assert_eq!(f.ok("export").out, before, "{flags} {mode}");
    }
}

/// A cluster with the certificates `root`, `shop` and `part`, and their directory.
async fn secured() -> (Fixture, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let cert = |line: &str| {
        let mut command = Script { meta: String::new() }.command(&["cert"]);
        let output = command.args(line.split(' ')).current_dir(dir.path()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    cert("create-ca ca");
    cert("create-client root --ca ca --out admin --admin");
    cert("create-client shop --ca ca --out shop --write cart/");
    cert("create-client part --ca ca --out part --read-all --write cart/1");
    let certs = Some(dir.path().to_owned());
    let f = Fixture::with(ClusterOptions { certs, ..ClusterOptions::default() }).await;
    for name in ["shop", "part"] {
        f.link(name, dir.path().join(name).to_str().unwrap());
    }
    (f, dir)
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_by_a_client_restores_all_rows_or_removes_none() {
    let (f, _certs) = secured().await;
    f.ok("put cart/1 a");
    f.ok("put cart/2 b");
    f.split("cart/2").await;
    assert_eq!(f.ok("backup create b --prefix cart/").json()["objects"], 2);
    f.ok("backup create all");
    f.ok("put cart/3 later");

    f.ok("restore b --overwrite --yes --certs shop");
    assert_eq!(f.ok("export --format tsv").out, "cart/1\ta\ncart/2\tb\n");
    assert_refused(&f, "b --overwrite --settings --certs shop", 5, "role admin");
    for flags in ["b --overwrite", "b --resume", "b --into new/", "all --overwrite"] {
        assert_refused(&f, &format!("{flags} --certs part"), 5, "do not allow to write");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_prefix_does_not_overwrite_the_whole_cluster() {
    let f = Fixture::start().await;
    f.ok("put cart/1 a");
    f.ok("put other b");
    f.ok("backup create b --prefix cart/");
    assert_refused(&f, "b --into= --overwrite", 2, "all rows of the cluster");
    f.ok("backup create all");
    assert_refused(&f, "all --into= --overwrite", 2, "all rows of the cluster");
    f.ends("restore b --overwrite", 2, "remove all rows with the prefix cart/");
}

#[tokio::test(flavor = "multi_thread")]
async fn bound_of_a_range_that_becomes_too_long_is_left_out() {
    let f = Fixture::start().await;
    f.ok("put a 1");
    f.split(&"k".repeat(4096)).await;
    f.ok("backup create b");
    f.ok("put copy/a 2");
    f.ok("restore b --into copy/ --overwrite --yes");
    assert_eq!(f.ok("get copy/a").out, "1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_with_a_wrong_digest_overwrites_nothing() {
    let f = Fixture::start().await;
    f.ok("put a 1");
    f.ok("backup create b");
    f.edit_manifest("b", |manifest| manifest["digest"] = "1".into());
    assert_refused(&f, "b --overwrite", 6, "is damaged");
}

fn names(team: &str, count: usize) -> String {
    (0..count).map(|n| format!("{team}{n}@example.com")).collect::<Vec<_>>().join(",")
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_is_refused_if_revocations_or_audited_prefixes_do_not_fit() {
    let f = Fixture::start().await;
    f.ok("put a 1");
    for (setting, count) in [("certificate.revoked", 50_000), ("audit.prefixes", 8)] {
        f.ok(&format!("config set {setting} {}", names("store", 8)));
        f.ok(&format!("backup create {setting}"));
        f.edit_manifest(setting, |manifest| {
            manifest["settings"][setting] = names("sales", count).into()
        });
        assert_refused(&f, &format!("{setting} --overwrite --settings"), 5, setting);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn many_users_and_revocations_are_restored_and_backed_up() {
    let f = Fixture::start().await;
    f.ok("backup create b");
    let grants = (0..100).map(|n| format!("read=tenant{n:03}")).collect::<Vec<_>>().join("&");
    f.edit_manifest("b", |manifest| {
        manifest["settings"]["certificate.revoked"] = names("sales", 5_000).into();
        for n in 0..100 {
            manifest["settings"][format!("user.u{n}")] =
                format!("isotherm:limited/u{n}?{grants}").into();
        }
    });
    f.ok("config set certificate.revoked late");
    f.ok("restore b --settings");
    f.ok("backup create again");
    let shown = f.ok("backup show again").json();
    let setting = |name: &str| shown["settings"][name].as_str().unwrap().to_owned();
    assert_eq!(setting("certificate.revoked").split(',').count(), 5_001);
    assert!((0..100).all(|n| setting(&format!("user.u{n}")).ends_with(&grants)));
    assert!(f.ok("backup show again -o table").out.lines().all(|line| line.len() < 1000));
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_declares_the_tables_of_its_rows_or_is_refused() {
    let f = Fixture::start().await;
    let tables = || {
        let listed = f.ok("table list").json();
        let names = listed.as_array().unwrap().iter().map(|table| table["name"].as_str().unwrap());
        Vec::from_iter(names).join(" ")
    };
    f.ok("table create events --key usage/{customer}/event/{id} --column _value:bigint");
    f.ok("table create invoices --key usage/{customer}/invoice/{month}");
    f.ok("table create plans --key plan/{name}");
    f.ok("put usage/acme/event/1 150");
    f.ok("backup create b");
    for name in ["events", "invoices", "plans"] {
        f.ok(&format!("table drop {name}"));
    }
    f.ok("delete --all --yes");

    for flags in ["b --into old/", "b --into old/ --settings"] {
        assert_refused(&f, flags, 5, "new prefix: events, invoices, plans");
    }
    f.ok("restore b --into old/ --no-tables");
    f.ok("put plans/basic 1");
    assert_refused(&f, "b --overwrite", 5, "would hide keys such as plans/basic");
    f.ok("delete --all --yes");
    assert_eq!(tables(), "");

    f.ends("restore b --from usage/acme/ --to usage/acme0", 0, "declares the tables events.");
    assert_eq!(tables(), "events");
    assert_eq!(answer(&f.client, Sql::new("SELECT sum(_value) FROM events")).await, "150");
    f.ok("restore b --overwrite --yes");
    assert_eq!(tables(), "events invoices plans");

    f.ok("table alter events --column _value:numeric");
    assert_refused(&f, "b --overwrite", 5, "differently than the backup: events");
    for flags in ["--into old/", "--overwrite --no-tables"] {
        assert_eq!(f.ok(&format!("restore b {flags} --yes")).err, "");
        assert!(f.ok("table show events").out.contains("numeric"), "{flags}");
    }
    f.ok("restore b --overwrite --settings --yes");
    assert!(f.ok("table show events").out.contains("bigint"));
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_revokes_the_certificates_of_its_backup_or_is_refused() {
    let (f, _certs) = secured().await;
    let revoked = || f.ok("config show").json()["certificate.revoked"].clone();
    f.ok("put cart/1 a");
    f.ok("table create carts --key cart/{id}");
    f.ok("config set certificate.revoked late");
    f.ok("backup create b --prefix cart/");
    let revoke_in_backup = |names: &str| {
        f.edit_manifest("b", |manifest| manifest["settings"]["certificate.revoked"] = names.into());
    };
    revoke_in_backup("part");
    assert_refused(&f, "b --overwrite", 5, "such as part");
    f.ok("restore b --overwrite --yes --certs shop");

    // From here on, the backup is one of another cluster.
    f.edit_manifest("b", |manifest| manifest["cluster"] = "7".into());
    revoke_in_backup("part,root");
    assert_refused(&f, "b --overwrite", 5, "which your certificate has");
    assert_refused(&f, "b --overwrite --certs shop", 5, "with --no-tables --no-revocations");
    f.ok("restore b --overwrite --yes --certs shop --no-tables --no-revocations");
    f.ok("restore b --overwrite --yes --no-revocations");
    revoke_in_backup("part");
    assert_refused(&f, "b --into copy/ --no-tables", 5, "such as part");
    f.ok("delete --all --yes");
    f.ends("restore b --overwrite --dry-run", 0, "revokes the certificates part.");
    assert_eq!(revoked(), "late");
    f.ok("restore b --overwrite --yes");
    assert_eq!(revoked(), "late,part");
    assert_eq!(f.ok("restore b --overwrite --yes").err.matches("revokes").count(), 0);
}
