//! `LCS`: the longest common subsequence of two strings.

use super::arguments::{integer, is};
use super::errors::bad_syntax;
use crate::resp::Reply;
use bytes::Bytes;

/// Largest product of the two lengths. The work is done on a thread that also serves other clients.
const CELLS_MAX: usize = 512 * 512;

/// The options are read only here, because a wrong type wins over a wrong option.
pub(super) fn reply(a: &[u8], b: &[u8], mut options: &[Bytes]) -> Result<Reply, Reply> {
    let (mut only_length, mut indexes, mut with_lengths, mut shortest) = (false, false, false, 0);
    while let Some((option, rest)) = options.split_first() {
        options = rest;
        match rest {
            _ if is(option, "len") => only_length = true,
            _ if is(option, "idx") => indexes = true,
            _ if is(option, "withmatchlen") => with_lengths = true,
            [length, rest @ ..] if is(option, "minmatchlen") => {
                shortest = integer(length)?;
                options = rest;
            }
            _ => return Err(bad_syntax()),
        }
    }
    if only_length && indexes {
        return Err(Reply::error(
            "ERR If you want both the length and indexes, please just use IDX.",
        ));
    }
    if a.len().saturating_mul(b.len()) > CELLS_MAX {
        return Err(Reply::error(format!(
            "ERR the product of the two lengths exceeds {CELLS_MAX}; compare the strings in the client"
        )));
    }
    let common = positions(a, b);
    let number = |n: usize| Reply::Integer(n as i64);
    if only_length {
        return Ok(number(common.len()));
    }
    if !indexes {
        return Ok(Reply::Bulk(common.iter().rev().map(|(i, _)| a[*i]).collect()));
    }
    let runs = common.chunk_by(|later, earlier| *later == (earlier.0 + 1, earlier.1 + 1));
    let runs = runs.filter(|run| run.len() as i64 >= shortest).map(|run| {
        let ending_at = |end: usize| Reply::Array(vec![number(end + 1 - run.len()), number(end)]);
        let mut parts = vec![ending_at(run[0].0), ending_at(run[0].1)];
        if with_lengths {
            parts.push(number(run.len()));
        }
        Reply::Array(parts)
    });
    let runs = Reply::Array(runs.collect());
    Ok(Reply::Map(vec![(Reply::bulk("matches"), runs), (Reply::bulk("len"), number(common.len()))]))
}

/// Where each byte of the subsequence is in `a` and `b`, the last byte first.
fn positions(a: &[u8], b: &[u8]) -> Vec<(usize, usize)> {
    let cell = |i: usize, j: usize| i * (b.len() + 1) + j;
    let mut lengths = vec![0_u16; cell(a.len(), b.len()) + 1];
    for (i, x) in a.iter().enumerate() {
        for (j, y) in b.iter().enumerate() {
            lengths[cell(i + 1, j + 1)] = if x == y {
                lengths[cell(i, j)] + 1
            } else {
                lengths[cell(i, j + 1)].max(lengths[cell(i + 1, j)])
            };
        }
    }
    let (mut i, mut j, mut common) = (a.len(), b.len(), Vec::new());
    while i > 0 && j > 0 {
        if a[i - 1] == b[j - 1] {
            (i, j) = (i - 1, j - 1);
            common.push((i, j));
        } else if lengths[cell(i - 1, j)] > lengths[cell(i, j - 1)] {
            i -= 1;
        } else {
            j -= 1;
        }
    }
    common
}
