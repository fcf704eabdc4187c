//! The console of a running cluster, as a browser uses it.

use crate::common::script::Script;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use isotherm_types::default_http_address;
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

/// The response to `GET path`, with these additional headers.
fn get(address: SocketAddr, path: &str, headers: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    let host =
        if headers.contains("Host:") { String::new() } else { format!("Host: {address}\r\n") };
    let request = format!("GET {path} HTTP/1.1\r\n{host}{headers}Connection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[track_caller]
fn json(address: SocketAddr, path: &str) -> Value {
    let response = get(address, path, "");
    assert!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
    let (headers, body) = response.split_once("\r\n\r\n").unwrap();
    assert!(headers.contains("content-length"), "it comes in one piece: {headers}");
    serde_json::from_str(body).unwrap_or_else(|error| panic!("{path}: {error}: {body}"))
}

/// Ends the command also if the test fails.
pub struct Running(pub Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_process_serves_the_console() {
    // The tests in `secure` request pages with certificates.
    let options = ClusterOptions { ranges: 4, certs: None, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let http = |member| default_http_address(cluster.process(member).spec().listen);
    tokio::task::block_in_place(|| {
        for address in [http(Member::Meta(0)), http(Member::Node(1))] {
            let page = get(address, "/", "");
            assert!(page.starts_with("HTTP/1.1 200") && page.contains("<title>Isotherm"), "{page}");
            assert!(page.contains("content-security-policy: default-src 'self'"), "{page}");
            let script = get(address, "/console/vendor/uPlot.iife.min.js", "");
            assert!(script.contains("text/javascript") && script.len() > 40_000);
            assert!(get(address, "/console/../Cargo.toml", "").starts_with("HTTP/1.1 404"));
            // A site that has pointed its own name to this machine.
            let refused = get(address, "/api/settings", "Host: site.example\r\n");
            assert!(refused.starts_with("HTTP/1.1 403"), "{refused}");

            let ranges = json(address, "/api/ranges");
            assert_eq!(ranges.as_array().unwrap().len(), 4);
            assert_eq!((&ranges[0]["start"], &ranges[0]["replicas"][2]["node"]).0, "");
            let range = json(address, "/api/keys/ff");
            assert_eq!(range["end"], "");
            let explained = json(address, &format!("/api/ranges/{}", range["id"]));
            assert!(!explained["decisions"].as_array().unwrap().is_empty(), "{explained}");
            assert!(json(address, "/api/settings").as_array().unwrap().len() > 9);
            assert_eq!(json(address, "/api/indexes"), Value::Array(Vec::new()));
            assert!(get(address, "/api/ranges/99", "").starts_with("HTTP/1.1 404"));
        }
        for line in [
            "put a1 5",
            "put b1 1",
            "put b2 2",
            "index create letters --fn sum --group-by prefix:1",
        ] {
            assert_eq!(script.run(&line.split(' ').collect::<Vec<_>>()).code, 0, "{line}");
        }
        let largest = &json(http(Member::Node(0)), "/api/indexes/letters")["largest"][0];
        assert_eq!(largest.to_string(), r#"{"name":"62","results":[["sum","3"]],"rows":2}"#);
        statements_add_up(&script, http(Member::Meta(0)));
        live_state_follows_the_cluster(http(Member::Node(0)));
        let deadline = Instant::now() + Duration::from_secs(60);
        while json(http(Member::Node(0)), "/api/load/0")["columns"].as_array().unwrap().is_empty() {
            assert!(Instant::now() < deadline, "no load was recorded");
            std::thread::sleep(Duration::from_millis(500));
        }
        console_command_needs_the_printed_address(&script);
    });
}

fn statements_add_up(script: &Script, address: SocketAddr) {
    let sql = "SELECT _value FROM shop";
    assert_eq!(script.run(&["put", "shop/1", "7"]).code, 0);
    for _ in 0..3 {
        assert_eq!(script.run(&["sql", sql]).code, 0);
    }
    // A node may count a run just after its response.
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let list = json(address, "/api/statements");
        let cost = &list["statements"][0];
        if cost["text"] == sql
            && cost["runs"].as_u64() >= Some(3)
            && cost["rows_read"].as_u64() >= Some(3)
        {
            return;
        }
        assert!(Instant::now() < deadline, "{list}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Reads two states of the stream that the page listens to.
fn live_state_follows_the_cluster(address: SocketAddr) {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET /api/live HTTP/1.1\r\nHost: {address}\r\n\r\n").unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let states = lines.filter_map(|line| line.strip_prefix("data: ").map(str::to_owned));
    for state in states.take(2) {
        let state: Value = serde_json::from_str(&state).unwrap();
        assert_eq!(state["status"]["nodes"].as_array().unwrap().len(), 3, "{state}");
    }
}

fn console_command_needs_the_printed_address(script: &Script) {
    let mut command = script.command(&["console", "--port", "0"]);
    let mut running =
        Running(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
    let mut line = String::new();
    BufReader::new(running.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let url = line.trim().strip_prefix("http://").unwrap();
    let (address, secret) = url.split_once('/').unwrap();
    let address = address.parse().unwrap();
    for other in ["/", "/api/settings", "/0/api/settings"] {
        assert!(get(address, other, "").starts_with("HTTP/1.1 404"), "{other}");
    }
    for (path, headers, status) in [
        ("", "", "200"),
        ("console/console.js", "", "200"),
        ("api/settings", "", "200"),
        // As a page of another site requests it.
        ("api/settings", "Sec-Fetch-Site: cross-site\r\n", "403"),
    ] {
        let response = get(address, &format!("/{secret}{path}"), headers);
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {response}");
    }
}
