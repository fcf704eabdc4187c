//! `isotherm sql` with statements that write.

use crate::common::script::{CommandOutput, Script};
use isotherm_testkit::ProcessCluster;
use serde_json::json;
use std::io::{Seek, Write};

pub fn check(cluster: &ProcessCluster) {
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let piped = |input: &str| -> CommandOutput {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(input.as_bytes()).and_then(|()| file.rewind()).unwrap();
        script.command(&["sql", "-otable"]).stdin(file).output().unwrap().into()
    };
    let done = piped(
        "CREATE TABLE todo (id integer PRIMARY KEY, task text);
         BEGIN; INSERT INTO todo VALUES (1, 'a;b'), (2, 'c'); SELECT count(*) AS n FROM todo; COMMIT;
         BEGIN; DELETE FROM todo; ROLLBACK;",
    );
    assert_eq!(
        (done.code, done.out.as_str()),
        (0, "CREATE TABLE\nINSERT 0 2\n n\n 2\n"),
        "{done:?}"
    );
    for (input, code) in [
        ("BEGIN; DELETE FROM todo;", 2),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE; DELETE FROM todo; COMMIT;", 2),
        ("DELETE FROM todo", 2),
        ("BEGIN; DELETE FROM todo WHERE id = 1; INSERT INTO todo VALUES (2); COMMIT;", 5),
    ] {
        assert_eq!(piped(input).code, code, "{input}");
    }
    assert_eq!(script.run(&["sql", "--at=-1ms", "DELETE FROM todo"]).code, 2);
    let done =
        script.run(&["sql", "-ojson", "--param=1", "DELETE FROM todo WHERE id >= $1 RETURNING *"]);
    let rows = json!([[1, "a;b"], [2, "c"]]);
    assert_eq!(
        done.json(),
        json!({"command": "DELETE", "count": 2, "columns": ["id", "task"], "rows": rows})
    );
}
