//! Copies of hashes.

use super::fixture::Fixture;
use crate::common::sql_answer::answer;
use isotherm_client::values::{ValueOp, ValueResult};
use isotherm_client::{Action, ActionResult, Bytes, Timestamp, ValueKind};
use serde_json::json;
use std::time::Duration;

/// Starts a cluster with the hash `a/h`.
async fn with_hash() -> Fixture {
    let f = Fixture::start().await;
    let fields = vec![("n".into(), "1".into()), (Bytes::from_static(b"\xff"), Bytes::new())];
    let set = Action::value_op("a/h", ValueOp::HashSet { fields, only_new: false });
    let added = f.client.execute(set, None).await.unwrap();
    assert_eq!(added, ActionResult::Value(ValueResult::Integer(2)));
    f
}

async fn row(f: &Fixture, key: &str) -> (Bytes, ValueKind, Option<Timestamp>) {
    let entry = f.client.get_entry(key.to_owned(), None).await.unwrap().expect(key);
    (entry.value, entry.kind, entry.expires_at)
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_tells_a_hash_from_a_string_with_the_same_bytes() {
    let f = with_hash().await;
    let hash = row(&f, "a/h").await;
    assert_eq!(hash.1, ValueKind::Hash);
    f.ok("backup create hash");
    assert!(f.client.expire("a/h", Duration::from_secs(3600)).await.unwrap());
    let expiring = row(&f, "a/h").await;
    f.ok("backup create expiring --base hash");
    f.client.put("a/h", hash.0.clone()).await.unwrap();
    let string = (hash.0.clone(), ValueKind::String, None);
    f.ok("backup create string --base hash");
    for (name, expected) in [("hash", hash), ("expiring", expiring), ("string", string)] {
        f.ok(&format!("backup verify {name} --deep"));
        f.ok(&format!("restore {name} --into {name}/"));
        assert_eq!(row(&f, &format!("{name}/a/h")).await, expected, "{name}");
    }
    let with_field = answer(&f.client, r#"SELECT _key FROM "" WHERE n = 1"#).await;
    assert_eq!(with_field, "expiring/a/h; hash/a/h");
}

#[tokio::test(flavor = "multi_thread")]
async fn hash_is_shown_exported_and_imported_as_a_hash() {
    let f = with_hash().await;
    let fields = json!([{"name": "n", "value": "1"}, {"name_base64": "/w==", "value": ""}]);
    assert_eq!(f.ok("get a/h -o json").json()["hash_fields"], fields);
    assert_eq!(f.ok("scan --prefix a/ --keys-only -o json").json()["type"], "hash");
    f.ends("get a/h", 5, "a/h is a hash");
    let csv = f.run("export --prefix a/ --format csv");
    assert!(csv.code != 0 && csv.err.contains("is a hash: use --format jsonl"), "{csv:?}");
    let hash = row(&f, "a/h").await.0;
    for (command, flags, key, expires) in [
        ("export", "--prefix b/", "b/a/h", false),
        ("scan -o json", "--prefix c/ --ttl 1h", "c/a/h", true),
    ] {
        std::fs::write(f.path("rows.jsonl"), f.ok(&format!("{command} --prefix a/")).out).unwrap();
        f.ok(&format!("import rows.jsonl {flags}"));
        let (value, kind, deadline) = row(&f, key).await;
        assert_eq!(
            (&value, kind, deadline.is_some()),
            (&hash, ValueKind::Hash, expires),
            "{command}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn txn_and_failed_cas_tell_a_hash_from_a_string_with_the_same_bytes() {
    let f = with_hash().await;
    f.client.put("a/s", row(&f, "a/h").await.0).await.unwrap();
    let fields = f.ok("get a/h -o json").json()["hash_fields"].clone();
    f.ends("cas a/h 1 2", 5, "a/h is a hash");
    assert_eq!(f.ends("cas a/h 1 2 -o json", 5, "").json()["hash_fields"], fields);
    // In hexadecimal, because the value of a/s is no text.
    assert!(!f.ends("cas 612f73 31 32 --hex", 5, "").err.contains("hash"));
    std::fs::write(f.path("read"), "get a/h\n").unwrap();
    let line = format!("a/h\thash {fields}\n");
    assert_eq!([f.ok("txn read").out, f.ok("scan --prefix a/h").out], [line.as_str(); 2]);
    std::fs::write(f.path("take"), "get a/h\nget a/s\ndelete a/h\n").unwrap();
    let results = &f.ok("txn take -o json").json()["results"];
    assert!(results[0]["hash_fields"] == fields && results[1]["type"].is_null(), "{results}");
}
