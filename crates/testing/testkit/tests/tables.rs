//! From a table to a grouped total, and back to a spreadsheet. `crates/operate/formats` tests the forms of files.

use crate::common::script::{CommandOutput, Script};
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::time::Duration;

const ORDERS: &[u8] = b"order_id,region,item,amount\n007,eu,tea,30.25\n8,us,jam,3\n9,eu,oil,8.75\n";
/// The rows `a` to `d` with the values 1 to 4, as TSV in gzip.
const GZIP: &[u8] = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\x4b\xe4\x34\xe4\x4a\xe2\x34\xe2\
    \x4a\xe6\x34\xe6\x4a\xe1\x34\xe1\x02\x00\x5a\x59\xa2\xa4\x10\x00\x00\x00";

async fn started() -> (ProcessCluster, Script) {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    (cluster, script)
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Runs `import` with `line`, whose first word is the name of a file with this content.
fn import(script: &Script, line: &str, content: &[u8]) -> CommandOutput {
    let (dir, args) = (tempfile::tempdir().unwrap(), words(line));
    let file = dir.path().join(args[0]);
    std::fs::write(&file, content).unwrap();
    script.command(&["import"]).arg(file).args(&args[1..]).output().unwrap().into()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_commands_give_the_sums_of_a_table_by_group() {
    let (_cluster, script) = started().await;
    let done = import(&script, "orders.csv --key order_id --record --prefix orders/", ORDERS);
    assert!(done.code == 0 && done.err.is_empty(), "{done:?}");
    let columns = &done.json()["columns"];
    assert!(columns[0]["type"] == "text" && columns[3]["type"] == "number", "{columns}");
    let line = "t.csv --record --type a=text --date-format %d/%m/%Y --fill-rows --dry-run";
    let dry = import(&script, line, b"a,b,c\n1,2/3/2024,4\n5,6/7/2024\n");
    assert!(dry.code == 0 && dry.err.contains("types: a text, b date, c number"), "{dry:?}");
    let line = "aggregate --prefix orders/ --fn sum --value json:amount --group-by json:region";
    let sums = script.run(&words(line)).json();
    let groups = sums["groups"].as_array().unwrap().iter();
    let found: Vec<_> =
        groups.map(|group| (group["key"].as_str(), group["sum"].as_f64())).collect();
    assert_eq!(found, [(Some("eu"), Some(39.0)), (Some("us"), Some(3.0))]);
}

#[tokio::test(flavor = "multi_thread")]
async fn problem_of_the_whole_file_writes_nothing_and_is_the_last_line() {
    let (_cluster, script) = started().await;
    for (line, content, cause) in [
        ("orders.csv --key id --record", ORDERS, "no column \"id\""),
        ("rows.tsv.gz --presplit 2", &GZIP[..GZIP.len() - 4], "truncated"),
        ("rows.tsv", b"a\t1\n\xe9\t2\n".as_slice(), "--encoding"),
    ] {
        let done = import(&script, line, content);
        assert!(done.code == 1 && done.err.lines().last().unwrap().contains(cause), "{done:?}");
    }
    assert_eq!(script.run(&["aggregate"]).json()["rows"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn presplit_samples_a_compressed_file() {
    let (_cluster, script) = started().await;
    let done = import(&script, "rows.tsv.gz --presplit 2", GZIP);
    assert!(done.code == 0 && done.err.matches("gzip").count() == 1, "{done:?}");
    let is_split = |sum: &CommandOutput| sum.code == 0 && sum.json()["ranges"] == 2;
    let sum = script.until(&words("aggregate --fn sum"), is_split).json();
    assert!(sum["ranges"] == 2 && sum["sum"] == 10, "{sum}");
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_shows_rows_and_writes_nothing() {
    let (_cluster, script) = started().await;
    let line =
        "t.csv --key-template {a}/{b} --record --decimal , --total-row skip --dry-run -o table";
    let done = import(&script, line, b"a;b;c\neu;007;1,50\nTotal;;1,50\n");
    assert_eq!(done.out, "eu/007\t{\"a\":\"eu\",\"b\":\"007\",\"c\":1.50}\n", "{done:?}");
    assert!(done.code == 0 && done.err.contains("separator \";\""), "{done:?}");
    assert_eq!(script.run(&["aggregate"]).json()["rows"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn imports_of_numbered_rows_add_up_unless_one_is_resumed() {
    let (_cluster, script) = started().await;
    let (line, file) = ("t.csv --record --prefix n/", b"region,amount\neu,5\neu,5\nus,3\n");
    let sum = || script.run(&words("aggregate --prefix n/ --fn sum --value json:amount")).json();
    let first = import(&script, line, file);
    assert_eq!(sum()["sum"], 13, "{first:?}");
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| assert_eq!(import(&script, line, file).code, 0));
        }
    });
    let resume = format!("--resume {}", first.json()["import_id"].as_str().unwrap());
    assert!(first.err.contains(&resume), "{first:?}");
    assert_eq!(import(&script, &format!("{line} {resume}"), file).json()["rows"], 3);
    let other = import(&script, &format!("{line} {resume}"), b"region,amount\neu,5\neu,9\n");
    assert!(other.code == 5 && other.err.contains("line 3 differs"), "{other:?}");
    assert_eq!(sum()["sum"], 5 * 13);
    let unknown = import(&script, &format!("{line} --resume 7"), file);
    assert!(unknown.code == 5 && unknown.err.contains("no row of the import 7"), "{unknown:?}");

    let keyed = import(&script, "t.csv --record --key region", file).json();
    assert!(keyed["rows_repeated"] == 1 && keyed["rows_repeated_exact"] == true, "{keyed}");
    let listed = import(&script, "t.tsv -o table", b"a\t1\nb\t2\na\t3\na\t4\n");
    assert!(listed.out.contains("2 of them repeated a key"), "{listed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn selecting_flag_with_two_values_is_refused() {
    let (cluster, script) = started().await;
    assert_eq!(import(&script, "rows.tsv", b"a\t1\nb\t2\n").code, 0);
    let run = |line: &str| -> CommandOutput {
        let mut command = script.command(&words(line));
        command.current_dir(cluster.dir()).env("ISOTHERM_PREFIX", "z").output().unwrap().into()
    };
    for line in [
        "backup create copy --prefix a --prefix b",
        "restore copy --into a --into=b",
        "delete --prefix=a --yes --prefix b",
        "index create sums --fn sum --fn max",
        "scan --prefix a --prefix b",
        "aggregate --where value>0 --where value<2",
        "export --prefix a --prefix b",
        "import rows.tsv --table a --table b",
    ] {
        let refused = run(line);
        assert!(refused.code == 2 && refused.err.contains("takes one --"), "{line}: {refused:?}");
    }
    let same = run("backup create copy --prefix a --prefix=a -o json -o table");
    assert!(same.out.contains("with the prefix a"), "{same:?}");
}

fn rows(script: &Script, sql: &str) -> String {
    let done = script.run(&["sql", sql, "-o", "json"]);
    assert!(done.code == 0 && done.err.is_empty(), "{sql}: {done:?}");
    done.json()["rows"].to_string().replace('"', "")
}

#[tokio::test(flavor = "multi_thread")]
async fn several_files_become_one_declared_table() {
    let (_cluster, script) = started().await;
    script.until(&["upgrade", "finalize"], |done| done.code == 0);
    let dir = tempfile::tempdir().unwrap();
    let run = |line: &str| -> CommandOutput {
        script.command(&words(line)).current_dir(&dir).output().unwrap().into()
    };
    let write = |name: &str, content: &[u8]| {
        let path = dir.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    };
    write("a.csv", b"id,region,amount,note\n1,eu,2,\n2,NA,N/A,NULL\n3,eu,4,late\n4,eu,1,x\n");
    write("b.csv", b"id,region,amount,note\n4,us,0.5,\nx/y,us,7,\n");
    write("c.csv", b"other,amount\n1,2\n");
    let refused = run("import a.csv c.csv --table orders --key id");
    assert!(refused.code == 1 && refused.err.contains("(in c.csv)"), "{refused:?}");
    assert_eq!(run("get orders/1").code, 4);
    assert_eq!(run("import a.csv ./a.csv --record").code, 2);

    let word = run("import a.csv b.csv --table orders --key id --overwrite");
    assert!(word.code == 1 && word.err.contains("--type 'id=text' (in b.csv)"), "{word:?}");
    let done = run("import a.csv b.csv --table orders --key id --overwrite --type id=text");
    assert_eq!((done.code, &done.json()["rows_repeated"]), (0, &1.into()), "{done:?}");
    let totals = "SELECT count(*), sum(amount), count(note), count(region) FROM orders";
    assert_eq!(rows(&script, totals), "[[5,13.5,1,5]]");
    let other = run("import b.csv --table orders --key-template {region}/{id}");
    assert!(other.code == 1 && other.err.contains("has another shape"), "{other:?}");
    write("pages.csv", b"twin,page,n\na%2Fb,a%2Fb,1\na/b,a/b,2\n");
    assert_eq!(run("import pages.csv --table pages --key-template {page}/{}").code, 0);
    assert_eq!(run("table show pages -o json").json()["key"], "pages/{page}/{key2}");
    assert_eq!(rows(&script, "SELECT page, n FROM pages WHERE page = 'a%2Fb'"), "[[a%2Fb,1]]");
    assert_eq!(run("import a.csv --table orders --prefix other/").code, 2);

    for (folder, cost) in [("2026-02", 2), ("a%2Fb", 3), ("__HIVE_DEFAULT_PARTITION__", 4)] {
        let sql = format!("SELECT {cost} AS cost");
        let file = script.command(&["sql", &sql, "-o", "parquet"]).output().unwrap().stdout;
        write(&format!("costs/month={folder}/0.parquet"), &file);
    }
    write("costs/_SUCCESS", b"");
    assert_eq!(run("import costs --table costs").code, 0);
    assert_eq!(
        rows(&script, "SELECT month, cost FROM costs ORDER BY 2"),
        "[[2026-02,2],[a/b,3],[null,4]]"
    );
    let single = run("import costs/month=2026-02/0.parquet --record --dry-run");
    assert!(single.out.contains("2026-02"), "{single:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_follow_a_table_of_sql_through_a_rename() {
    let (_cluster, script) = started().await;
    for sql in [
        "CREATE TABLE t (qty smallint CHECK (qty > 0), id integer PRIMARY KEY, price numeric(6,2), plan varchar(5) DEFAULT 'free')",
        "ALTER TABLE t RENAME qty TO units",
    ] {
        assert_eq!(script.run(&["sql", sql]).code, 0, "{sql}");
    }
    let refused = import(&script, "t.csv --table t", b"id,units,price\n1,1,1\n2,0,1\n");
    assert!(refused.code == 1 && refused.err.contains("t_qty_check"), "{refused:?}");
    let done = import(&script, "t.csv --table t", b"id,units,price\n7,2,1.5\n");
    assert_eq!(done.code, 0, "{done:?}");
    assert_eq!(rows(&script, "SELECT * FROM t"), "[[2,7,1.5,free]]");
    assert_eq!(rows(&script, "SELECT _key, _value.qty FROM t"), "[[t/7,2]]");

    let file =
        script.command(&["sql", "SELECT * FROM t", "-o", "parquet"]).output().unwrap().stdout;
    assert_eq!(script.run(&["sql", "TRUNCATE t"]).code, 0);
    assert_eq!(import(&script, "t.parquet --table t", &file).code, 0);
    assert_eq!(rows(&script, "SELECT * FROM t"), "[[2,7,1.5,free]]");

    let shown = script.run(&words("table show t -o json")).json();
    assert_eq!(shown["columns"][0]["field"], "qty");
    assert_eq!(shown["columns"][2]["type"], "numeric(6,2)");
    assert_eq!(shown["checks"][0]["condition"], "units > 0");
    let altered = script.run(&words("table alter t --column note:text"));
    assert!(altered.code == 2 && altered.err.contains("ALTER TABLE"), "{altered:?}");
}
