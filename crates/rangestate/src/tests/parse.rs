//! Reads the values, operations and requests of a script.

use crate::command::{WriteOp, WriteRequest};
use crate::ops::{Cas, CasRemove, Delete, Incr, Op, Put, RemoveVersion};
use bytes::Bytes;
use isotherm_types::{REQUEST_SEQ, SessionId, Timestamp, WriteId};
use std::str::FromStr;

pub fn number<T: FromStr>(word: &str) -> T {
    word.parse().unwrap_or_else(|_| panic!("`{word}` is not a valid number"))
}

/// Removes the word `name=NUMBER`, and returns its number.
pub fn option<T: FromStr>(words: &mut Vec<&str>, name: &str) -> Option<T> {
    let prefix = format!("{name}=");
    let at = words.iter().position(|word| word.starts_with(&prefix))?;
    Some(number(&words.remove(at)[prefix.len()..]))
}

/// An option that is a timestamp.
pub fn time(words: &mut Vec<&str>, name: &str) -> Option<Timestamp> {
    option(words, name).map(Timestamp::from_physical_ms)
}

pub fn bytes(word: &str) -> Bytes {
    match word.split_once('*') {
        Some((text, times)) => text.repeat(number(times)).into(),
        None => word.trim_matches('"').to_owned().into(),
    }
}

fn optional(word: &str) -> Option<Bytes> {
    (word != "-").then(|| bytes(word))
}

pub fn op(words: &[&str]) -> Op {
    let key = bytes(words[1]);
    match *words {
        ["put", _, value] => Op::Put(Put { key, value: bytes(value) }),
        ["delete", _] => Op::Delete(Delete { key }),
        ["cas", _, old, new] => Op::Cas(Cas { key, expected: optional(old), value: bytes(new) }),
        ["incr", _, by] => Op::Incr(Incr { key, by: number(by) }),
        ["cas_remove", _, old] => Op::CasRemove(CasRemove { key, expected: optional(old) }),
        ["remove_version", _, ms] => {
            Op::RemoveVersion(RemoveVersion { key, ts: Timestamp::from_physical_ms(number(ms)) })
        }
        _ => panic!("unknown operation {words:?}"),
    }
}

fn numbered_op(words: &[&str]) -> WriteOp {
    match words[0].strip_suffix(':') {
        Some(position) => WriteOp { number: Some(number(position)), write: op(&words[1..]) },
        None => op(words).into(),
    }
}

/// The requests of the entry at `now`.
pub fn requests(words: &[&str], now: Timestamp) -> Vec<WriteRequest> {
    let mut requests = Vec::new();
    for (unused_seq, words) in (now.get()..).zip(words.split(|word| *word == "|")) {
        let mut words = words.to_vec();
        let (session, seq) = match option(&mut words, "id") {
            Some(id) => (SessionId { issuer: 2, number: id }, REQUEST_SEQ),
            None => (
                SessionId { issuer: 1, number: option(&mut words, "session").unwrap_or(1) },
                option(&mut words, "seq").unwrap_or(unused_seq),
            ),
        };
        let lowest_outstanding_seq = option(&mut words, "outstanding").unwrap_or(0);
        let issued_at = time(&mut words, "issued").unwrap_or(now);
        let id = WriteId { session, seq, lowest_outstanding_seq, issued_at };
        requests.push(WriteRequest::new(id, words.split(|word| *word == ",").map(numbered_op)));
    }
    requests
}
