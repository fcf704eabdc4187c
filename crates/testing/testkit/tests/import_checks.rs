//! An import stores what its files mean, or stops before its first write. `crates/operate/formats` tests the forms of single files.

use crate::common::operated::Operated;
use crate::common::script::CommandOutput;
use fastrand::Rng;
use isotherm_testkit::ClusterOptions;
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::process::Stdio;

/// A node, and a folder in which commands run.
struct Importer {
    operator: Operated,
    dir: tempfile::TempDir,
}

impl Importer {
    async fn start() -> Self {
        let options =
            ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
        let operator = Operated::start_empty(options).await;
        operator.eventually_ok("upgrade finalize");
        Self { operator, dir: tempfile::tempdir().unwrap() }
    }

    fn write(&self, name: &str, content: &str) {
        let path = self.dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    fn run(&self, line: &str, input: &str) -> CommandOutput {
        let mut command = self.operator.script.command(&Vec::from_iter(line.split_whitespace()));
        command
            .current_dir(&self.dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // The write fails if the command ends without reading.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        child.wait_with_output().unwrap().into()
    }

    #[track_caller]
    fn import(&self, flags: &str, input: &str) {
        let done = self.run(&format!("import {flags}"), input);
        assert_eq!(done.code, 0, "{flags}: {done:?}");
    }

    /// Asserts that the import and its dry run fail alike, and change no row.
    #[track_caller]
    fn refuses(&self, flags: &str, input: &str, code: i32, cause: &str) {
        let before = self.operator.ok("export").out;
        for dry_run in ["", "--dry-run"] {
            let done = self.run(&format!("import {flags} {dry_run}"), input);
            let message = done.err.split_once("isotherm: ").unwrap_or_default().1;
            assert!(done.code == code && message.contains(cause), "{flags} {dry_run}: {done:?}");
        }
        assert_eq!(self.operator.ok("export").out, before, "{flags}");
    }

    #[track_caller]
    fn rows(&self, sql: &str) -> String {
        let done = self.operator.script.run(&["sql", sql, "-o", "json"]);
        assert_eq!(done.code, 0, "{sql}: {done:?}");
        done.json()["rows"].to_string().replace('"', "")
    }
}

fn records_replace_no_different_row(it: &Importer) {
    let (flags, january) = ("- --record --key id --prefix months/", "id,amount\n1,10\n2,20\n");
    it.refuses(
        flags,
        "id,amount\n1,10\n2,5\n1,20\n",
        5,
        "line 4 has the key months/1, which line 2 has",
    );
    it.import(flags, "id,amount\n1,10\n1,10\n");
    it.import(flags, january);
    it.import(flags, january);
    let february = "id,amount\n0,7\n2,2\n";
    it.refuses(
        flags,
        february,
        5,
        "line 3 differs from the row that the cluster has at the key months/2: --overwrite",
    );
    it.import(&format!("{flags} --overwrite"), february);
    assert_eq!(it.rows("SELECT sum(amount) FROM months"), "[[19]]");
    it.refuses(flags, "id,amount\n8,1\n9\n", 1, "--skip-bad-lines");
    assert_eq!(
        it.run(&format!("import {flags} --skip-bad-lines"), "id,amount\n8,1\n9\n").json()["rows"],
        1
    );
    // The differing row is in the first of several batches, whose comparison ends after the next ones have begun.
    let many = String::from_iter((10..50_000).map(|id| format!("{id},1\n")));
    it.refuses(flags, &format!("id,amount\n1,11\n{many}"), 5, "line 2 differs from the row");
    let selected = "- --key id --value amount --prefix sums/";
    it.import(selected, january);
    it.refuses(selected, february, 5, "at the key sums/2");
    it.refuses("- --record --resume 7 --overwrite", january, 5, "no row of the import 7");
    it.refuses("-", "a\t1\nTotal\t1\n", 1, "--total-row");
}

fn table_is_declared_as_its_rows_prove(it: &Importer) {
    let (flags, empty) = ("- --table sales --key id", "id,discount\na,\n");
    it.refuses(
        flags,
        empty,
        1,
        "\"discount\" has no value in any row: choose its type with --type",
    );
    it.import(&format!("{flags} --type discount=number"), empty);
    it.import(flags, "id,Discount\nb,9\nc,10\n");
    assert_eq!(it.rows("SELECT max(discount) FROM sales"), "[[10]]");

    let (flags, quoted) =
        ("- --table calls --key id", "{\"id\":\"1\",\"n\":\"9\"}\n{\"id\":\"2\",\"n\":\"120\"}\n");
    it.refuses(flags, quoted, 1, "\"9\" in line 1: choose its type with --type");
    it.import(&format!("{flags} --type n=number"), quoted);
    assert_eq!(it.rows("SELECT max(n) FROM calls"), "[[120]]");
    let open = it.run("table suggest calls", "");
    assert!(open.code == 1 && open.err.contains("n:numeric"), "{open:?}");
    assert!(
        it.operator.ok("table suggest calls --column n:bigint").out.contains("--column n:bigint")
    );

    let row = |n: u32| format!("long/{n:05}\t{{\"n\":{}}}\n", if n == 6000 { "0.5" } else { "1" });
    it.import("-", &String::from_iter((0..12_000).map(row)));
    assert!(
        it.operator.ok("table suggest long").out.contains("n:numeric"),
        "the middle row counts"
    );
}

fn known_table_gives_its_types_and_its_pattern(it: &Importer) {
    it.operator.ok("table create events --key e/{org}/{id} --column label:text --column units:bigint --column tags:json");
    let file = |row: &str| format!("id,org,label,units,tags\n{row}\n");
    let good = file(r#"1,acme,11/20/2024,2,"{""region"": ""eu""}""#);
    it.refuses("- --table events --key-template {id}/{org}", &good, 1, "differs in its part");
    it.refuses("- --table events --key id", &good, 1, "another shape");
    it.refuses("- --table events --prefix other/", &good, 2, "has the keys");
    it.refuses(
        "- --table events",
        &file("2,acme,x,1.5,"),
        1,
        "1.5 in line 2 does not fit the bigint column",
    );
    it.refuses("- --table events", &good.replace("units", "unit"), 1, "lack the column \"units\"");
    it.import("- --table events", &good);
    assert_eq!(
        it.rows("SELECT _key, label FROM events WHERE tags->>'region' = 'eu'"),
        "[[e/acme/1,11/20/2024]]"
    );
}

fn later_files_of_postgresql_go_into_the_table_of_the_first(it: &Importer) {
    let file = |row: &str| format!("id,billable,refunded\n{row}\n");
    let (january, february) = (file("1,t,"), file("2,f,2026-02-05 10:00:00+00"));
    let first = it.run("import - --table local --key id --type refunded=timestamp", &january);
    assert_eq!(first.json()["columns"][2]["type"], "timestamp", "{first:?}");
    it.refuses("- --table local --key id", &february, 1, "does not fit the timestamp column");
    it.import("- --table refunds --key id --type refunded=timestamptz", &january);
    it.refuses("- --table refunds", &january, 2, "give the --key or --key-template");
    it.import("- --table refunds --key id", &february);
    assert_eq!(it.rows("SELECT id FROM refunds WHERE billable = 'true'"), "[[1]]");

    // These keys resemble numbered ones.
    let calls = "account,second,units\n471716649119252480,1767225600,5\n";
    it.import("- --table seconds --key-template {account}-{second}", calls);
    it.refuses("- --table seconds", calls, 2, "give the --key or --key-template");

    it.import("- --table numbered", &february);
    it.import("- --table numbered", &february);
    assert_eq!(it.rows("SELECT count(*) FROM numbered"), "[[2]]");
}

fn folder_is_one_table(it: &Importer) {
    it.write("parts/month=9/a.csv", "id,units\na,1\n");
    it.write("parts/month=9/a.csv~", "id,units\nx,1\n");
    it.write("parts/month=12/b.csv", "ID,Units\nb,2\n");
    it.write("parts/README.txt", "Usage\nby month\n");
    it.import("parts --table parts --key id", "");
    assert_eq!(it.rows("SELECT max(month), sum(units) FROM parts"), "[[12,3]]");
    it.write("parts/notes.txt", "id,units\nc,4\n");
    it.refuses("parts --table parts --key id", "", 2, "notes.txt may be no part");
    it.write("parts/_delta_log/0.json", "{}");
    it.refuses("parts/month=9 --table parts --key id", "", 2, "Delta");
}

#[tokio::test(flavor = "multi_thread")]
async fn import_checks_its_rows_against_each_other_the_cluster_and_their_table() {
    let importer = Importer::start().await;
    records_replace_no_different_row(&importer);
    known_table_gives_its_types_and_its_pattern(&importer);
    later_files_of_postgresql_go_into_the_table_of_the_first(&importer);
    folder_is_one_table(&importer);
    table_is_declared_as_its_rows_prove(&importer);
}

/// The one thing in which a generated file differs from a clean one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Oddity {
    None,
    DecimalCommas,
    GroupedAmount,
    RepeatedHeader,
    OtherLetterCase,
    Missing,
    IdenticalRow,
    Version,
    Title,
    // The file need not decide the meaning of the others.
    PointsBetweenThousands,
    CommasBetweenThousands,
    DayFirst,
    MonthFirst,
    Total,
    Word,
    ShortRow,
    RepeatedKey,
}

const ODDITIES: [Oddity; 17] = {
    use Oddity::*;
    [
        None,
        DecimalCommas,
        GroupedAmount,
        RepeatedHeader,
        OtherLetterCase,
        Missing,
        IdenticalRow,
        Version,
        Title,
        PointsBetweenThousands,
        CommasBetweenThousands,
        DayFirst,
        MonthFirst,
        Total,
        Word,
        ShortRow,
        RepeatedKey,
    ]
};

/// The text of one or two files, and the records that they stand for.
fn generate(oddity: Oddity, rng: &mut Rng) -> (Vec<String>, Vec<Value>) {
    let count = rng.usize(3..9);
    let (odd, mut lines, mut records) = (rng.usize(1..count), Vec::new(), Vec::new());
    for n in 0..count {
        let (thousands, units, cents) = (rng.u32(1..99), rng.u32(..1000), rng.u32(..100));
        let (month, day, whole) = (rng.u8(1..=12), rng.u8(1..=14), 1000 * thousands + units);
        let plain = format!("{whole}.{cents:02}");
        let (amount, meant) = match (oddity, n == odd) {
            (Oddity::DecimalCommas, _) => (plain.replace('.', ","), plain),
            (Oddity::PointsBetweenThousands, _) => {
                (format!("{thousands}.{units:03}"), whole.to_string())
            }
            (Oddity::CommasBetweenThousands, _) => {
                (format!("\"{thousands},{units:03}\""), whole.to_string())
            }
            (Oddity::GroupedAmount, true) => {
                (format!("\"{thousands},{units:03}.{cents:02}\""), plain)
            }
            (Oddity::Missing, true) => {
                (["", "N/A", "NULL", "-"][rng.usize(..4)].to_owned(), "null".to_owned())
            }
            (Oddity::Word, true) => ("pending".to_owned(), "null".to_owned()),
            _ => (plain.clone(), plain),
        };
        let iso = format!("2026-{month:02}-{day:02}");
        let date = match oddity {
            Oddity::DayFirst => format!("{day}/{month}/2026"),
            Oddity::MonthFirst => format!("{month}/{day}/2026"),
            _ => iso.clone(),
        };
        let version = match (oddity, n == odd) {
            (Oddity::Version, true) => "2.1.4",
            (Oddity::Version, false) => ["2.20", "2.2"][n % 2],
            _ => ["alpha", "beta"][n % 2],
        };
        let id = format!("r{}", if (oddity, n) == (Oddity::RepeatedKey, odd) { 0 } else { n });
        let is_german = matches!(oddity, Oddity::DecimalCommas | Oddity::PointsBetweenThousands);
        let cells = [&id[..], version, &date, &amount];
        let kept = if (oddity, n) == (Oddity::ShortRow, odd) { 3 } else { 4 };
        lines.push(cells[..kept].join(if is_german { ";" } else { "," }));
        let amount: Value = meant.parse().unwrap();
        records.push(json!({"id": id, "version": version, "day": iso, "amount": amount}));
    }
    let header =
        "id,version,day,amount".replace(',', if lines[0].contains(';') { ";" } else { "," });
    match oddity {
        Oddity::RepeatedHeader => lines.insert(odd, header.clone()),
        Oddity::IdenticalRow => lines.push(lines[odd].clone()),
        Oddity::Total => lines.push("Total,,,1234.50".to_owned()),
        _ => {}
    }
    let file = |header: &str, lines: &[String]| format!("{header}\n{}\n", lines.join("\n"));
    let files = match oddity {
        Oddity::OtherLetterCase => {
            vec![file(&header, &lines[..odd]), file(&header.to_uppercase(), &lines[odd..])]
        }
        Oddity::Title => {
            vec![file(&format!("\u{feff}Usage\n\n{header}"), &lines).replace('\n', "\r\n")]
        }
        _ => vec![file(&header, &lines)],
    };
    (files, records)
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_file_with_one_oddity_is_stored_as_it_is_meant_or_not_at_all() {
    let importer = Importer::start().await;
    for (seed, (at, oddity)) in
        (0..4 * ODDITIES.len() as u64).zip(ODDITIES.into_iter().enumerate().cycle())
    {
        let mut rng = Rng::with_seed(seed);
        let (files, expected) = generate(oddity, &mut rng);
        let names = Vec::from_iter((0..files.len()).map(|n| format!("{n}.csv")));
        names.iter().zip(&files).for_each(|(name, text)| importer.write(name, text));
        let source = if files.len() == 1 && rng.bool() { "-".to_owned() } else { names.join(" ") };
        let target = if rng.bool() {
            format!("--table t{seed}")
        } else {
            format!("--record --prefix t{seed}/")
        };
        let done = importer.run(&format!("import {source} {target} --key id"), &files[0]);
        let scanned = importer.operator.ok(&format!("export --format tsv --prefix t{seed}/")).out;
        let record = |line: &str| line.split_once('\t').unwrap().1.parse::<Value>().unwrap();
        let stored = Vec::from_iter(scanned.lines().map(record));
        let case = format!("seed {seed}, {oddity:?}: {files:?} {done:?}");
        if done.code == 0 {
            assert_eq!(stored, expected, "{case}");
        } else {
            let is_decided = ODDITIES[at..].contains(&Oddity::Title);
            let last = done.err.lines().last().unwrap();
            assert!(
                !is_decided && stored.is_empty() && last.contains("line ") && last.contains("--"),
                "{case}"
            );
        }
    }
}
