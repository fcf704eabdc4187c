//! Runs the tours of the README and the manual, and compares their output with the output that the pages show.

use isotherm_testkit::{PortBlock, isotherm_binary, skip};
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use tempfile::TempDir;

/// First port of the cluster in the README.
const BASE_PORT: u16 = 7400;
/// How the pages call Redis, up to the port.
const REDIS_CLI: &str = "redis-cli -p ";
/// Working directory in the README.
const HOME: &str = "/home/me";
/// Number of ranges of a new cluster. The ids of later ranges are not compared.
const FIRST_RANGES: u32 = 8;

/// A command of the tour, with the output that the page shows.
struct Step {
    command: String,
    shown: Vec<String>,
}

impl Step {
    /// Whether the page shows an error as a terminal does, without a redirection.
    fn is_refused(&self) -> bool {
        let is_error = self.shown.last().is_some_and(|line| line.starts_with("isotherm: "));
        is_error && !self.command.contains("2>&1")
    }
}

fn in_repository(name: &str) -> PathBuf {
    Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../..").join(name)
}

fn page(name: &str) -> String {
    fs::read_to_string(in_repository(name)).unwrap()
}

fn code_blocks(text: &str) -> impl Iterator<Item = &str> {
    // Every second part is a code block.
    text.split("```").skip(1).step_by(2)
}

fn steps(tour: &str) -> Vec<Step> {
    steps_of(code_blocks(tour).filter(|block| !block.starts_with("rust")))
}

fn steps_of<'a>(blocks: impl Iterator<Item = &'a str>) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in blocks {
        for line in block.lines().skip(1) {
            match line.strip_prefix("$ ") {
                Some(command) => {
                    steps.push(Step { command: command.to_owned(), shown: Vec::new() });
                }
                None => steps.last_mut().unwrap().shown.push(line.to_owned()),
            }
        }
    }
    steps
}

/// Environment of the commands: an empty directory, ports of its own, and a `PATH` with the binary and a
/// `dpkg-query` that always prints the same packages.
struct Sandbox {
    root: TempDir,
    base_port: u16,
    _ports: PortBlock,
}

impl Sandbox {
    fn new() -> Self {
        let mut ports = PortBlock::take().unwrap();
        let base_port = ports.next_address().unwrap().port();
        let root = tempfile::tempdir().unwrap();
        let sandbox = Self { root, base_port, _ports: ports };
        fs::create_dir(sandbox.root.path().join("bin")).unwrap();
        fs::create_dir(sandbox.home()).unwrap();
        symlink(isotherm_binary().unwrap(), sandbox.root.path().join("bin/isotherm")).unwrap();
        let packages = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap())
            .join("tests/readme_tour/packages.tsv");
        let list = sandbox.root.path().join("bin/dpkg-query");
        fs::write(&list, format!("#!/bin/sh\ncat '{}'\n", packages.display())).unwrap();
        fs::set_permissions(&list, fs::Permissions::from_mode(0o755)).unwrap();
        sandbox
    }

    fn home(&self) -> PathBuf {
        self.root.path().canonicalize().unwrap().join("home")
    }

    /// Makes `redis-cli` use the port of this cluster, and print as on a terminal.
    fn with_own_redis_port(&self, command: &str) -> String {
        let Some((before, rest)) = command.split_once(REDIS_CLI) else { return command.to_owned() };
        let (shown, after) = rest.split_once(' ').unwrap_or((rest, ""));
        let port = self.base_port + (shown.parse::<u16>().unwrap() - BASE_PORT);
        format!("{before}{REDIS_CLI}{port} --no-raw {}", self.with_own_redis_port(after))
    }

    fn run(&self, command: &str) -> Output {
        self.shell(command).output().unwrap()
    }

    /// Runs a live command, and interrupts it after the given number of `lines`. The command `beside` runs once it has
    /// printed something.
    fn run_live(&self, command: &str, beside: &str, lines: usize) -> Output {
        // Without `--foreground`, timeout passes a signal on twice, and a second one ends a command at once.
        let mut shell = self.shell(&format!("exec timeout --foreground 60 {command}"));
        let mut live = shell.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (mut printed, mut text) = (BufReader::new(live.stdout.take().unwrap()), String::new());
        printed.read_line(&mut text).unwrap();
        assert!(self.run(beside).status.success(), "{beside}");
        for _ in 1..lines {
            printed.read_line(&mut text).unwrap();
        }
        self.run(&format!("kill -INT {}", live.id()));
        Output { stdout: text.into_bytes(), ..live.wait_with_output().unwrap() }
    }

    fn shell(&self, command: &str) -> Command {
        let path = std::env::var("PATH").unwrap_or_default();
        let path = format!("{}:{path}", self.root.path().join("bin").display());
        let mut shell = Command::new("sh");
        shell
            .arg("-c")
            .arg(self.with_own_redis_port(command))
            .current_dir(self.home())
            .env("PATH", path);
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("ISOTHERM_")) {
            shell.env_remove(name);
        }
        // Tables as on a terminal, and ports that no other test uses.
        shell.env("ISOTHERM_OUTPUT", "table").env("ISOTHERM_BASE_PORT", self.base_port.to_string());
        shell.env("ISOTHERM_META", format!("127.0.0.1:{}", self.base_port));
        shell
    }

    /// The printed lines, with the directory and the ports of the README.
    fn printed(&self, output: &Output) -> Vec<String> {
        let text = String::from_utf8(output.stdout.clone()).unwrap();
        let text = text.replace(self.home().to_str().unwrap(), HOME);
        let mut lines = text.lines().map(str::to_owned).collect::<Vec<_>>();
        for line in &mut lines {
            let ports = |word: &str| {
                let address = word.trim_start_matches("http://").strip_prefix("127.0.0.1:")?;
                let port: u16 = address.trim_end_matches(';').parse().ok()?;
                let shown = BASE_PORT + (port - self.base_port);
                Some(word.replace(&port.to_string(), &shown.to_string()))
            };
            for word in line.clone().split([' ', '\t', ',']) {
                if let Some(shown) = ports(word) {
                    *line = line.replace(word, &shown);
                }
            }
        }
        lines
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        self.run("isotherm down");
    }
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.chars().all(|c| c.is_ascii_digit() || c == '.')
}

/// The words of a line, with placeholders for those that differ between runs: measurements and ids.
fn comparable(line: &str) -> Vec<String> {
    let words: Vec<_> = line.split_whitespace().collect();
    let is_node = words.get(1).is_some_and(|word| word.starts_with("127.0.0.1:"));
    let comparable = |(at, word): (usize, &&str)| {
        let next = words.get(at + 1).map_or("", |word| word.trim_end_matches([',', ':', ';']));
        let before = at.checked_sub(1).map_or("", |at| words[at]);
        let units = ["s", "B", "KiB", "MiB", "GiB", "TiB", "cores", "over", "of", "rows/s"];
        // `of` is followed by the number of processors of this machine.
        let is_measured = units.contains(&next) || before == "of";
        let id = word.strip_prefix('r').and_then(|id| id.parse::<u32>().ok());
        let is_unit =
            ["B", "KiB", "MiB", "GiB", "TiB"].contains(&word.trim_end_matches([',', ';']));
        match *word {
            _ if is_unit => "bytes".to_owned(),
            // The number of ranges that a node leads depends on the first elections.
            _ if is_node && at == 4 => "#".to_owned(),
            word if is_number(word.trim_end_matches([',', ':'])) && is_measured => "#".to_owned(),
            _ if id.is_some_and(|id| id > FIRST_RANGES) => "r#".to_owned(),
            word => word.to_owned(),
        }
    };
    words.iter().enumerate().map(comparable).collect()
}

fn is_line_as_shown(shown: &str, printed: &str) -> bool {
    let (shown, printed) = (comparable(shown), comparable(printed));
    let is_same = |(shown, printed): (&String, &String)| shown == "…" || shown == printed;
    shown.len() == printed.len() && shown.iter().zip(&printed).all(is_same)
}

/// Whether `printed` matches `shown`, in which a line `…` matches any lines, and a word `…` any word.
fn is_as_shown(shown: &[String], printed: &[String]) -> bool {
    let (Some(first), rest) = (shown.first(), shown.get(1..).unwrap_or_default()) else {
        return printed.is_empty();
    };
    if first.trim() == "…" {
        return (0..=printed.len()).any(|skipped| is_as_shown(rest, &printed[skipped..]));
    }
    let Some(line) = printed.first() else { return false };
    is_line_as_shown(first, line) && is_as_shown(rest, &printed[1..])
}

/// Records a skip if the program is missing.
fn has_redis_cli() -> bool {
    let is_installed = Command::new("redis-cli").arg("--version").output().is_ok();
    if !is_installed {
        skip("its Redis commands need redis-cli, which `make test` installs");
    }
    is_installed
}

/// The script of `make start` prints the first session, and the later ones use its cluster and its link.
#[test]
fn readme_tour_shows_the_output_of_its_commands() {
    let readme = page("README.md");
    let mut sessions = code_blocks(&readme).filter(|block| block.starts_with("console"));
    let sandbox = Sandbox::new();
    let bindir = sandbox.root.path().join("bin");
    fs::remove_file(bindir.join("isotherm")).unwrap();
    let script = in_repository("scripts/start.sh");
    let mut start = sandbox.shell(&format!("'{}'", script.display()));
    start.env("BIN", isotherm_binary().unwrap()).env("BINDIR", &bindir);

    let output = start.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let shown: Vec<_> = sessions.next().unwrap().lines().skip(1).collect();
    let printed = sandbox.printed(&output);
    assert_eq!(printed.split(String::is_empty).next().unwrap(), shown);
    assert!(printed.iter().any(|line| line.contains("test build")), "{printed:?}");
    assert!(bindir.join("isotherm").is_file());

    let steps = steps_of(sessions);
    assert!(steps.iter().any(|step| step.command.contains("--watch")));
    assert_prints_as_shown_in(&sandbox, &steps);

    // A second call finds the tables and the rows, and must not fail on that.
    let output = start.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn commands_sql_and_redis_work_on_one_local_cluster() {
    let mut steps = steps(&page("crates/testing/testkit/tests/readme_tour/features.md"));
    assert!(steps.iter().any(|step| step.command.starts_with("isotherm aggregate")));
    assert!(steps.iter().any(|step| step.command.contains(REDIS_CLI)));
    if !has_redis_cli() {
        steps.retain(|step| !step.command.contains(REDIS_CLI));
    }
    assert_prints_as_shown(&steps);
}

#[test]
fn first_cluster_page_shows_the_output_of_its_commands() {
    let steps = steps(&page("docs/book/start/first-cluster.md"));
    assert!(steps.len() > 15, "{} commands", steps.len());
    assert_prints_as_shown(&steps);
}

#[test]
fn single_keys_aggregates_and_ranges_work_on_one_local_cluster() {
    let steps = steps(&page("crates/testing/testkit/tests/readme_tour/ranges.md"));
    assert!(steps.iter().any(|step| step.command.starts_with("isotherm range merge")));
    assert_prints_as_shown(&steps);
}

#[test]
fn pages_on_transactions_and_expiry_show_the_output_of_their_commands() {
    let mut all = steps("```console\n$ isotherm up --detach\n…\n```");
    for name in ["transactions", "expiry", "sql"] {
        let of_page = steps(&page(&format!("docs/book/programming/{name}.md")));
        assert!(of_page.len() > 3, "{name}: {} commands", of_page.len());
        all.extend(of_page);
    }
    assert_prints_as_shown(&all);
}

#[test]
fn page_on_redis_shows_the_output_of_its_commands() {
    let steps = steps(&page("docs/book/programming/redis.md"));
    assert!(steps.len() > 3, "{} commands", steps.len());
    if has_redis_cli() {
        assert_prints_as_shown(&steps);
    }
}

#[test]
fn page_on_transactions_quotes_the_ledger_example() {
    let text = page("docs/book/programming/transactions.md");
    let example = page("client/examples/ledger.rs");
    let quotes: Vec<_> =
        code_blocks(&text).filter_map(|block| block.strip_prefix("rust,noplayground")).collect();
    assert!(!quotes.is_empty());
    for quote in quotes {
        assert!(example.contains(quote), "the example lacks{quote}");
    }
}

fn assert_prints_as_shown(steps: &[Step]) {
    assert_prints_as_shown_in(&Sandbox::new(), steps);
}

fn assert_prints_as_shown_in(sandbox: &Sandbox, steps: &[Step]) {
    let mut wrong = Vec::new();
    let mut background = "";
    for step in steps {
        let Step { command, shown } = step;
        if let Some(job) = command.strip_suffix(" &") {
            background = job;
            continue;
        }
        let (shown, output) = match shown.split_last() {
            Some((last, shown)) if last == "^C" => {
                (shown, sandbox.run_live(command, background, shown.len()))
            }
            // With `!` the shell succeeds only if the command fails.
            _ if step.is_refused() => (&shown[..], sandbox.run(&format!("! {command} 2>&1"))),
            _ => (&shown[..], sandbox.run(command)),
        };
        let printed = sandbox.printed(&output);
        println!("$ {command}\n{}", printed.join("\n"));
        if !output.status.success() || !is_as_shown(shown, &printed) {
            let stderr_text = String::from_utf8_lossy(&output.stderr).into_owned();
            wrong.push(format!(
                "$ {command}\nexpected\n{}\nprinted ({})\n{}\n{stderr_text}",
                shown.join("\n"),
                output.status,
                printed.join("\n"),
            ));
        }
    }
    assert!(
        wrong.is_empty(),
        "{} commands print something else than the page shows:\n{}",
        wrong.len(),
        wrong.join("\n")
    );
}

#[test]
fn only_measurements_and_ids_may_differ() {
    let is_same = |a: &str, b: &str| comparable(a) == comparable(b);
    assert!(is_same("720 rows in 0.0 s, 70746 rows/s", "720 rows in 12.5 s, 1 rows/s"));
    assert!(!is_same("720 rows in 0.0 s, 70746 rows/s", "721 rows in 0.0 s, 70746 rows/s"));
    assert!(!is_same(" p99  114730.17592041554", " p99  114730.17592041555"));
    assert!(!is_same("healthy", "well") && is_line_as_shown("p50 … max", "p50 30.70 max"));
    let node = " n1 127.0.0.1:7410 up 11 3 0.08 of 2.0 68.5 GiB 0.2 s ago";
    assert!(is_same(node, " n1 127.0.0.1:7410 up 11 6 0.8 of 8.0 1 TiB 0.1 s ago"));
    assert!(!is_same(node, " n1 127.0.0.1:7410 up 12 3 0.08 of 2.0 68.5 GiB 0.2 s ago"));
    assert!(is_same("r18 -> r7", "r20 -> r7") && !is_same("r18 -> r7", "r18 -> r6"));
    let lines = |lines: &[&str]| lines.iter().map(|l| l.to_string()).collect::<Vec<_>>();
    assert!(is_as_shown(&lines(&["a", "…", "d"]), &lines(&["a", "b", "c", "d"])));
    assert!(!is_as_shown(&lines(&["a", "…"]), &lines(&["b"])) && !is_as_shown(&[], &lines(&["b"])));
}
