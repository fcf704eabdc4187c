//! Examples of requests and replies.

use super::{Parser, ProtocolError, Reply, Version};
use bytes::Bytes;

fn first(input: &str, is_authenticated: bool) -> Result<Option<Vec<Bytes>>, ProtocolError> {
    Parser::default().parse(&mut input.as_bytes(), is_authenticated)
}

#[test]
fn arrays_and_inline_commands_are_split_into_arguments() {
    for (input, words) in [
        ("*3\r\n$3\r\nSET\r\n$0\r\n\r\n$2\r\n\r\n\r\n", vec!["SET", "", "\r\n"]),
        ("*-5\r\n*0\r\n\r\nPING\n", vec!["PING"]),
        (" ECHO\ta\"b c\" '' \r\n", vec!["ECHO", "ab c", ""]),
        ("\"\\x41\\xZ\\q\\a\" 'a\\'\\n'\n", vec!["AxZq\x07", "a'\\n"]),
        ("SET version HTTP/1.1\n", vec!["SET", "version", "HTTP/1.1"]),
    ] {
        let words: Vec<Bytes> = words.into_iter().map(Bytes::from).collect();
        assert_eq!(first(input, true), Ok(Some(words)), "{input:?}");
    }
}

#[test]
fn malformed_and_oversized_requests_are_refused() {
    let long = "a".repeat(65_537);
    for (input, error) in [
        ("*01\r\n", ProtocolError::Count),
        ("*131073\r\n", ProtocolError::TooManyArguments),
        ("*1\r\n$-1\r\n", ProtocolError::Length),
        ("*2\r\n$1\r\na\r\n$8388608\r\n", ProtocolError::TooManyBytes),
        ("*1\r\n*1\r\n", ProtocolError::NotAString('*')),
        ("*1\r\n$1\r\nab\r\n", ProtocolError::Unterminated),
        ("ECHO \"a\n", ProtocolError::Quotes),
        ("ECHO 'a'b\n", ProtocolError::Quotes),
        ("GET / HTTP/1.1\r\n", ProtocolError::Http),
        ("host: a\r\n", ProtocolError::Http),
        (long.as_str(), ProtocolError::LongLine("inline request")),
    ] {
        assert_eq!(first(input, true), Err(error), "{input:.40}");
    }
}

#[test]
fn requests_before_authentication_must_be_small() {
    for input in ["*11\r\n", "*1\r\n$16385\r\n", "a".repeat(16_385).as_str()] {
        assert_eq!(first(input, true), Ok(None), "{input:.40}");
        assert!(first(input, false).is_err(), "{input:.40}");
    }
}

#[test]
fn announced_lengths_allocate_nothing() {
    let mut parser = Parser::default();
    assert_eq!(parser.parse(&mut b"*131072\r\n$8388608\r\nabc".as_slice(), true), Ok(None));
    assert!(parser.size_bytes() < 1024, "{}", parser.size_bytes());
}

#[test]
fn replies_are_encoded_for_each_version() {
    for (reply, old, new) in [
        (Reply::error("ERR a\r\n+b"), "-ERR a  +b\r\n", "-ERR a  +b\r\n"),
        (Reply::NullArray, "*-1\r\n", "_\r\n"),
        (Reply::Set(vec![Reply::Integer(-3)]), "*1\r\n:-3\r\n", "~1\r\n:-3\r\n"),
        (
            Reply::Map(vec![(Reply::ok(), Reply::Null)]),
            "*2\r\n+OK\r\n$-1\r\n",
            "%1\r\n+OK\r\n_\r\n",
        ),
        (Reply::Double(10.0), "$2\r\n10\r\n", ",10\r\n"),
        (Reply::Bool(false), ":0\r\n", "#f\r\n"),
        (Reply::Text("a".into()), "$1\r\na\r\n", "=5\r\ntxt:a\r\n"),
    ] {
        for (version, expected) in [(Version::Resp2, old), (Version::Resp3, new)] {
            let mut out = Vec::new();
            reply.encode(version, &mut out);
            assert_eq!(String::from_utf8_lossy(&out), expected);
            assert!(out.len() <= reply.size_bytes());
        }
    }
}
