//! A step of a transaction between nodes: its stored form, which lacks the mark of a Commit, and before it that mark.

use bytes::Bytes;
use isotherm_codec::DecodeError;
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::Mark;

/// Begins a marked step, and is followed by the digest. No record begins with this byte.
const LOWERED: u8 = 0;

/// Only clusters whose nodes can all read a mark have declarations that give one.
pub fn encode(step: &TxnStep) -> Bytes {
    let stored = isotherm_codec::encode(step);
    match step.mark() {
        Mark::Lowered(digest) => [&[LOWERED][..], &digest.to_be_bytes(), &stored].concat().into(),
        Mark::Plain | Mark::Restored | Mark::Repeated => stored.into(),
    }
}

pub fn decode(sent: &[u8]) -> Result<TxnStep, DecodeError> {
    let marked = sent.strip_prefix(&[LOWERED]).and_then(<[u8]>::split_first_chunk::<8>);
    let mut step: TxnStep = isotherm_codec::decode(marked.map_or(sent, |(_, stored)| stored))?;
    if let (TxnStep::Commit { mark, .. }, Some((digest, _))) = (&mut step, marked) {
        *mark = Mark::Lowered(u64::from_be_bytes(*digest));
    }
    Ok(step)
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_rangestate::ops::{Delete, Op};
    use isotherm_rangestore::WriteRequest;
    use isotherm_txn::Transaction;

    #[test]
    fn commit_keeps_its_mark_and_a_plain_one_its_stored_form() {
        let request = WriteRequest::step(TxnStep::Sweep { keys: Vec::new() }).id;
        for mark in [Mark::Plain, Mark::Lowered(0), Mark::Lowered(u64::MAX - 1)] {
            let ops = vec![Op::Delete(Delete { key: "k".into() })];
            let step = Transaction { request, ops, wants_results: true, mark }.lone_commit();
            let sent = encode(&step);
            assert_eq!(sent == isotherm_codec::encode(&step), mark == Mark::Plain);
            assert_eq!(decode(&sent).ok(), Some(step));
        }
    }
}
