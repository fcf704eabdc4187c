//! Parses the commands for scripts.

use super::arguments::{integer, is_flush_mode, lower_case};
use super::parsed::{Command, Eval, Parsed, Script, Source};
use crate::resp::Reply;
use bytes::Bytes;

/// The length of a SHA-1 in hexadecimal.
const DIGEST_BYTES: usize = 40;

pub(super) fn eval_text(args: &[Bytes], read_only: bool) -> Parsed {
    eval(args, Source::Text(args[1].clone()), read_only)
}

pub(super) fn eval_digest(args: &[Bytes], read_only: bool) -> Parsed {
    if args[1].len() != DIGEST_BYTES {
        return Err(Reply::error("NOSCRIPT No matching script. Please use EVAL."));
    }
    eval(args, Source::Digest(lower_case(&args[1])), read_only)
}

fn eval(args: &[Bytes], source: Source, read_only: bool) -> Parsed {
    let Ok(count) = usize::try_from(integer(&args[2])?) else {
        return Err(Reply::error("ERR Number of keys can't be negative"));
    };
    let Some((keys, args)) = args[3..].split_at_checked(count) else {
        return Err(Reply::error("ERR Number of keys can't be greater than number of args"));
    };
    let (keys, args) = (keys.to_vec(), args.to_vec());
    Ok(Command::Script(Script::Eval(Eval { source, keys, args, read_only })))
}

pub(super) fn exists(args: &[Bytes]) -> Parsed {
    Ok(Command::Script(Script::Exists(args[2..].iter().map(|arg| lower_case(arg)).collect())))
}

pub(super) fn flush(args: &[Bytes]) -> Parsed {
    if !is_flush_mode(&args[2..]) {
        return Err(Reply::error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"));
    }
    Ok(Command::Script(Script::Flush))
}
