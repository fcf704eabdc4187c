//! What the PostgreSQL port answered in a release: results, types, error codes, settings and the catalog.

use super::sql::{lines_of, start_with_tables};
use crate::common::operated::PATIENCE;
use crate::postgres::fixture::{FIRST, connect, one_node};
use crate::postgres::wire::{self, Wire, list, text};
use bytes::{Buf, Bytes};
use isotherm_compat::{Lines, Snapshot};
use isotherm_net::Credentials;
use pgwire::messages::extendedquery::Bind;
use tokio::time::timeout;

/// The names, patterns and columns with which the port sees the rows of `rows.txt`.
const TABLES: [(&str, &str, &str); 9] = [
    (
        "orders",
        "orders/{number}",
        "id:numeric, region:text, day:date, price:numeric, qty:numeric, paid:boolean, note:text",
    ),
    (
        "events",
        "events/{customer}/{id}",
        "seen:timestamptz, units:numeric, cost:numeric, unix:numeric",
    ),
    ("carts", "carts/{id}", "customer:json, items:json, Unit Price:numeric"),
    ("counters", "counters/{name}", "_value:numeric"),
    ("words", "words/{id}", "_value:text"),
    ("mixed", "mixed/{id}", "x:text"),
    ("regions", "regions/{position}", "region:text, zone:text, tax:numeric"),
    ("broken", "broken/{id}", "x:numeric"),
    ("users", "redis/0/user:{id}", "name:text, points:numeric"),
];

/// The messages of the server.
#[derive(Default)]
struct Answer {
    ordered: Vec<String>,
    /// Notices and reported settings, of which an answer may gain more.
    unordered: Vec<String>,
}

impl Answer {
    /// Sends `messages`, and reads until the server is ready again.
    async fn ask(&mut self, wire: &mut Wire, messages: &[Vec<u8>]) {
        wire.send(messages).await;
        let first = self.ordered.len();
        loop {
            let (tag, mut body) = timeout(PATIENCE, wire.frame()).await.unwrap().unwrap();
            if tag == b'E' {
                // How far a statement gets before it fails is no promise.
                self.ordered.truncate(first);
            }
            let kept = if b"NS".contains(&tag) { &mut self.unordered } else { &mut self.ordered };
            kept.extend(message(tag, &mut body));
            if tag == b'Z' {
                return;
            }
        }
    }

    fn facts(self, name: &str) -> Lines {
        let facts = self.unordered.into_iter().chain([self.ordered.join("; ")]);
        facts.map(|fact| format!("{name} => {fact}")).collect()
    }
}

/// Leaves out acknowledgements, the key for cancelling, and the wording of errors.
fn message(tag: u8, body: &mut Bytes) -> Option<String> {
    Some(match tag {
        b'1' | b'2' | b'c' | b'K' | b'R' => return None,
        b'E' | b'N' => {
            let fields = str::from_utf8(body).unwrap().split('\0');
            Vec::from_iter(fields.filter_map(|field| field.strip_prefix(['S', 'C']))).join(" ")
        }
        b'S' => format!("setting {} {:?}", text(body), text(body)),
        b't' => format!("parameters({})", list(body, |body| body.get_u32().to_string())),
        b'T' => format!("columns({})", list(body, column)),
        b'D' => format!("({})", list(body, value)),
        b'H' => format!("copy in format {}", body[0]),
        b'd' => literal(body),
        b'C' => text(body),
        b'I' => "empty".into(),
        b'Z' => format!("ready {}", char::from(body[0])),
        _ => panic!("message {tag}: {body:?}"),
    })
}

/// The name and the OID of the type, with the modifier of the type if it has one.
fn column(body: &mut Bytes) -> String {
    let (name, mut rest) = (text(body), body.split_to(18).slice(6..));
    match (rest.get_u32(), rest.get_i16(), rest.get_i32()) {
        (oid, _, -1) => format!("{name}:{oid}"),
        (oid, _, modifier) => format!("{name}:{oid}({modifier})"),
    }
}

fn value(body: &mut Bytes) -> String {
    usize::try_from(body.get_i32()).map_or("NULL".into(), |length| literal(&body.split_to(length)))
}

fn literal(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes.escape_ascii())
}

fn prepared(statement: &str, parameters: &str, is_binary: bool) -> [Vec<u8>; 5] {
    let values = parameters.split_whitespace().map(|value| Some(value.to_owned().into())).collect();
    [
        wire::parse("", statement),
        wire::describe(b'S', ""),
        wire::encoded(Bind::new(None, None, Vec::new(), values, vec![is_binary.into()])),
        wire::execute("", 0),
        wire::sync(),
    ]
}

/// Runs a line of `postgres.sql`, which explains its forms.
async fn run(wire: &mut Wire, line: &str) -> Lines {
    let (statements, form) = line.split_once(" -- ").unwrap_or((line, ""));
    let (form, rest) = form.split_once(' ').unwrap_or((form, ""));
    let mut answer = Answer::default();
    for statement in statements.split("; ") {
        match form {
            "" | "each" => answer.ask(wire, &[wire::query(statement)]).await,
            "with" | "binary" => {
                answer.ask(wire, &prepared(statement, rest, form == "binary")).await
            }
            _ => panic!("unknown form: {line}"),
        }
    }
    if form != "each" {
        return answer.facts(line);
    }
    let rows = answer.ordered.iter().filter(|message| message.starts_with('('));
    let facts: Lines = rows.map(|row| format!("{rest} {row}")).collect();
    assert!(!facts.is_empty(), "{line}: {:?}", answer.ordered);
    facts
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_port_keeps_its_answers() {
    let operator = start_with_tables(one_node()).await;
    let cluster = &operator.cluster;
    operator.eventually_ok("upgrade finalize");
    for (name, key, columns) in TABLES {
        let columns = columns.split(", ").flat_map(|own| ["--column", own]);
        let args =
            Vec::from_iter(["table", "create", name, "--key", key].into_iter().chain(columns));
        let output = operator.script.run(&args);
        assert_eq!(output.code, 0, "{output:?}");
    }
    let mut first = Wire::open(cluster.postgres_address(FIRST), &Credentials::process()).await;
    let mut login = Answer::default();
    login.ask(&mut first, &[wire::startup("root", "isotherm")]).await;

    let (snapshot, mut lines) = (Snapshot::open("postgres-port"), login.facts("login"));
    for line in lines_of("postgres.sql") {
        lines.append(&mut run(&mut connect(cluster, FIRST).await, &line).await);
    }
    for line in lines.difference(snapshot.lines()) {
        println!("not in the snapshot: {line}");
    }
    snapshot.check(&lines);
}
