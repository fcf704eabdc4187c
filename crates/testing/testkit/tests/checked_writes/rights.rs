//! Only nodes and administrators may say that a write needs no check.

use super::{COUNTED, assert_used, execute, split};
use crate::common::operator::Operator;
use crate::postgres::fixture::one_node;
use isotherm_client::{Action, BulkPace, ErrorKind, TransactOptions, Write};
use isotherm_testkit::isotherm_binary;

#[tokio::test(flavor = "multi_thread")]
async fn limited_user_cannot_mark_a_write_as_lowered_or_restored() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), one_node());
    root.until_ok("upgrade finalize");
    execute(&root.client(), COUNTED).await;
    root.ok("cert create-client acme --write events/acme/ --ca ca --out acme");
    let acme = root.acting_as("acme");
    let (client, (key, row)) = (acme.client(), ("events/acme/e3", r#"{"units":500}"#));
    let lowered = TransactOptions::default().lowered_by(0);
    let errors = [
        client.transact_with(vec![Action::put(key, row)], lowered).await.unwrap_err(),
        client
            .transact_many(vec![(vec![Action::put(key, row)], lowered); 2])
            .await
            .unwrap()
            .remove(0)
            .unwrap_err(),
        client.write_bulk(vec![Write::put(key, row)], &BulkPace::of_restore()).await.unwrap_err(),
    ];
    for error in errors {
        assert!(
            error.kind == ErrorKind::Condition && error.message.contains("administrators"),
            "{error:?}"
        );
    }
    execute(&client, "INSERT INTO events VALUES ('acme', 'e3', 3)").await;
    assert_used(&root.client(), "acme 33; bolt 5").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_a_limited_user_refuse_a_counted_row_before_they_change_a_key() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), one_node());
    root.until_ok("upgrade finalize");
    let all = root.client();
    execute(&all, COUNTED).await;
    // The note is in a range of its own, and before the rows.
    split(&all, &["events/acme/b"]).await;
    root.ok("cert create-client acme --write events/acme/ --write quotas/ --ca ca --out acme");
    let (acme, note) = (root.acting_as("acme"), "events/acme/a/note");
    let before = all.timestamp().await.unwrap();
    all.put(note, "kept").await.unwrap();
    execute(&all, "INSERT INTO events VALUES ('acme', 'e3', 3)").await;
    let file = dir.path().join("rows.tsv");
    std::fs::write(&file, "events/acme/e4\t{\"units\":1}\n").unwrap();
    for (line, advice) in [
        ("delete --prefix events/acme/ --yes".to_owned(), "DELETE FROM events"),
        ("delete --prefix quotas/ --yes".to_owned(), "DELETE FROM quotas"),
        (format!("undo --prefix events/acme/ --to {before} --yes"), "ask an administrator"),
        (format!("import {}", file.display()), "use COPY"),
    ] {
        let refused = acme.run(&line);
        assert!(refused.code != 0 && refused.err.contains(advice), "{line}: {refused:?}");
        assert_eq!(all.get(note).await.unwrap().unwrap().value, "kept", "{line}");
    }
    acme.ok("delete --prefix events/acme/a/ --yes");
    assert!(all.get(note).await.unwrap().is_none());
    assert_used(&all, "acme 33; bolt 5").await;
}
