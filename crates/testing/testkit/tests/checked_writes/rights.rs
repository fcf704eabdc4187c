//! Only nodes and administrators may say that a write needs no check.

use super::{COUNTED, assert_used, execute};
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
    let deleted = acme.run("delete --prefix events/acme/ --yes");
    assert!(deleted.code != 0 && deleted.err.contains("DELETE FROM events"), "{deleted:?}");
    execute(&client, "INSERT INTO events VALUES ('acme', 'e3', 3)").await;
    assert_used(&root.client(), "acme 33; bolt 5").await;
}
