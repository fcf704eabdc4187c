//! Deeply nested input on the real threads of a node and of the command.

use crate::common::operated::{Operated, with_redis};
use isotherm_testkit::redis::Reply;
use isotherm_testkit::{ClusterOptions, Member};
use std::io::{Write, read_to_string};
use std::net::TcpStream;

const NODE: Member = Member::Node(0);

fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    [&open.repeat(depth), inner, &close.repeat(depth)].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn nested_statements_end_no_node() {
    let operator = Operated::start_empty(with_redis(1)).await;
    let mut redis = operator.cluster.redis(NODE).await;
    let (columns, pivots) =
        ("NESTED''COLUMNS(".repeat(1000), " UNPIVOT(a FOR b IN(c))".repeat(200));
    // How much stack is left for the chain depends on what surrounds it.
    for depth in (0..30).step_by(3) {
        let (open, sum) = ("(".repeat(depth), "+1".repeat(8 * depth));
        for (sql, why) in [
            (format!("SELECT 1 FROM {open}JSON_TABLE(a,'' COLUMNS({columns}"), "too deeply"),
            (format!("SELECT {}{}", "1+(".repeat(depth), "1+".repeat(1950)), "syntax error"),
            (
                format!("SELECT (1, (WITH u AS (VALUES(1)) SELECT 1 FROM t{pivots}){sum})"),
                "not supported",
            ),
        ] {
            let done = operator.script.run(&["sql", &sql]);
            assert!(done.code == 2 && done.err.contains(why), "{sql:.100}: {done:?}");
            let reply = redis.call(&["ISO.QUERY", &sql]).await.unwrap().text();
            assert!(reply.contains(why), "{sql:.100}: {reply}");
        }
    }
    operator.ok("put t/1 7");
    let deepest = format!("SELECT {} AS n FROM t", nested("TRY_CAST(", "_value", " AS INT)", 63));
    assert_eq!(operator.script.run(&["sql", &deepest, "-ocsv"]).out, "n\n7\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn nested_json_is_imported_indexed_and_summed() {
    let operator = Operated::start_empty(with_redis(1)).await;
    operator.ok("index create deep --prefix t/ --fn sum --value json:n");
    let values = [nested("[", "1", "]", 100_000), nested(r#"{"a":"#, "1", "}", 100_000)];
    let records = [0, 1].map(|id| format!(r#"{{"id":{id},"a":{},"n":21}}"#, values[id]));
    for (name, text) in
        [("rows.jsonl", records.join("\n")), ("rows.json", format!("[{}]", records.join(",")))]
    {
        let file = operator.path(name);
        std::fs::write(&file, text).unwrap();
        operator.ok(&format!("import {} --key id --record --prefix t/", file.display()));
    }
    let path = |steps| vec!["a"; steps].join(".");
    let sql = format!("SELECT sum(n) AS n, count({}) AS deep FROM t", path(128));
    assert_eq!(operator.script.run(&["sql", &sql, "-ocsv"]).out, "n,deep\n42,1\n");
    for (flag, argument, code) in [
        ("--where", format!("try:json:{} != 1", path(128)), 0),
        ("--where", format!("json:{} != 1", path(1000)), 2),
        ("--where", nested("not (", "json:n = 21", ")", 62), 0),
        ("--where", nested("not ", "json:n = 21", "", 1000), 0),
        ("--where", nested("(", "json:n = 21", ")", 2000), 2),
    ] {
        let done = operator.script.run(&[
            "aggregate",
            "--prefix=t/",
            "--fn=sum",
            "--value=json:n",
            flag,
            &argument,
        ]);
        assert_eq!(done.code, code, "{argument:.100}: {done:?}");
    }
}

/// Each nests what its `#` stands for.
const LUA_FORMS: [&str; 14] = [
    "(#)",
    "{#}",
    "t[#]",
    "type(#)",
    "not #",
    "- #",
    "1 .. #",
    "1 ^ #",
    "# or 1",
    "function() return # end",
    "function() do return # end end",
    "function() if t then return # end end",
    "function() while t do repeat return # until t end end",
    "function() for i in t do return # end end",
];

/// Each calls `f` again through another function of the interpreter.
const LUA_RECURSIONS: [&str; 9] = [
    "pcall(f)",
    "xpcall(error, f)",
    "coroutine.wrap(f)()",
    "coroutine.resume(coroutine.create(f))",
    "pcall(string.gsub, 'a', '.', f)",
    "string.gsub('a', '.', setmetatable({}, {__index = f}))",
    "table.sort({1, 2}, f)",
    "tostring(setmetatable({}, {__tostring = f}))",
    "local _ = setmetatable({}, {__concat = f}) .. ''",
];

#[tokio::test(flavor = "multi_thread")]
async fn nested_scripts_and_patterns_end_no_node() {
    let operator = Operated::start_empty(with_redis(1)).await;
    let mut redis = operator.cluster.redis(NODE).await;
    let mut eval = async |source: String| {
        let reply = redis.call(&["EVAL", &source, "0"]).await;
        reply.unwrap_or_else(|error| panic!("{source:.200}: {error}")).text()
    };
    let mut random = fastrand::Rng::with_seed(1);
    for form in LUA_FORMS {
        for depth in [40, 60, 95, 190, 1000] {
            let mut expression = "1".to_owned();
            for _ in 0..depth {
                let other = LUA_FORMS[random.usize(..LUA_FORMS.len())];
                expression =
                    if random.u8(..8) == 0 { other } else { form }.replace('#', &expression);
            }
            let reply = eval(format!("local t if t then t = {expression} end return 7")).await;
            assert!(
                reply == "7" || reply.contains("Error compiling"),
                "{depth} of {form}: {reply}"
            );
        }
    }
    // The compiler calls itself for each target of an assignment, and does not count that as a level.
    let assignments = (1..95).fold(String::new(), |inner, level| {
        format!("{}a = function() {inner} end", "a,".repeat(2 * level))
    });
    assert_eq!(eval(format!("local a {assignments} return 7")).await, "7");

    for again in LUA_RECURSIONS {
        // The deepest levels also run what needs the most stack by itself.
        let source = format!(
            "local depth = 0
             local function f()
               depth = depth + 1
               if depth > 185 then
                 pcall(string.find, '', ('a?'):rep(300))
                 pcall(redis.call, 'GET', 'k')
                 pcall(cjson.decode, ('['):rep(2000))
               end
               {again}
             end
             pcall(f)
             return depth"
        );
        let reply = eval(source).await;
        assert!(matches!(reply.parse(), Ok(186..=200)), "{again}: {reply}");
    }
    for (end, expected) in [
        ("return t", "32 levels"),
        ("cjson.encode(t)", "excessive nesting"),
        ("collectgarbage() return 'collected'", "collected"),
    ] {
        let reply = eval(format!("local t for i = 1, 5e4 do t = {{t}} end {end}")).await;
        assert!(reply.contains(expected), "{end}: {reply}");
    }

    assert_eq!(redis.run(&format!("SET {} 1", "a".repeat(1000))).await, Reply::ok());
    for part in ["*a", "[", "*?", "\\"] {
        let keys = |count| format!("KEYS {}b", part.repeat(count));
        assert_eq!(redis.run(&keys(120)).await.text(), "[]", "{part}");
        assert!(redis.run(&keys(100_000)).await.is_error("pattern"), "{part}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn console_refuses_a_nested_request() {
    let operator = Operated::start_empty(ClusterOptions { certs: None, ..with_redis(1) }).await;
    let address = operator.cluster.process(Member::Meta(0)).http();
    let columns = "NESTED''COLUMNS(".repeat(1000);
    for (sql, why) in [
        (nested("[", "", "]", 40_000), "400 Bad Request"),
        (format!("\"SELECT 1 FROM JSON_TABLE(a,'' COLUMNS({columns}\""), "too deeply"),
    ] {
        let body = format!(r#"{{"sql":{sql}}}"#);
        let headers = format!(
            "host: {address}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n",
            body.len()
        );
        let mut socket = TcpStream::connect(address).unwrap();
        write!(socket, "POST /api/query HTTP/1.0\r\n{headers}\r\n{body}").unwrap();
        let response = read_to_string(socket).unwrap();
        assert!(response.contains(why), "{response}");
    }
}
