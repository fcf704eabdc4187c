//! `isotherm undo` returns keys to a past time, and keeps what was written after its end.

use crate::common::eventually;
use crate::common::operated::{PATIENCE, with_redis};
use crate::common::operator::Operator;
use crate::common::script::{CommandOutput, Script};
use bytes::Bytes;
use isotherm_client::values::ValueOp;
use isotherm_client::{
    Action, Client, KeyRange, ScanOptions, Timestamp, TransactOutcome, ValueKind,
};
use isotherm_copier::undo::{Undo, UndoError};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, isotherm_binary};
use isotherm_types::HistoryProtection;
use serde_json::{Value, json};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const HOUR: Duration = Duration::from_secs(3600);

/// Key, value, type and deadline.
type Row = (Bytes, Bytes, ValueKind, Option<Timestamp>);

struct Fixture {
    _cluster: ProcessCluster,
    client: Client,
    script: Script,
}

impl Fixture {
    async fn start() -> Self {
        Self::start_with(&[]).await
    }

    async fn start_with(node_flags: &[&str]) -> Self {
        let member_args = [(Member::Node(0), node_flags.iter().map(Into::into).collect())].into();
        let options = ClusterOptions {
            nodes: 1,
            replicas: 1,
            ranges: 1,
            member_args,
            ..ClusterOptions::default()
        };
        let mut cluster = ProcessCluster::start(&options).unwrap();
        cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
        let script = Script { meta: cluster.meta_addresses().join(",") };
        Self { client: crate::common::client(&cluster), script, _cluster: cluster }
    }

    /// Returns a timestamp after the writes.
    async fn write(&self, actions: Vec<Action>) -> Timestamp {
        self.client.transact(actions).await.unwrap();
        self.client.timestamp().await.unwrap()
    }

    fn run(&self, line: &str) -> CommandOutput {
        let args: Vec<&str> = line.split(' ').collect();
        tokio::task::block_in_place(|| self.script.run(&args))
    }

    #[track_caller]
    fn undo(&self, flags: &str, code: i32) -> Value {
        let output = self.run(&format!("undo --prefix u/ -o json {flags}"));
        assert_eq!(output.code, code, "{output:?}");
        output.json()
    }

    /// The timestamps that settings protect, each with the minutes that it has left.
    async fn protected(&self) -> Vec<(Timestamp, u64)> {
        let settings = self.client.admin().settings().await.unwrap();
        let now_ms = self.client.timestamp().await.unwrap().physical_ms();
        let all = settings.iter().filter_map(|s| HistoryProtection::of_setting(&s.name, &s.value));
        all.map(|kept| (kept.at, (kept.until.physical_ms() - now_ms) / 60_000)).collect()
    }

    async fn rows(&self) -> Vec<Row> {
        let options = ScanOptions { span: KeyRange::prefix(b"u/"), ..ScanOptions::default() };
        let (mut scan, mut rows) = (self.client.scan(options), Vec::new());
        while let Some(page) = scan.next_entries().await.unwrap() {
            let entries = page.entries.into_iter();
            rows.extend(entries.map(|(key, row)| (key, row.value, row.kind, row.expires_at)));
        }
        rows
    }
}

fn counts(report: &Value) -> [u64; 5] {
    ["restored", "deleted", "equal", "expired", "changed"]
        .map(|name| report[name].as_u64().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn values_types_and_deadlines_come_back_and_the_undo_can_be_undone() {
    let test = Fixture::start().await;
    assert_eq!(test.run("range split u/m").code, 0);
    let fields = vec![(Bytes::from("name"), Bytes::from("ada"))];
    let old = vec![
        Action::put("u/deleted", "old"),
        Action::value_op("u/hash", ValueOp::HashSet { fields, only_new: false }),
        Action::put("u/put", "old"),
        Action::put("u/same", "old"),
        Action::put("u/ttl", "old").ttl(HOUR),
    ];
    let to = test.write(old).await;
    let before = test.rows().await;
    let mistake = vec![
        Action::delete("u/deleted"),
        Action::put("u/hash", "text"),
        Action::put("u/new", "two\nlines"),
        Action::put("u/put", "new").ttl(HOUR),
        Action::put("u/same", "old"),
        Action::persist("u/ttl"),
        Action::put("v/outside", "new"),
    ];
    let until = test.write(mistake).await;
    let after = test.rows().await;

    let seen = test.run(&format!("watch --prefix u/ --after {to} --until {until} --previous"));
    let lines: Vec<_> = seen.out.lines().map(|line| line.split_once('\t').unwrap().1).collect();
    assert_eq!((seen.code, lines.len()), (0, 6), "{seen:?}");
    assert_eq!(lines[0], "delete\tu/deleted\t\told");
    assert_eq!(lines[2..4], ["put\tu/new\tb\"two\\nlines\"", "put\tu/put\tnew\told"]);

    let dry = test.undo(&format!("--to {to} --dry-run"), 0);
    assert_eq!(counts(&dry), [4, 1, 1, 0, 0]);
    assert_eq!(dry["deleted_keys"], json!([{"key": "u/new"}]));
    let unconfirmed = test.run(&format!("undo --prefix u/ --to {to}"));
    assert!(unconfirmed.code == 2 && unconfirmed.err.contains("--yes"), "{unconfirmed:?}");
    assert_eq!(test.rows().await, after);

    let done = test.undo(&format!("--to {to} --yes"), 0);
    assert_eq!(counts(&done), counts(&dry));
    assert_eq!(test.rows().await, before);
    assert!(test.client.get("v/outside").await.unwrap().is_some());
    assert_eq!(counts(&test.undo(&format!("--to {to} --yes"), 0)), [0, 0, 6, 0, 0]);

    let [began, ended] = ["undo_to", "undo_until"].map(|name| done[name].as_str().unwrap());
    test.undo(&format!("--to {began} --until {ended} --yes"), 0);
    assert_eq!(test.rows().await, after);
}

#[tokio::test(flavor = "multi_thread")]
async fn later_writes_stay_and_expired_rows_do_not_come_back() {
    // More than one batch.
    const KEYS: u64 = 700;
    const TTL: Duration = Duration::from_secs(2);
    let test = Fixture::start().await;
    let puts =
        |value: &'static str| (0..KEYS).map(move |n| Action::put(format!("u/{n:03}"), value));
    test.write(puts("old").collect()).await;
    let short = ["u/expired", "u/renewed"].map(|key| Action::put(key, "old").ttl(TTL));
    let outcome = test.client.transact(short.into()).await.unwrap();
    let TransactOutcome::Committed { ts: to, .. } = outcome else { panic!("{outcome:?}") };
    tokio::time::sleep(TTL + Duration::from_millis(200)).await;
    let others = [Action::put("u/renewed", "new"), Action::delete("u/300")];
    let until = test.write(puts("new").chain(others).collect()).await;
    // Absent at the end of the undo and now, but written in between.
    test.write(vec![Action::put("u/300", "later")]).await;
    test.write(vec![
        Action::put("u/007", "later"),
        Action::delete("u/300"),
        Action::delete("u/600"),
    ])
    .await;

    let flags = format!("--to {to} --until {until} --partial --delete-renewed");
    let dry = test.undo(&format!("{flags} --dry-run"), 0);
    assert_eq!(counts(&dry), [KEYS - 3, 1, 0, 2, 3]);
    let done = test.undo(&format!("{flags} --yes"), 5);
    assert_eq!(counts(&done), counts(&dry));
    assert_eq!(done["changed_keys"], json!([{"key": "u/007"}, {"key": "u/300"}, {"key": "u/600"}]));
    let rows = test.rows().await;
    let others: Vec<_> = rows.iter().filter(|row| row.1 != "old").map(|row| &row.0).collect();
    assert_eq!(others, [&Bytes::from("u/007")]);
    assert_eq!(rows.len() as u64, KEYS - 2);

    assert_eq!(counts(&test.undo(&format!("{flags} --yes"), 5)), [0, 0, KEYS - 3, 2, 3]);
    assert_eq!(test.rows().await, rows);

    let old = test.run("undo --prefix u/ --to -30d --yes");
    let names_remedies = old.err.contains("history.retention") && old.err.contains("--into");
    assert!(old.code == 8 && names_remedies, "{old:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_is_whole_unless_it_may_be_partial() {
    let test = Fixture::start().await;
    let to = test.write(vec![Action::put("u/a", "100"), Action::put("u/b", "0")]).await;
    let before = test.rows().await;
    let until = test.write(vec![Action::put("u/a", "40"), Action::put("u/b", "60")]).await;
    test.write(vec![Action::put("u/b", "50"), Action::put("u/c", "10")]).await;
    let after = test.rows().await;

    let flags = format!("--to {to} --until {until}");
    let dry = test.run(&format!("undo --prefix u/ {flags} --dry-run"));
    assert!(dry.code == 5 && dry.err.contains("add --partial"), "{dry:?}");
    let asked = test.run(&format!("undo --prefix u/ {flags} --partial"));
    assert!(asked.code == 2 && asked.err.contains("but leave 1 key"), "{asked:?}");
    for mode in ["--dry-run", "--yes"] {
        let refused = test.undo(&format!("{flags} {mode}"), 5);
        assert_eq!(refused["changed_keys"], json!([{"key": "u/b"}]));
        assert_eq!(refused["dry_run"], true);
    }
    // Without a preview, this stands for a write between the preview and the run.
    let undo = Undo::prepare(&test.client, KeyRange::prefix(b"u/"), to, Some(until)).await.unwrap();
    let undone = undo.run(&CancellationToken::new(), |_| {}).await;
    assert!(matches!(undone.failure, Some(UndoError::Conflict)), "{undone:?}");
    assert_eq!(test.rows().await, after);
    test.undo(&format!("--to {to} --yes"), 0);
    assert_eq!(test.rows().await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn renewed_keys_need_a_decision() {
    let test = Fixture::start().await;
    let session = |ttl| Action::put("u/session", "ada").ttl(ttl);
    let outcome = test.client.transact(vec![session(Duration::from_secs(1))]).await.unwrap();
    let TransactOutcome::Committed { ts: to, .. } = outcome else { panic!("{outcome:?}") };
    test.write(vec![session(HOUR)]).await;
    let renewed = test.rows().await;
    test.write(vec![Action::put("u/mistake", "1")]).await;
    eventually(PATIENCE, async || {
        let now = test.client.timestamp().await.unwrap();
        if now.minus_ms(1001) > to { Ok(()) } else { Err("not expired".to_owned()) }
    })
    .await;

    let refused = test.run(&format!("undo --prefix u/ --to {to} --yes -o json"));
    assert!(refused.code == 5 && refused.err.contains("--keep-renewed"), "{refused:?}");
    assert_eq!(refused.json()["renewed_keys"], json!([{"key": "u/session"}]));
    assert_eq!(test.rows().await.len(), 2);
    let dry = test.undo(&format!("--to {to} --delete-renewed --dry-run"), 0);
    assert_eq!(counts(&dry), [0, 2, 0, 1, 0]);
    assert_eq!(counts(&test.undo(&format!("--to {to} --keep-renewed --yes"), 0)), [0, 1, 0, 1, 0]);
    assert_eq!(test.rows().await, renewed);
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_undo_keeps_its_history_until_it_is_completed() {
    // Slow syncs leave time between the first of twelve batches and the last.
    let test = Fixture::start_with(&["--log-sync-delay", "200ms"]).await;
    let to = test.client.timestamp().await.unwrap();
    let mut until = to;
    for part in 0..6 {
        let puts = (0..1000).map(|n| Action::put(format!("u/{part}/{n}"), "wrong"));
        until = test.write(puts.collect()).await;
    }
    let flags = format!("--to {to} --until {until}");
    let line = format!("undo --prefix u/ {flags} --yes");
    let mut undo = test.script.command(&Vec::from_iter(line.split(' '))).spawn().unwrap();
    eventually(PATIENCE, async || {
        test.client.get("u/0/0").await.unwrap().map_or(Ok(()), |_| Err("no write".to_owned()))
    })
    .await;
    undo.kill().unwrap();
    assert!(!undo.wait().unwrap().success());

    let flags = format!("{flags} --partial");
    // A dry run alone would keep it for ten minutes.
    test.undo(&format!("{flags} --dry-run"), 0);
    let protected = test.protected().await;
    assert!(matches!(protected[..], [(at, 55..=60)] if at == to), "{protected:?}");
    test.undo(&format!("{flags} --yes"), 0);
    assert_eq!(test.rows().await, []);
    assert_eq!(test.protected().await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_runs_keep_their_history_but_leave_room_for_backups() {
    let test = Fixture::start().await;
    let to = test.client.timestamp().await.unwrap();
    let line = format!("undo --prefix u/ --to {to} --dry-run");
    assert_eq!(test.run(&line).code, 0);
    assert_eq!(test.protected().await, [], "there is nothing to undo");
    test.write(vec![Action::put("u/mistake", "1")]).await;
    for run in 0..11 {
        let dry = test.run(&line);
        let note = if run < 10 { "config set protected.undo-" } else { "10 other undos" };
        assert!(dry.code == 0 && dry.err.contains(note), "{dry:?}");
    }
    let protected = test.protected().await;
    assert_eq!(protected.len(), 10);
    assert!(
        protected.iter().all(|kept| matches!(kept, (at, 5..=10) if *at == to)),
        "{protected:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn user_without_the_right_to_protect_history_is_told_so_and_can_undo() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(1));
    root.ok("cert create-client shop --write u/ --ca ca --out shop");
    let (shop, to) = (root.acting_as("shop"), root.client().timestamp().await.unwrap());
    shop.until_ok("put u/mistake 1");
    let dry = shop.ok(&format!("undo --prefix u/ --to {to} --dry-run"));
    assert!(dry.err.contains("for 1 minute,") && dry.err.contains("admin"), "{dry:?}");
    shop.ok(&format!("undo --prefix u/ --to {to} --yes"));
    assert_eq!(shop.run("get u/mistake").code, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn receiver_that_has_spent_the_whole_transfer_makes_an_undo_partial() {
    let test = Fixture::start().await;
    let to = test.write(vec![Action::put("u/a", "100"), Action::put("u/b", "0")]).await;
    let until = test.write(vec![Action::put("u/a", "40"), Action::put("u/b", "60")]).await;
    test.write(vec![Action::put("u/b", "0"), Action::put("u/c", "60")]).await;
    let after = test.rows().await;

    let flags = format!("--to {to} --until {until} --yes");
    let refused = test.undo(&flags, 5);
    assert_eq!(refused["reverted_keys"], json!([{"key": "u/b"}]));
    assert_eq!(test.rows().await, after);
    assert_eq!(counts(&test.undo(&format!("{flags} --partial"), 0)), [1, 0, 1, 0, 0]);
    assert_eq!(counts(&test.undo(&flags, 0)), [0, 0, 2, 0, 0]);
}
