//! Runs requests through parser, evaluator and shape, on rows in memory.

use super::parsed::{Command, Data, Eval, Parsed, Script, SessionCommand, Source, Span};
use super::table::{TABLE, lookup};
use super::{pattern, syntax};
use crate::resp::{Reply, Version};
use bytes::Bytes;
use isotherm_types::Timestamp;
use isotherm_types::limits::{TTL_MS_MAX, VALUE_BYTES_MAX};
use isotherm_values::{Change, Stored};
use std::collections::BTreeMap;

const NOW: Timestamp = Timestamp::from_physical_ms(1_800_000_000_000);

pub(super) fn recorded() -> impl Iterator<Item = (&'static str, &'static str)> {
    include_str!("replies.txt").lines().filter_map(|line| line.split_once(" => "))
}

pub(super) fn split(line: &[u8]) -> Vec<Bytes> {
    let word =
        |word: &[u8]| if word == b"''" { Bytes::new() } else { Bytes::copy_from_slice(word) };
    line.split(|byte| *byte == b' ').map(word).collect()
}

fn parse(line: &str) -> Parsed {
    let args = split(line.as_bytes());
    lookup(&args)?.parse_for(&args, Version::Resp3)
}

fn show(reply: &Reply) -> String {
    fn list<'a>(sign: char, items: impl IntoIterator<Item = &'a Reply>) -> String {
        format!("{sign}[{}]", items.into_iter().map(show).collect::<Vec<_>>().join(" "))
    }
    match reply {
        Reply::Status(text) => format!("+{}", String::from_utf8_lossy(text)),
        Reply::Error(text) => format!("-{}", String::from_utf8_lossy(text)),
        Reply::Integer(number) => format!(":{number}"),
        Reply::Bulk(text) => format!("'{}'", text.escape_ascii()),
        Reply::Null => "_".to_owned(),
        Reply::Array(items) => list('*', items),
        Reply::Set(items) => list('~', items),
        Reply::Map(entries) => list('%', entries.iter().flat_map(|(name, value)| [name, value])),
        other => format!("{other:?}"),
    }
}

#[derive(Default)]
pub(super) struct Rows(BTreeMap<Bytes, Stored>);

impl Rows {
    /// Returns nothing for commands that need a session.
    pub(super) fn apply(&mut self, command: Parsed) -> Option<Reply> {
        let (ops, shape) = match command {
            Ok(Command::Reply(reply)) | Err(reply) => return Some(reply),
            Ok(Command::Data(Data::Ops { ops, shape })) => (ops, shape),
            Ok(_) => return None,
        };
        let mut results = Vec::new();
        for (key, op) in ops {
            assert_eq!(op.validate(), Ok(()), "{op:?}");
            let (change, result) = op.evaluate(self.0.get(&key), NOW);
            match change {
                Change::None => None,
                Change::Set(row) => self.0.insert(key, row),
                Change::Delete => self.0.remove(&key),
            };
            results.push(result);
        }
        Some(shape.reply(results))
    }

    pub(super) fn run(&mut self, line: &str) -> String {
        self.apply(parse(line)).as_ref().map_or_else(|| "needs a session".to_owned(), show)
    }
}

#[test]
fn replies_equal_those_recorded_from_redis() {
    let (mut rows, mut wrong) = (Rows::default(), Vec::new());
    for (request, expected) in recorded() {
        let reply = rows.run(request);
        if reply != expected {
            wrong.push(format!("{request}\n  Redis:    {expected}\n  Isotherm: {reply}"));
        }
    }
    assert!(recorded().count() > 150 && wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn other_commands_are_refused_as_unsupported() {
    for (request, beginning) in [
        ("LPUSH a b", "-ERR unknown command 'LPUSH', with args beginning with: 'a' 'b' "),
        ("\0get a", "-ERR unknown command '', "),
        ("client|id", "-ERR unknown command 'client|id', "),
        ("georadiusbymember_ro", "-ERR unknown command 'georadiusbymember_ro', "),
        ("config set a b", "-ERR unknown subcommand 'set'. Try CONFIG HELP."),
    ] {
        let reply = Rows::default().run(request);
        assert!(
            reply.starts_with(beginning) && reply.contains("Isotherm does not support"),
            "{reply}"
        );
    }
    assert!(lookup(&[]).is_err());
}

#[test]
fn every_entry_is_found_and_agrees_with_its_parser() {
    for spec in TABLE.all().filter(|spec| spec.subcommands.is_empty()) {
        let mut args = split(spec.name.to_ascii_uppercase().replace('|', " ").as_bytes());
        for n in 1..8 {
            assert_eq!(TABLE.find(&args).map(|found| found.name), Ok(spec.name));
            match spec.parse(&args) {
                Ok(Command::Data(Data::Ops { ops, .. })) => {
                    assert!(ops.iter().map(|(key, _)| key).eq(spec.keys(&args)), "{args:?}");
                    assert!(spec.writes || ops.iter().all(|(_, op)| op.is_read_only()), "{args:?}");
                }
                Ok(Command::Data(_)) => assert!(spec.writes, "{args:?}"),
                Ok(Command::Span(_)) => assert!(!spec.in_multi, "{args:?}"),
                _ => {}
            }
            args.push(Bytes::from(n.to_string()));
        }
    }
    let open: Vec<&str> =
        TABLE.all().filter(|spec| spec.before_auth).map(|spec| spec.name).collect();
    assert_eq!(open, ["hello", "auth", "quit", "reset"]);
}

#[test]
fn options_are_read_in_any_order_and_case() {
    let (version, auth) = (Some(Version::Resp3), Some(("u".into(), "t".into())));
    let hello = SessionCommand::Hello { version, auth, name: Some("n".into()) };
    assert_eq!(parse("hello 3 SetName n auth u t"), Ok(Command::Session(hello)));
    let scan =
        Span::Scan { cursor: 7, pattern: Some("A*".into()), count: 3, kind: Some("hash".into()) };
    assert_eq!(parse("scan 7 TYPE HASH count 3 match A*"), Ok(Command::Span(scan)));
    let source = Source::Digest("a".repeat(40).into());
    let eval = Eval { source, keys: split(b"k"), args: split(b"x y"), read_only: true };
    assert_eq!(
        parse(&format!("evalsha_ro {} 1 k x y", "A".repeat(40))),
        Ok(Command::Script(Script::Eval(eval)))
    );
    let total = Span::Aggregate {
        prefix: "p".into(),
        functions: "sum".into(),
        value: Some("v".into()),
        group_by: Some("g".into()),
        condition: Some("w".into()),
        at: Some(5),
    };
    assert_eq!(
        parse("ISO.AGGREGATE p sum at 5 WHERE w groupby g value v"),
        Ok(Command::Span(total))
    );
    for options in ["where a where b", "value", "at -1", "limit 1"] {
        assert!(parse(&format!("iso.aggregate p sum {options}")).is_err(), "{options}");
    }
}

#[test]
fn bounded_add_takes_each_option_once_and_writes_nothing_after_an_error() {
    let mut rows = Rows::default();
    for (request, beginning) in [
        ("iso.add k 5 Px 1000 max 5 MIN 5", ":5"),
        ("iso.add k 1 max 5", "-BOUND the sum would be above the maximum"),
        ("iso.add k -6 min 0", "-BOUND the sum would be below the minimum"),
        ("iso.add k 9223372036854775807", "-ERR increment or decrement would overflow"),
        ("iso.add k", "-ERR wrong number of arguments"),
        ("iso.add k 1.5", "-ERR value is not an integer"),
        ("iso.add k 1 max x", "-ERR value is not an integer"),
        ("iso.add k 1 min", "-ERR syntax error"),
        ("iso.add k 1 min 0 min 0", "-ERR syntax error"),
        ("iso.add k 1 ex 1", "-ERR syntax error"),
        ("iso.add k 1 min 7 max 6", "-ERR the minimum is above the maximum"),
        ("iso.add k 1 px 0", "-ERR invalid expire time in 'iso.add' command"),
    ] {
        let reply = rows.run(request);
        assert!(reply.starts_with(beginning), "{request}: {reply}");
    }
    assert_eq!([rows.run("get k"), rows.run("pttl k")], ["'5'", ":1000"]);
}

#[test]
fn every_argument_after_params_is_a_value() {
    for (options, at, values) in [
        ("", None, &[][..]),
        (" params", None, &[]),
        (" At 5 Params a", Some(5), &["a"]),
        (" PARAMS AT 5 PARAMS", None, &["AT", "5", "PARAMS"]),
    ] {
        let parameters = values.iter().copied().map(Bytes::from).collect();
        let query = Span::Query { sql: "q".into(), parameters, at };
        assert_eq!(parse(&format!("ISO.QUERY q{options}")), Ok(Command::Span(query)));
    }
    for options in ["at", "at -1", "at 1 at 2", "from t"] {
        assert!(parse(&format!("iso.query q {options}")).is_err(), "{options}");
    }
}

#[test]
fn requests_above_a_limit_are_refused_and_write_nothing() {
    let mut rows = Rows::default();
    rows.run("setrange s 512 x");
    rows.run(&format!("hset h f {}", "x".repeat(1000)));
    for (request, limit) in [
        (format!("mset a 1 b {}", "x".repeat(VALUE_BYTES_MAX + 1)), "maximum allowed size"),
        (format!("hset a f {}", "x".repeat(VALUE_BYTES_MAX)), "1048576"),
        (format!("keys *{}", "a".repeat(257)), "256"),
        (format!("client setname {}", "a".repeat(1025)), "1024"),
        (format!("command docs{}", " set".repeat(129)), "128"),
        (format!("config get{}", " save".repeat(129)), "128"),
        ("lcs s s".to_owned(), "262144"),
        ("hrandfield h -10001".to_owned(), "10000"),
        ("hrandfield h -200 withvalues".to_owned(), "131072"),
    ] {
        let reply = rows.run(&request);
        assert!(reply.starts_with("-ERR") && reply.contains(limit), "{limit}: {reply}");
    }
    assert_eq!(rows.run("exists a b"), ":0");
}

#[test]
fn time_to_live_above_the_limit_is_shortened() {
    let mut rows = Rows::default();
    assert_eq!(rows.run("set k v ex 9999999999"), "+OK");
    assert_eq!(rows.run("pttl k"), format!(":{TTL_MS_MAX}"));
}

#[test]
fn random_fields_with_values_are_flat_in_resp2() {
    let mut rows = Rows::default();
    rows.run("hset h f 1");
    let args = split(b"hrandfield h -2 withvalues");
    let reply = rows.apply(lookup(&args).and_then(|spec| spec.parse_for(&args, Version::Resp2)));
    assert_eq!(show(&reply.expect("a reply")), "*['f' '1' 'f' '1']");
}

#[test]
fn syntax_becomes_the_arguments_of_command_docs() {
    assert_eq!(
        show(&syntax::arguments("key [key ...] [A|B c]")),
        "*[%['name' 'key' 'type' 'key' 'flags' ~[+multiple]] \
         %['name' 'a_b_c' 'type' 'oneof' 'flags' ~[+optional] 'arguments' *[\
         %['name' 'a' 'type' 'pure-token' 'token' 'A'] %['name' 'b_c' 'type' 'block' 'arguments' *[\
         %['name' 'b' 'type' 'pure-token' 'token' 'B'] %['name' 'c' 'type' 'string']]]]]]"
    );
    let docs = Rows::default().run("command docs");
    assert!(
        TABLE.all().all(|spec| docs.contains(&format!("'{}' %['summary'", spec.name))),
        "{docs}"
    );
}

#[test]
fn pattern_with_many_stars_ends() {
    let stars = "*a".repeat(100) + "b";
    assert!(!pattern::matches(stars.as_bytes(), &[b'a'; 4096]));
}

#[test]
fn literal_prefix_ends_at_the_first_wildcard() {
    for (glob, prefix) in [("a:*b", "a:"), (r"a\*b?", "a*b"), ("[a]", ""), (r"a\", r"a\")] {
        assert_eq!(pattern::literal_prefix(glob.as_bytes()), prefix.as_bytes(), "{glob}");
    }
}
