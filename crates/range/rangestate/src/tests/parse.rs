//! Reads the values, operations and requests of a script.

use crate::command::{WriteOp, WriteRequest};
use crate::ops::{
    Add, Cas, CasRemove, Check, Delete, Expected, Get, Incr, Op, Put, RemoveVersion, SetExpiry,
    Value,
};
use crate::txn::{Age, Attempt, AttemptId, GuardFailure, GuardReason, Position, TxnOp, TxnStep};
use bytes::Bytes;
use isotherm_types::{Expiry, REQUEST_SEQ, SessionId, TRANSACTION_SEQ, Timestamp, WriteId};
use isotherm_values::{Deadline, ExpireIf, Presence, ValueOp};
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
    let mut words = words.to_vec();
    let until = time(&mut words, "until").map(Expiry::At);
    let expiry = option(&mut words, "ttl").map(Expiry::AfterMs).or(until);
    let (min, max) = (option(&mut words, "min"), option(&mut words, "max"));
    let key = bytes(words[1]);
    match words[..] {
        ["ISO.ADD", _, by] => {
            let op = Box::new(ValueOp::Add { by: number(by), min, max, expiry });
            Op::Value(Value { key, op })
        }
        [name, ..] if name.starts_with(char::is_uppercase) => {
            Op::Value(Value { key, op: Box::new(value_op(&words, expiry)) })
        }
        ["expire", _] => Op::SetExpiry(SetExpiry { key, expiry }),
        ["get", _] => Op::Get(Get { key }),
        ["add", _, by] => Op::Add(Add { key, by: number(by), min, max, expiry }),
        ["check", _, "=", value] => Op::Check(Check {
            key,
            expected: optional(value).map_or(Expected::Absent, Expected::Value),
        }),
        ["check", _, "at", ms] => {
            let expected = Expected::WrittenAt(Timestamp::from_physical_ms(number(ms)));
            Op::Check(Check { key, expected })
        }
        _ => match (plain_op(&words), expiry) {
            (op, None) => op,
            (Op::Put(op), _) => Op::Put(Put { expiry, ..op }),
            (Op::Cas(op), _) => Op::Cas(Cas { expiry, ..op }),
            (Op::Incr(op), _) => Op::Incr(Incr { expiry, ..op }),
            (op, Some(_)) => panic!("{op:?} takes no deadline"),
        },
    }
}

fn value_op(words: &[&str], expiry: Option<Expiry>) -> ValueOp {
    match *words {
        ["GET", _] => ValueOp::Get,
        ["DEL", _] => ValueOp::Delete,
        ["GETDEL", _] => ValueOp::GetDelete,
        ["SET", _, value] => {
            let deadline = expiry.map_or(Deadline::Clear, Deadline::Set);
            ValueOp::Set { value: bytes(value), only_if: Presence::Any, deadline, get: false }
        }
        ["APPEND", _, part] => ValueOp::Append(bytes(part)),
        ["SETRANGE", _, offset, part] => {
            ValueOp::SetRange { offset: number(offset), value: bytes(part) }
        }
        ["INCRBY", _, by] => ValueOp::Incr(number(by)),
        ["INCRBYFLOAT", _, by] => ValueOp::IncrFloat(bytes(by)),
        ["EXPIRE", _, "GT"] => ValueOp::Expire {
            expiry: expiry.unwrap(),
            only_if: ExpireIf { gt: true, ..ExpireIf::default() },
        },
        ["HINCRBY", _, field, by] => ValueOp::HashIncr { field: bytes(field), by: number(by) },
        ["HDEL", _, field] => ValueOp::HashDelete(vec![bytes(field)]),
        _ => panic!("unknown operation {words:?}"),
    }
}

fn plain_op(words: &[&str]) -> Op {
    let key = bytes(words[1]);
    match *words {
        ["put", _, value] => Op::Put(Put { key, value: bytes(value), expiry: None }),
        ["delete", _] => Op::Delete(Delete { key }),
        ["cas", _, old, new] => {
            Op::Cas(Cas { key, expected: optional(old), value: bytes(new), expiry: None })
        }
        ["incr", _, by] => Op::Incr(Incr { key, by: number(by), expiry: None }),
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

/// The step that `words` describe, if they begin with the name of one.
fn step(words: &[&str]) -> Option<TxnStep> {
    let keys = |words: &[&str]| words.iter().copied().map(bytes).collect::<Vec<_>>();
    let (kind, n, mut words) = match words {
        ["sweep", listed @ ..] => return Some(TxnStep::Sweep { keys: keys(listed) }),
        ["remove", upto, listed @ ..] => {
            return Some(TxnStep::Remove {
                keys: keys(listed),
                upto: Timestamp::from_physical_ms(number(upto)),
            });
        }
        [kind @ ("prepare" | "commit" | "abort" | "resolve" | "forget"), n, rest @ ..] => {
            (*kind, number::<u64>(n), rest.to_vec())
        }
        _ => return None,
    };
    let attempt = Attempt {
        id: AttemptId(3, n),
        age: Age(Timestamp::ZERO, n),
        primary: option::<String>(&mut words, "primary").map_or_else(|| bytes("a"), Bytes::from),
        time_limit: time(&mut words, "limit").unwrap_or(Timestamp::from_physical_ms(10_000)),
    };
    let id: Option<u64> = option(&mut words, "id");
    let request = WriteId {
        session: SessionId { issuer: 2, number: id.unwrap_or(n) },
        seq: TRANSACTION_SEQ,
        lowest_outstanding_seq: 0,
        issued_at: time(&mut words, "issued").unwrap_or_default(),
    };
    let digest: u64 = option(&mut words, "digest").unwrap_or(0);
    let before = time(&mut words, "before");
    let commit = time(&mut words, "at").map(|ts| Position { ts, index: 0 });
    let failure = option(&mut words, "failed")
        .map(|number| GuardFailure { number, reason: GuardReason::Changed });
    let mut parts = words.split(|word| ["with", "want"].contains(word));
    let (first, second) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let ops = || -> Vec<TxnOp> {
        let ops = (0..).zip(first.split(|word| *word == ",").map(numbered_op));
        ops.map(|(at, op)| TxnOp { number: op.number.unwrap_or(at), op: op.write }).collect()
    };
    Some(match kind {
        "prepare" => TxnStep::Prepare { attempt, ops: ops() },
        "commit" => {
            let (ops, others) = (ops(), keys(second));
            TxnStep::Commit {
                attempt,
                request,
                digest,
                ops,
                others,
                before,
                wants_results: true,
                mark: Default::default(),
            }
        }
        "abort" => TxnStep::Abort { attempt, request: id.map(|_| request), digest, failure },
        "resolve" => {
            let results = second.iter().copied().map(number::<u32>).collect();
            TxnStep::Resolve { attempt: attempt.id, commit, keys: keys(first), results }
        }
        _ => TxnStep::Forget { records: vec![(attempt.primary, attempt.id)] },
    })
}

/// The requests of the entry at `now`.
pub fn requests(words: &[&str], now: Timestamp) -> Vec<WriteRequest> {
    let mut requests = Vec::new();
    for (unused_seq, words) in (now.get()..).zip(words.split(|word| *word == "|")) {
        if let Some(step) = step(words) {
            requests.push(WriteRequest::step(step));
            continue;
        }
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
