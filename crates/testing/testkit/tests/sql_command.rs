//! `isotherm sql`: its formats, its input and its prompt. The language has tests of its own.

use crate::common::script::{CommandOutput, Script};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, isotherm_command, skip};
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(60);

async fn started() -> (ProcessCluster, Script) {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    (cluster, script)
}

#[track_caller]
fn succeed(script: &Script, args: &[&str]) -> CommandOutput {
    let done = script.run(args);
    assert_eq!(done.code, 0, "{args:?}: {done:?}");
    done
}

fn import(script: &Script, flags: &[&str], csv: &str) -> CommandOutput {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("rows.csv");
    std::fs::write(&file, csv).unwrap();
    succeed(
        script,
        &[&["import", file.to_str().unwrap(), "--record", "-o", "table"], flags].concat(),
    )
}

/// A program with the environment of `script`, and the path of the command in `$BINARY`.
fn around(script: &Script, program: &str) -> Command {
    let mut command = Command::new(program);
    for (name, value) in script.command(&[]).get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command.env("BINARY", isotherm_command().get_program());
    command
}

/// A process whose input stays open.
struct Dialogue(tokio::process::Child);

impl Dialogue {
    fn start(command: Command) -> Self {
        let mut command = tokio::process::Command::from(command);
        Self(
            command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()
                .unwrap(),
        )
    }

    /// Writes `input`, and returns the output until each of `awaited` has appeared, in this order.
    async fn say(&mut self, input: &str, awaited: &[&str]) -> String {
        self.0.stdin.as_mut().unwrap().write_all(input.as_bytes()).await.unwrap();
        let mut seen = Vec::new();
        for text in awaited {
            while !seen.ends_with(text.as_bytes()) {
                match timeout(TIMEOUT, self.0.stdout.as_mut().unwrap().read_u8()).await {
                    Ok(Ok(byte)) => seen.push(byte),
                    _ => panic!("{input:?}: no {text:?} in {}", seen.escape_ascii()),
                }
            }
        }
        String::from_utf8(seen).unwrap()
    }

    async fn code(mut self) -> Option<i32> {
        let _open = self.0.stdin.take();
        timeout(TIMEOUT, self.0.wait()).await.unwrap().unwrap().code()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn formats_keep_digits_and_nulls_and_make_text_harmless() {
    let (_cluster, script) = started().await;
    for (key, value) in [
        ("t/1", r#"{"item":"日本","n":9007199254740993}"#),
        ("t/2", r#"{"item":"=1,2","n":-1.5}"#),
        ("t/3", r#"{"item":"NULL"}"#),
        ("t/4", r#"{"item":"\u001b","n":7}"#),
    ] {
        succeed(&script, &["put", key, value]);
    }
    let print = |format| succeed(&script, &["sql", format, "SELECT item, n FROM t"]).out;
    let table = [
        r#" item                    n"#,
        r#" 日本     9007199254740993"#,
        r#" =1,2                 -1.5"#,
        r#" b"NULL"              NULL"#,
        r#" b"\x1b"                 7"#,
    ];
    assert_eq!(print("-otable").lines().collect::<Vec<_>>(), table);
    let marked = succeed(&script, &["sql", "-ocsv", "--spreadsheet", "SELECT item, n FROM t"]).out;
    assert_eq!(marked, "item,n\n日本,9007199254740993\n\"'=1,2\",-1.5\nNULL,\n\x1b,7\n");
    let rows = r#"[["日本",9007199254740993],["=1,2",-1.5],["NULL",null],["\u001b",7]]"#;
    assert!(print("-ojson").contains(rows));

    succeed(&script, &["put", "--hex", "622f31", "ff"]);
    let binary = "SELECT _value FROM b";
    assert_eq!(
        succeed(&script, &["sql", binary, "-ojson"]).json()["rows"],
        json!([[{"value_base64": "/w=="}]])
    );
    assert_eq!(succeed(&script, &["sql", binary, "-ocsv", "--hex"]).out, "_value\nff\n");
    assert_eq!(script.run(&["sql", binary, "-ocsv"]).code, 1);

    let separators = "SELECT 'x;=1+1' AS \"a;b\", 'x\t=1' AS c, '\"' AS d, 'x\ny' AS e";
    assert_eq!(
        succeed(&script, &["sql", separators, "-ocsv"]).out,
        "\"a;b\",c,d,e\n\"x;=1+1\",\"x\t=1\",\"\"\"\",\"x\ny\"\n"
    );
    assert_eq!(succeed(&script, &["sql", "SELECT NULL AS a", "-ocsv"]).out, "a\n\"\"\n");
    succeed(&script, &["put", "--hex", "622f31", "f80102"]);
    assert_eq!(succeed(&script, &["sql", binary, "-ocsv", "--base64"]).out, "_value\n+AEC\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn long_result_is_complete_and_unknown_column_fails_at_any_length() {
    const ROWS: usize = 6000;
    let (_cluster, script) = started().await;
    let rows: String = (0..ROWS).map(|id| format!("{id},{}\n", "x".repeat(1000))).collect();
    import(&script, &["--key", "id", "--prefix", "t/"], &format!("id,note\n{rows}"));
    let print = |format| succeed(&script, &["sql", "SELECT id, note FROM t", "-o", format]);
    assert_eq!(print("json").json()["rows"].as_array().unwrap().len(), ROWS);
    for (format, lines) in [("table", ROWS + 1), ("csv", ROWS + 1), ("json", 1)] {
        assert_eq!(print(format).out.lines().count(), lines, "{format}");
        for (query, is_held) in
            [("SELECT id, notte FROM t", true), ("SELECT note, notte FROM t", false)]
        {
            let done = script.run(&["sql", query, "-o", format]);
            assert_eq!((done.code, done.out.is_empty()), (2, is_held), "{query}: {}", done.err);
            assert!(done.err.contains("notte"), "{}", done.err);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn statement_on_stdin_is_answered_at_its_semicolon() {
    let (_cluster, script) = started().await;
    let mut sql = Dialogue::start(script.command(&["sql", "-o", "json"]));
    let (query, mut results) = ("SELECT sum(_value) /* ; */ FROM t;", Vec::new());
    for count in 1..=2 {
        succeed(&script, &["incr", "t/1"]);
        let result: Value = sql.say(query, &["\n"]).await.parse().unwrap();
        assert_eq!(result["rows"], json!([[count]]));
        results.push(result);
    }
    sql.say("CHOOSE;", &[]).await;
    assert_eq!(sql.code().await, Some(2));
    let past =
        succeed(&script, &["sql", query, "-ojson", "--at", results[0]["at"].as_str().unwrap()]);
    assert_eq!(past.json()["rows"], json!([[1]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn query_that_import_suggests_shows_its_rows() {
    let (_cluster, script) = started().await;
    for (prefix, template) in [
        ("", "{id}"),
        ("order/", "{id}"),
        ("user:", "{id}"),
        ("plain", "{id}"),
        ("-5%/a", "{id}"),
        ("it's \"$x\"/", "{id}"),
        ("", "shop/{id}"),
    ] {
        let flags = [&format!("--prefix={prefix}"), "--key-template", template];
        let said = import(&script, &flags, "id,n\n1,5\n").err;
        let (_, args) = said.trim_end().split_once("Try: isotherm ").expect(&said);
        let line = format!("\"$BINARY\" {args} -o json");
        let done = CommandOutput::from(around(&script, "sh").args(["-c", &line]).output().unwrap());
        let key = format!("{prefix}{}", template.replace("{id}", "1"));
        assert_eq!(done.json()["rows"], json!([[key, 1, 5]]), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn prompt_outlasts_errors_and_ctrl_c_and_keeps_a_private_history() {
    if Command::new("script").arg("--version").output().is_err() {
        return skip("the program script is not installed");
    }
    let (mut cluster, script) = started().await;
    let state = tempfile::tempdir().unwrap();
    let history = state.path().join("isotherm/sql_history");
    let open = || {
        let mut command = around(&script, "script");
        command.args(["-qec", "exec \"$BINARY\" sql --timeout 60s", "/dev/null"]);
        command.env("SHELL", "/bin/sh").env("TERM", "xterm").env("XDG_STATE_HOME", state.path());
        Dialogue::start(command)
    };
    let mut sql = open();
    sql.say("", &["sql> "]).await;
    sql.say("CHOOSE;\r", &["syntax error", "sql> "]).await;
    sql.say("SELECT 'open\r", &["...> "]).await;
    sql.say("\x03", &["sql> "]).await;

    cluster.process_mut(Member::Node(0)).pause().unwrap();
    sql.say("DESCRIBE waiting;\r", &[]).await;
    // A statement is saved when it starts.
    let saved = async {
        while !std::fs::read_to_string(&history).unwrap().contains("waiting") {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, saved).await.unwrap();
    sql.say("\x03", &["cancelled", "sql> "]).await;
    cluster.process_mut(Member::Node(0)).resume().unwrap();

    sql.say("SELECT 111\r", &["...> "]).await;
    sql.say("* 111;\r", &["12321", "sql> "]).await;
    sql.say("\x04", &[]).await;
    assert_eq!(sql.code().await, Some(0));
    assert_eq!(history.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    let mut sql = open();
    sql.say("", &["sql> "]).await;
    sql.say("\x1b[A\r", &["12321", "sql> "]).await;
    sql.say("quit\r", &[]).await;
    assert_eq!(sql.code().await, Some(0));
}
