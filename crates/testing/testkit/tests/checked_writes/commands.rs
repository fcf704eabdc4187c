//! `import`, `delete --prefix`, `undo` and `restore` beside a counter.

use super::{COUNTED, assert_refused, assert_used, execute, split, start};
use crate::common::operated::Operated;
use crate::common::sql_answer::answer;
use crate::common::store_misfit;
use isotherm_client::Client;

fn import(operator: &Operated, rows: &str, flags: &str) -> crate::common::script::CommandOutput {
    let file = operator.path("events.csv");
    std::fs::write(&file, format!("customer,id,units\n{rows}")).unwrap();
    operator.run(format!("import {} --table events {flags}", file.display()).trim_end())
}

async fn imports(operator: &Operated, client: &Client) {
    for _ in 0..2 {
        let imported = import(operator, "acme,e3,3\nbolt,e2,2\nacme,e1,11\n", "--overwrite");
        assert_eq!(imported.code, 0, "{imported:?}");
        assert_used(client, "acme 34; bolt 7").await;
    }
    for (rows, flags, why) in [
        ("acme,e4,1\nacme,e5,\n", "", "not-null"),
        ("acme,e4,1\n", "--ttl 1h", "cannot expire"),
        ("acme,e4,67\n", "", "66 of 100 remain"),
        ("acme,e4,67\n", "", "Remove the cause"),
    ] {
        let refused = import(operator, rows, flags);
        assert!(refused.code != 0 && refused.err.contains(why), "{refused:?}");
    }
    assert_used(client, "acme 34; bolt 7").await;
}

async fn delete_and_undo(operator: &Operated, client: &Client) {
    client.put("events/acme/notes/1", "of another shape").await.unwrap();
    let before = client.timestamp().await.unwrap();
    assert_eq!(operator.ok("delete --prefix events/acme/ --yes -o json").json()["deleted"], 4);
    assert_used(client, "bolt 7").await;
    operator.ok(&format!("undo --prefix events/ --to {before} --yes"));
    assert_used(client, "acme 34; bolt 7").await;
    assert!(client.get("events/acme/notes/1").await.unwrap().is_some());
    operator.ok("table check used");
}

async fn restores(operator: &Operated, client: &Client) {
    execute(client, "CREATE TABLE notes (id text PRIMARY KEY, n bigint)").await;
    store_misfit(client, "notes/1", r#"{"n":0.5}"#).await;
    let saved = operator.path("saved").display().to_string();
    operator.ok(&format!("backup create {saved}"));
    execute(client, "DELETE FROM events; INSERT INTO events VALUES ('bolt', 'e9', 9)").await;
    // This part has one row of the group, and not the group itself.
    operator.ok(&format!("restore {saved} --from events/acme/e1 --to events/acme/e2 --yes"));
    assert_used(client, "acme 11; bolt 9").await;
    operator.ok(&format!("restore {saved} --overwrite --yes"));
    assert_used(client, "acme 34; bolt 7").await;
    assert_eq!(answer(client, "SELECT n::text FROM notes").await, "0.5");

    let part = operator.path("part").display().to_string();
    operator.ok(&format!("backup create {part} --prefix events/acme/"));
    operator.ok(&format!("restore {part} --into events/cole/ --yes"));
    assert_used(client, "acme 34; bolt 7; cole 34").await;
    // The copy of the quota that came with the rows is no quota.
    assert!(client.execute_sql("INSERT INTO events VALUES ('cole', 'e9', 1)").await.is_err());

    execute(client, "DROP COUNTER used; DROP TABLE events; DROP TABLE quotas; DROP TABLE notes")
        .await;
    operator.ok(&format!("restore {part} --overwrite --yes"));
    assert_used(client, "acme 34").await;
    let refused =
        client.execute_sql("INSERT INTO events VALUES ('acme', 'e9', 1)").await.unwrap_err();
    assert!(refused.message.contains("quotas has no row"), "{refused}");
    operator.ok(&format!("restore {saved} --overwrite --yes"));
    assert_used(client, "acme 34; bolt 7").await;
    assert_refused(client.put("events/acme/e9", r#"{"units":1}"#).await, "42809", &[]);
    assert!(client.execute_sql("INSERT INTO events VALUES ('acme', 'e9', 67)").await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn counter_follows_imports_deletes_undos_and_restores() {
    let (operator, client) = start(1).await;
    split(&client, &["events/b"]).await;
    execute(&client, COUNTED).await;
    for setting in ["table.events", "table.quotas"] {
        let error = client.admin().set_setting(setting, "").await.unwrap_err();
        assert!(error.message.contains("the counter used"), "{error}");
    }
    for line in ["table create used --key other/{id}", "table create view --key events/{a}/{b}"] {
        assert_eq!(operator.run(line).code, 5, "{line}");
    }
    imports(&operator, &client).await;
    delete_and_undo(&operator, &client).await;
    restores(&operator, &client).await;
}
