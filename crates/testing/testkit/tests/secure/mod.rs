//! A cluster with certificates: who may do what, and what happens when they are renewed.

mod console;
mod identities;
mod outlook;
mod policy;
mod reads;
mod renewal;
mod transactions;
mod users;
mod walk;
mod watches;

use crate::common::eventually;
use crate::common::script::{CommandOutput, Script};
use crate::metrics::monitored;
use bytes::Bytes;
use isotherm_net::{Protocol, connect};
use isotherm_proto::v1::batch_write::Kind;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::{self};
use isotherm_testkit::{PortBlock, http};
use isotherm_transport::Channel;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::Code;

/// A local cluster with certificates, stopped when this is dropped.
struct Secured {
    dir: TempDir,
    script: Script,
    port: u16,
    /// More options of `up`.
    options: &'static [&'static str],
    _ports: PortBlock,
}

impl Drop for Secured {
    fn drop(&mut self) {
        self.script.run(&["down", "--dir", self.path("cluster").to_str().unwrap()]);
    }
}

impl Secured {
    fn start() -> Self {
        Self::start_with(&[])
    }

    fn start_with(options: &'static [&'static str]) -> Self {
        let mut ports = PortBlock::take().unwrap();
        let port = ports.next_address().unwrap().port();
        let dir = tempfile::Builder::new().prefix("isotherm-secure-").tempdir().unwrap();
        let secured = Self {
            dir,
            script: Script { meta: format!("127.0.0.1:{port}") },
            port,
            options,
            _ports: ports,
        };
        secured.up();
        secured
    }

    fn up(&self) {
        let (dir, port) = (self.path("cluster"), self.port.to_string());
        let up = [
            "up",
            "--detach",
            "--secure",
            "--dir",
            dir.to_str().unwrap(),
            "--base-port",
            &port,
            "--ranges",
            "2",
        ];
        let up = [&up[..], self.options].concat();
        // So short that connections are replaced during every test.
        let up: CommandOutput =
            self.script.command(&up).env("ISOTHERM_CONNECTION_AGE", "2s").output().unwrap().into();
        assert!(up.code == 0 && up.out.contains("--certs"), "{up:?}");
        assert!(up.out.contains("; console https://127.0.0.1:"), "{up:?}");
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs a command with the certificates in the directory `certs`.
    fn run(&self, certs: &Path, line: &str) -> CommandOutput {
        self.run_within("5s", certs, line)
    }

    fn run_within(&self, timeout: &str, certs: &Path, line: &str) -> CommandOutput {
        let mut args: Vec<&str> = line.split(' ').collect();
        args.extend(["--timeout", timeout, "--certs", certs.to_str().unwrap()]);
        self.script.run(&args)
    }

    /// Runs a command as the administrator, and returns its output.
    #[track_caller]
    fn admin(&self, line: &str) -> String {
        let output = self.run_within("30s", &self.path("cluster/certs/admin"), line);
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output.out
    }

    /// Creates a user with these `rights`, as `grant` takes them. Returns the directory with its token.
    fn user(&self, name: &str, rights: &[&str]) -> PathBuf {
        self.admin(&format!("user create {name}"));
        rights.iter().for_each(|right| drop(self.admin(&format!("grant {name} {right}"))));
        self.admin(&format!("token create {name} --out {}", self.path(name).display()));
        self.wait_for_policy(&format!(" {name}\""));
        self.path(name)
    }

    /// Waits until all nodes have stored a policy that contains `text`, and the meta service uses it, too.
    fn wait_for_policy(&self, text: &str) {
        let has = |node: &Value| read(node, "policy.json").contains(text);
        wait_for(text, || self.processes("nodes").iter().all(has));
        // The time that the manual allows for a change of rights.
        std::thread::sleep(Duration::from_secs(2));
    }

    /// The `nodes` or the members of `meta`, as `up` has noted them.
    fn processes(&self, kind: &str) -> Vec<Value> {
        let cluster: Value =
            serde_json::from_slice(&fs::read(self.path("cluster/cluster.json")).unwrap()).unwrap();
        cluster[kind].as_array().unwrap().clone()
    }

    fn all_processes(&self) -> Vec<Value> {
        [self.processes("meta"), self.processes("nodes")].concat()
    }

    /// Creates a certificate by `line` in the directory `out`, signed by the authority in `ca`.
    fn create(&self, ca: &Path, out: &str, line: &str) -> PathBuf {
        let out = self.path(out);
        let mut args = vec!["cert"];
        args.extend(line.split(' '));
        args.extend(["--ca", ca.to_str().unwrap(), "--out", out.to_str().unwrap()]);
        let created = self.script.run(&args);
        assert_eq!(created.code, 0, "{created:?}");
        out
    }
}

/// A file in the data directory of a process; empty if there is none.
fn read(process: &Value, file: &str) -> String {
    fs::read_to_string(Path::new(process["data_dir"].as_str().unwrap()).join(file))
        .unwrap_or_default()
}

fn signal(process: &Value, signal: Signal) {
    kill_process(Pid::from_raw(process["pid"].as_i64().unwrap() as i32).unwrap(), signal).unwrap();
}

#[track_caller]
fn wait_for(what: &str, mut is_done: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !is_done() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn certificates_decide_who_may_do_what() {
    let secured = Secured::start();
    let ca = secured.path("cluster/certs/ca");
    let admin = secured.path("cluster/certs/admin");
    let user = secured.create(&ca, "user", "create-client shop --all");
    for (certs, line) in [
        (&user, "put k 7"),
        (&user, "get k"),
        (&user, "aggregate --fn sum"),
        (&user, "scan"),
        (&admin, "get k"),
        (&admin, "status"),
        (&admin, "config set history.retention 5m"),
        (&admin, "range split k"),
    ] {
        let done = secured.run(certs, line);
        assert_eq!(done.code, 0, "{line}: {done:?}");
    }
    let plan = secured.path("plan.json");
    let content = r#"{"format": 1, "cluster": "7", "follows_plan": "0", "lost_nodes": [1],
        "ranges": [], "spans_without_copy": [{"from": "", "to": ""}]}"#;
    fs::write(&plan, content).unwrap();
    let apply = format!("recover apply {} --yes --allow-empty", plan.display());
    for line in [
        "status",
        "config set history.retention 1s",
        "range split j",
        "recover plan",
        apply.as_str(),
        "recover acknowledge",
        "range move r1 --from 1 --to 2",
    ] {
        let started = Instant::now();
        let refused = secured.run(&user, line);
        assert!(refused.code == 5 && refused.err.contains("do not suffice"), "{line}: {refused:?}");
        assert!(started.elapsed() < Duration::from_secs(3), "refused at once, without repetitions");
    }

    // The right for the first keys of a span does not suffice to restore it.
    let partial = secured.create(&ca, "partial", "create-client part --read k --write ka");
    let backup = secured.path("backup").display().to_string();
    secured.admin("put kb 1");
    secured.admin(&format!("backup create {backup} --prefix k"));
    let refused =
        secured.run(&partial, &format!("restore {backup} --from ka --to kz --overwrite --yes"));
    assert!(refused.code == 5 && refused.err.contains("trial write"), "{refused:?}");

    // A revoked certificate is refused, until it is no longer revoked.
    let get_until = |code: i32| {
        let deadline = Instant::now() + Duration::from_secs(15);
        while secured.run(&user, "get k").code != code {
            assert!(Instant::now() < deadline, "exit code {code} was expected");
        }
    };
    assert_eq!(secured.run(&admin, "config set certificate.revoked lost,shop").code, 0);
    get_until(3);
    assert_eq!(secured.run(&admin, "cert unrevoke shop").code, 0);
    get_until(0);

    // A client without a certificate, or with one of another authority, is refused.
    let other = secured.path("other-ca");
    assert_eq!(secured.script.run(&["cert", "create-ca", other.to_str().unwrap()]).code, 0);
    let stranger = secured.create(&other, "stranger", "create-client shop --admin");
    let refused = secured.run(&stranger, "get k");
    assert_eq!(refused.code, 3, "{refused:?}");
    // So is one of the same authority for another cluster.
    let neighbour =
        secured.create(&ca, "neighbour", "create-client shop --admin --cluster staging");
    let refused = secured.run(&neighbour, "get k");
    assert!(refused.code == 3 && refused.err.contains("not for staging"), "{refused:?}");
    wait_for("a refusal by the server", || {
        read(&secured.processes("meta")[0], "audit/refusal.jsonl").contains("not for local")
    });
    // Connections that never begin their handshake keep no client out.
    let idle: Vec<_> =
        (0..600).map(|_| TcpStream::connect(("127.0.0.1", secured.port)).unwrap()).collect();
    secured.admin("get k");
    drop(idle);
    let refused = secured.script.run(&["get", "k", "--timeout", "3s"]);
    assert_eq!(refused.code, 3, "{refused:?}");
    for port in [secured.port + 1000, secured.port + 1010] {
        let mut plain = TcpStream::connect(("127.0.0.1", port)).unwrap();
        plain.set_read_timeout(Some(Duration::from_secs(15))).unwrap();
        plain.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        let mut response = Vec::new();
        let _ = plain.read_to_end(&mut response);
        assert!(!response.starts_with(b"HTTP"), "metrics without a certificate");
    }
    // A user's certificate cannot run a process of the cluster.
    let data = secured.path("data");
    let node = format!("node --listen 127.0.0.1:1 --data-dir {}", data.display());
    let refused = secured.run(&user, &node);
    assert!(refused.code == 2 && refused.err.contains("create-node"), "{refused:?}");
}

/// A write or a read of each kind that the public API has, on keys with `prefix`.
async fn use_everything(kv: &mut KvClient<Channel>, prefix: &str) -> Vec<(&'static str, Code)> {
    let key = || Bytes::from(format!("{prefix}k"));
    let end = || Bytes::from(format!("{prefix}l"));
    let write = |kind| v1::BatchWrite { kind: Some(kind) };
    let kinds = [
        Kind::Put(v1::PutWrite { key: key(), ..Default::default() }),
        Kind::Remove(v1::DeleteWrite { key: key(), ..Default::default() }),
        Kind::CompareAndSet(v1::CompareAndSetWrite { key: key(), ..Default::default() }),
        Kind::Increment(v1::IncrementWrite { key: key(), amount: 1, ttl_ms: None }),
    ];
    let mut codes = Vec::new();
    macro_rules! call {
        ($method:ident, $request:ident { $($field:ident: $value:expr),* }) => {
            let request = v1::$request { $($field: $value,)* ..Default::default() };
            let code = kv.$method(request).await.map_or_else(|status| status.code(), |_| Code::Ok);
            codes.push((stringify!($method), code));
        };
    }
    call!(delete, DeleteRequest { key: key() });
    call!(increment, IncrementRequest { key: key(), amount: 1 });
    call!(put, PutRequest { key: key(), value: "v".into() });
    call!(compare_and_set, CompareAndSetRequest { key: key() });
    for kind in kinds {
        // Also beside a write that is allowed.
        let allowed =
            Kind::Put(v1::PutWrite { key: "cart/x".into(), value: "v".into(), ttl_ms: None });
        call!(batch, BatchRequest { writes: vec![write(allowed), write(kind)] });
    }
    call!(get, GetRequest { key: key() });
    call!(get_many, GetManyRequest { keys: vec!["cart/x".into(), key()] });
    call!(scan, ScanRequest { start_key: key(), end_key: end() });
    let figures = vec!["count".to_owned()];
    call!(aggregate, AggregateRequest { start_key: key(), end_key: end(), figures: figures });
    codes
}

/// Walks over all requests for data, by the public API and by the Rust client.
#[tokio::test(flavor = "multi_thread")]
async fn certificates_with_grants_are_for_parts_of_the_data() {
    let secured = tokio::task::block_in_place(Secured::start);
    let ca = secured.path("cluster/certs/ca");
    let line = "create-client shop --read orders/ --write cart/";
    let shop = secured.create(&ca, "shop", line);
    if !isotherm_client::secure(&shop).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    let node = format!("127.0.0.1:{}", secured.port + 10);
    let mut kv = KvClient::new(isotherm_transport::connect(&node).await.unwrap());
    const READS: usize = 4;
    let own = use_everything(&mut kv, "cart/").await;
    assert!(own.len() == 12 && own.iter().all(|(_, code)| *code == Code::Ok), "{own:?}");
    let read = use_everything(&mut kv, "orders/").await;
    let (writes, reads) = read.split_at(read.len() - READS);
    assert!(writes.iter().all(|(_, code)| *code == Code::PermissionDenied), "{read:?}");
    assert!(reads.iter().all(|(_, code)| *code == Code::Ok), "{read:?}");
    for prefix in ["", "c", "orders", "cart0"] {
        let other = use_everything(&mut kv, prefix).await;
        assert!(other.iter().all(|(_, code)| *code == Code::PermissionDenied), "{other:?}");
    }

    // The command uses the Rust client, which sends requests to the leaders of ranges.
    let run = |certs: &Path, line: &str| {
        let output = tokio::task::block_in_place(|| secured.run(certs, line));
        (output.code, output.err)
    };
    let admin = secured.path("cluster/certs/admin");
    assert_eq!(run(&admin, "put orders/1 7").0, 0);
    for line in [
        "put cart/1 1",
        "incr cart/1",
        "get orders/1",
        "scan --prefix cart/",
        "aggregate --prefix orders/",
        "delete --prefix cart/ --yes",
        "export --prefix orders/",
    ] {
        let (code, err) = run(&shop, line);
        assert_eq!(code, 0, "{line}: {err}");
    }
    for line in [
        "put orders/1 8",
        "delete orders/1",
        "get secret",
        "scan",
        "scan --prefix ord",
        "aggregate",
        "aggregate --from cart/ --to orders0",
        "delete --prefix orders/ --yes",
        "export",
    ] {
        let (code, err) = run(&shop, line);
        assert!(code == 5 && err.contains("do not allow"), "{line}: {code} {err}");
    }
    let valid = run(&admin, "get orders/1");
    assert_eq!(valid, (0, String::new()), "nothing was written");
}

/// Requests a page from the first node. `authorization` is a header with its line break, or empty.
async fn page(secured: &Secured, path: &str, authorization: &str) -> String {
    let address = format!("127.0.0.1:{}", secured.port + 1010);
    let mut socket = connect(&address, Protocol::Http).await.unwrap();
    let request = format!("GET {path} HTTP/1.0\r\n{authorization}\r\n");
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    response
}

/// A token replaces a certificate: in commands, in other gRPC clients, and in browsers.
#[tokio::test(flavor = "multi_thread")]
async fn tokens_give_users_their_rights_until_they_are_revoked() {
    let secured = tokio::task::block_in_place(Secured::start);
    let admin = secured.path("cluster/certs/admin");
    let run = |certs: &Path, line: &str| {
        let output = tokio::task::block_in_place(|| secured.run(certs, line));
        (output.code, output.out + &output.err)
    };
    let shop = secured.path("shop");
    let create = format!("token create shop --out {}", shop.display());
    let (code, why) = run(&admin, &create);
    assert!(code == 5 && why.contains("no user shop"), "{why}");
    for line in ["user create shop", "grant shop write --prefix cart/", &create] {
        assert_eq!(run(&admin, line).0, 0, "{line}");
    }
    assert_eq!(run(&admin, "user create shop").0, 5, "there is one already");

    // All processes learn the token with their next heartbeat.
    let expect = async |certs: &Path, line: &str, code: i32, text: &str| {
        let deadline = Instant::now() + Duration::from_secs(15);
        loop {
            let (found, output) = run(certs, line);
            if found == code && output.contains(text) {
                return;
            }
            assert!(Instant::now() < deadline, "{line}: {found} {output}");
        }
    };
    expect(&shop, "put cart/1 7", 0, "").await;
    expect(&shop, "aggregate --prefix cart/", 0, "1").await;
    expect(&shop, "get orders/1", 5, "do not allow").await;
    expect(&shop, "status", 5, "do not suffice").await;
    expect(&shop, "user list", 5, "do not suffice").await;

    // The public API and the pages of the HTTP server, with the token in a header.
    if !isotherm_client::secure(&shop).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    let node = format!("127.0.0.1:{}", secured.port + 10);
    let mut kv = KvClient::new(isotherm_transport::connect(&node).await.unwrap());
    let own = use_everything(&mut kv, "cart/").await;
    assert!(own.iter().all(|(_, code)| *code == Code::Ok), "{own:?}");
    let others = use_everything(&mut kv, "orders/").await;
    assert!(others.iter().all(|(_, code)| *code == Code::PermissionDenied), "{others:?}");
    let token = fs::read_to_string(shop.join("token")).unwrap();
    let bearer = format!("authorization: Bearer {}\r\n", token.trim());
    assert!(page(&secured, "/health", "").await.starts_with("HTTP/1.0 200"));
    let refused = page(&secured, "/metrics", "").await;
    assert!(refused.starts_with("HTTP/1.0 401") && refused.contains("Basic"), "{refused}");
    assert!(page(&secured, "/metrics", &bearer).await.contains("isotherm_build_info"));
    console::assert_shows_only_the_cart(&secured, &bearer).await;

    // Changes concern requests on existing connections, too.
    assert_eq!(run(&admin, "grant shop read --prefix orders/").0, 0);
    expect(&shop, "scan --prefix orders/", 0, "").await;
    assert_eq!(run(&admin, "revoke shop write --prefix cart/").0, 0);
    expect(&shop, "put cart/1 8", 5, "do not allow").await;
    let tokens: Value = serde_json::from_str(&run(&admin, "token list -o json").1).unwrap();
    assert_eq!(tokens[0]["user"], "shop");
    let revoke = format!("token revoke {}", tokens[0]["id"].as_str().unwrap());
    assert_eq!(run(&admin, &revoke).0, 0);
    expect(&shop, "get orders/1", 5, "was revoked").await;
    let deadline = Instant::now() + Duration::from_secs(15);
    let get = || v1::GetRequest { key: "orders/1".into(), ..Default::default() };
    while kv.get(get()).await.is_ok() {
        assert!(Instant::now() < deadline, "the token is still valid on an old connection");
    }
    assert_eq!(run(&admin, "user drop shop").0, 0);
}

/// New certificates of a new authority are used without a restart; unusable ones change nothing.
#[test]
fn certificates_are_renewed_while_the_cluster_serves() {
    let secured = Secured::start();
    let nodes = secured.path("cluster/certs/node");
    let old = secured.path("cluster/certs/admin");
    // The output of a command, which is one JSON object per line.
    let lines = |line: &str, code: i32| -> Vec<Value> {
        let output = secured.run(&old, line);
        assert_eq!(output.code, code, "{line}: {output:?}");
        output.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    };
    let list = format!("cert list {}", secured.path("cluster").display());
    let is_refused =
        |row: &Value| row["reason"].as_str().is_some_and(|why| why.contains("tls.key"));
    assert_eq!(secured.run(&old, "put k 1").code, 0);
    let key = fs::read(nodes.join("tls.key")).unwrap();
    fs::write(nodes.join("tls.key"), "damaged").unwrap();
    let refused = lines("cert reload", 6);
    assert!(refused.len() == 4 && refused.iter().all(is_refused), "{refused:?}");
    let listed = lines(&list, 0);
    assert!(listed.len() == 2 && is_refused(&listed[0]), "{listed:?}");
    assert!(listed[1]["ok"] == true && listed[1]["role"] == "admin", "{listed:?}");
    std::thread::sleep(Duration::from_secs(12));
    assert_eq!(secured.run(&old, "put k 2").code, 0, "the old key is still used");
    fs::write(nodes.join("tls.key"), key).unwrap();

    // Both authorities are trusted while one replaces the other.
    let ca = secured.path("new-ca");
    assert_eq!(secured.script.run(&["cert", "create-ca", ca.to_str().unwrap()]).code, 0);
    let new = secured.create(&ca, "new", "create-client me --admin");
    let both =
        [fs::read(nodes.join("ca.crt")).unwrap(), fs::read(ca.join("ca.crt")).unwrap()].concat();
    fs::write(new.join("ca.crt"), &both).unwrap();
    assert_eq!(secured.run(&new, "get k").code, 3, "the new authority is not trusted yet");
    fs::write(nodes.join("ca.crt"), &both).unwrap();
    let deadline = Instant::now() + Duration::from_secs(30);
    while secured.run(&new, "get k").out != "2\n" {
        assert!(Instant::now() < deadline, "the new authority is not trusted");
        std::thread::sleep(Duration::from_millis(500));
    }
    assert_eq!(secured.run(&old, "put k 3").code, 0);
    assert_eq!(secured.run(&new, "status").code, 0);

    // All processes use a certificate at once that expires earlier.
    let ca = secured.path("cluster/certs/ca");
    let renewed = secured.create(&ca, "renewed", "create-node localhost 127.0.0.1 --days 30");
    for name in ["tls.crt", "tls.key"] {
        fs::copy(renewed.join(name), nodes.join(name)).unwrap();
    }
    let verify = format!("cert verify {} -o json", renewed.display());
    let until = lines(&verify, 0)[0]["valid_until"].clone();
    for has_changed in [true, false] {
        let reloaded = lines("cert reload", 0);
        let is_right = |row: &Value| row["changed"] == has_changed && row["valid_until"] == until;
        assert!(reloaded.len() == 4 && reloaded.iter().all(is_right), "{until}: {reloaded:?}");
    }
    let listed = lines(&list, 0);
    assert!(listed[0]["role"] == "node" && listed[0]["valid_until"] == until, "{listed:?}");
}

/// An alert on a metric that no process reports would never fire. Some of them exist only with certificates.
#[tokio::test(flavor = "multi_thread")]
async fn healthy_cluster_reports_every_metric_of_the_alerts_and_the_dashboard() {
    let secured = Secured::start();
    if !isotherm_client::secure(&secured.path("cluster/certs/admin")).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    for line in ["put k 1", "aggregate --fn sum", "range split k", "node drain 1", "node drain 2"] {
        secured.admin(line);
    }
    assert!(monitored().len() > 25);
    eventually(Duration::from_secs(30), async || {
        let mut missing = monitored();
        for process in secured.all_processes() {
            let address = process["http"].as_str().unwrap().parse().unwrap();
            let (_, text) = http::get(address, "/metrics", Duration::from_secs(5)).await.unwrap();
            missing.retain(|name| {
                !text.lines().any(|line| line.split([' ', '{']).next() == Some(name))
            });
        }
        if missing.is_empty() { Ok(()) } else { Err(format!("{missing:?}")) }
    })
    .await;
}
