//! The public API from other languages: the program of `docs/book/programming/go.md`, and increments that count once.
//! `client/tests` has the tests of the pages for Python and Node.js.
//!
//! A test runs if its language and gRPC library are installed; `make test SUITE=api-pages` installs them.

use isotherm_client::{Client, ClientOptions};
use isotherm_testkit::{ClusterOptions, ProcessCluster, are_api_pages_required};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

fn root() -> PathBuf {
    Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../..")
}

/// Whether `probe` succeeds. It must in `make test SUITE=api-pages`; elsewhere the test ends without a result if not.
fn is_installed(language: &str, probe: &mut Command) -> bool {
    let probed = probe.stdout(Stdio::null()).stderr(Stdio::null()).status();
    let found = probed.is_ok_and(|status| status.success());
    let is_required = !found && are_api_pages_required();
    assert!(!is_required, "{language} or its gRPC library is missing: {probe:?}");
    found
}

fn python() -> Command {
    let path = std::env::var_os("ISOTHERM_PYTHON").unwrap_or_else(|| "python3".into());
    Command::new(path)
}

fn has_python() -> bool {
    is_installed("Python", python().args(["-c", "import grpc, grpc_tools, grpc_status"]))
}

/// Generates the stubs for the proxy and for the clients that increment.
fn python_stubs(into: &Path) {
    let protos = root().join("crates/proto/proto");
    let made = python()
        .args(["-m", "grpc_tools.protoc", "--python_out=.", "--grpc_python_out=.", "-I"])
        .arg(protos)
        .arg("isotherm/v1/kv.proto")
        .current_dir(into)
        .output()
        .unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}

/// The first block of a page in `language`, and the output that the page shows.
fn page(name: &str, language: &str) -> (String, String) {
    let page = std::fs::read_to_string(root().join("docs/book/programming").join(name)).unwrap();
    let block = |kind: &str| {
        let (_, rest) = page.split_once(&format!("```{kind}\n")).unwrap();
        rest.split_once("```").unwrap().0.to_owned()
    };
    (block(language), block("text"))
}

async fn start() -> (ProcessCluster, Vec<String>) {
    // The programs are written for a local cluster without certificates.
    let options = ClusterOptions { certs: None, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let address = |node| cluster.process(node).spec().listen.to_string();
    let addresses = cluster.nodes().into_iter().map(address).collect();
    (cluster, addresses)
}

fn printed(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(output.status.success(), "{}", text(&output.stderr));
    text(&output.stdout)
}

/// Runs `program` as its page says, and then behind a proxy that tests its retries.
fn assert_prints(program: &mut Command, addresses: &[String], expected: &str) {
    let stubs = tempfile::tempdir().unwrap();
    let mut proxied = python();
    proxied.arg(root().join("crates/testing/testkit/tests/api_pages/retries.py"));
    proxied.arg(&addresses[0]);
    proxied.arg(program.get_program()).args(program.get_args());
    proxied.envs(program.get_envs().filter_map(|(name, value)| Some((name, value?))));
    proxied.env("PYTHONPATH", stubs.path()).current_dir(program.get_current_dir().unwrap());
    assert_eq!(printed(&program.args(addresses).output().unwrap()), expected);
    if has_python() {
        python_stubs(stubs.path());
        assert_eq!(printed(&proxied.output().unwrap()), expected);
    }
}

/// A command in `dir` that finds packages in `path`, in `GOPATH` and in Debian's Go packages. Module mode is
/// off, so nothing is downloaded.
fn go(program: &str, path: &Path, dir: &Path) -> Command {
    let mut command = Command::new(program);
    let libraries = std::env::var("GOPATH").unwrap_or_default();
    let path = format!("{}:{libraries}:/usr/share/gocode", path.display());
    command.current_dir(dir).env("GOPATH", path).env("GO111MODULE", "off");
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn go_example_prints_the_documented_output() {
    let dir = tempfile::tempdir().unwrap();
    let example = dir.path().join("src/example");
    std::fs::create_dir_all(&example).unwrap();
    let probe = "protoc --version && command -v protoc-gen-go && command -v protoc-gen-go-grpc && \
                 go list google.golang.org/grpc google.golang.org/protobuf/proto \
                 google.golang.org/genproto/googleapis/rpc/errdetails";
    if !is_installed("Go", go("sh", dir.path(), &example).args(["-c", probe])) {
        return;
    }
    let (_cluster, addresses) = start().await;
    std::fs::copy(root().join("client/examples/go/main.go"), example.join("main.go")).unwrap();
    // Generate the stubs with the command of the page.
    let (commands, expected) = page("go.md", "sh");
    let protoc = commands.lines().find(|line| line.starts_with("protoc ")).unwrap();
    let protos = root().canonicalize().unwrap().join("crates/proto/proto");
    let protoc = protoc.replace("crates/proto/proto", protos.to_str().unwrap());
    printed(&go("sh", dir.path(), &example).args(["-c", &protoc]).output().unwrap());
    printed(&go("go", dir.path(), &example).args(["vet", "."]).output().unwrap());
    let mut run = go("go", dir.path(), &example);
    assert_prints(run.args(["run", "."]), &addresses, &expected);
}

/// 32 clients increment counters while a node is killed and restarted every 2 s. Increments that were
/// repeated with their `request_id` count exactly once, and those with an unknown outcome at most once.
#[tokio::test(flavor = "multi_thread")]
async fn grpc_increments_count_once_while_nodes_are_killed() {
    if !has_python() {
        return;
    }
    let seconds = std::env::var("ISOTHERM_INCREMENT_SECONDS");
    let seconds: u64 = seconds.ok().map_or(10, |text| text.parse().unwrap());
    let (mut cluster, addresses) = start().await;
    let dir = tempfile::tempdir().unwrap();
    python_stubs(dir.path());
    let script =
        Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("tests/common/increments.py");
    std::fs::copy(script, dir.path().join("increments.py")).unwrap();
    let clients = python()
        .arg("increments.py")
        .arg(seconds.to_string())
        .args(&addresses)
        .current_dir(dir.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let until = Instant::now() + Duration::from_secs(seconds);
    let nodes = cluster.nodes();
    for node in nodes.iter().cycle() {
        if Instant::now() > until {
            break;
        }
        cluster.kill(&[*node]).unwrap();
        tokio::time::sleep(Duration::from_millis(500)).await;
        cluster.start_member(*node).unwrap();
        tokio::time::sleep(Duration::from_millis(1500)).await;
    }
    let reported = tokio::task::spawn_blocking(|| clients.wait_with_output()).await.unwrap();
    let reported = printed(&reported.unwrap());
    let reported: serde_json::Value = serde_json::from_str(&reported).unwrap();
    let meta = cluster.meta_addresses();
    let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() }).unwrap();
    let counted = async |key: &'static str| -> u64 {
        let row = client.get(key).await.unwrap().unwrap();
        String::from_utf8_lossy(&row.value).parse().unwrap()
    };
    let (retried, plain) = (counted("retried").await, counted("plain").await);
    eprintln!("stored: retried {retried}, plain {plain}; reported by the clients: {reported}");
    let of = |name: &str| reported[name].as_u64().unwrap();
    assert_eq!(retried, of("retried"), "repeated increments must count once");
    assert!(plain >= of("plain") && plain <= of("plain") + of("unknown"), "{plain}: {reported}");
    // Without repeated increments the test would prove nothing.
    assert!(of("repeated") > 0 && of("retried") > 100, "{reported}");
}
