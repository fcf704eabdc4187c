#![allow(clippy::unwrap_used)]

use super::parse::read;
use super::words::split;
use crate::failure::{REFUSED, USAGE};
use crate::text::Encoding;
use isotherm_client::Action;
use isotherm_fuzz::fuzz;
use isotherm_types::Timestamp;
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

fn samples() -> Vec<(&'static str, Action)> {
    vec![
        ("check k v", Action::check_value("k", "v")),
        ("check k '--absent'", Action::check_value("k", "--absent")),
        ("check --absent k", Action::check_absent("k")),
        ("check k --written-at \"7\"", Action::check_written_at("k", Timestamp(7))),
        ("\tget  a#b # it's a comment", Action::get("a#b")),
        ("put 'a b' '' --ttl 1min", Action::put("a b", "").ttl(MINUTE)),
        (r#"put k {"a":"\n"}"#, Action::put("k", r#"{"a":"\n"}"#)),
        (r#"put k "a \"b\"\n\u00e4""#, Action::put("k", "a \"b\"\n\u{e4}")),
        ("delete '#'", Action::delete("#")),
        ("add k -5 --min -1 --max=+9", Action::add("k", -5).min(-1).max(9)),
        ("expire k 60s", Action::expire("k", MINUTE)),
        ("persist k", Action::persist("k")),
    ]
}

#[test]
fn operations_are_read_with_quotes_comments_crlf_and_a_byte_order_mark() {
    for (line, action) in samples() {
        let text = format!("\u{feff}# note\r\n\r\n{line}\r\n");
        let operations = read(text.as_bytes(), Encoding::Text).unwrap();
        let found: Vec<_> = operations.into_iter().map(|op| (op.line, op.action)).collect();
        assert_eq!(found, [(3, action)], "{line}");
    }
    let hex = read(&b"add 6b 10"[..], Encoding::Hex).unwrap();
    assert_eq!(hex[0].action, Action::add("k", 10));
}

#[test]
fn mistakes_are_named_with_their_line() {
    for (line, why) in [
        ("set k v", "\"set\" is no operation"),
        ("--min 0", "\"--min\" is no operation"),
        ("put k two words", "put takes KEY VALUE"),
        ("put k #fff", "begins with #"),
        ("put '' v", "the key is empty"),
        ("put k 'v", "not closed"),
        ("put k \"v\"w", "a space must follow"),
        ("put k v --ttl", "no time to live"),
        ("put k v --ttl 0s", "from 1ms to 100years"),
        ("delete k --ttl 1s", "unexpected \"--ttl\""),
        ("check k", "check takes"),
        ("check k v --absent", "unexpected \"--absent\""),
        ("check k --absent=false", "takes no value"),
        ("check k --written-at now", "the ts of a read"),
        ("add k 1.5", "N must be a 64-bit integer"),
        ("add k 1 --min", "--min must be"),
        ("add k 1 --min 0 --min 1", "unexpected \"--min\""),
        ("add k 1 --min 2 --max 1", "--min is above --max"),
        ("# note\rcheck k v", "control character"),
    ] {
        let failure = read(format!("get k\n{line}").as_bytes(), Encoding::Text).unwrap_err();
        let is_named = failure.message.starts_with("line 2: ") && failure.message.contains(why);
        assert!(failure.code == USAGE && is_named, "{line}: {failure:?}");
    }
}

#[test]
fn first_line_beyond_a_limit_and_endless_input_are_refused() {
    let keys: Vec<_> = (0..1001).map(|n| format!("get {n}")).collect();
    for (text, start) in [
        ("get k\n".repeat(2001), "line 2001: "),
        (keys.join("\n"), "line 1001: "),
        (format!("put k {}\n", "v".repeat(800_000)).repeat(3), "line 3: "),
        (format!("get {}", "k".repeat(4097)), "line 1: "),
    ] {
        let failure = read(text.as_bytes(), Encoding::Text).unwrap_err();
        assert!(failure.code == REFUSED && failure.message.starts_with(start), "{failure:?}");
    }
    assert_eq!(read(std::io::repeat(b'\n'), Encoding::Text).unwrap_err().code, REFUSED);
}

#[test]
fn any_input_is_refused_briefly_or_read_and_can_be_quoted() {
    fuzz("transaction", samples().into_iter().map(|(line, _)| line), |input| {
        match read(input, Encoding::Text) {
            Ok(operations) => assert!(operations.iter().all(|op| !op.action.key().is_empty())),
            Err(failure) => assert!(failure.message.len() < 500, "{failure:?}"),
        }
        let text = String::from_utf8_lossy(input).into_owned();
        let quoted = serde_json::to_string(&text).unwrap();
        assert_eq!(split(&quoted).unwrap().operands, [text]);
    });
}
