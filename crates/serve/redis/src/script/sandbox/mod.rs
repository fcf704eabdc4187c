//! Runs one script on the current thread, within limits. Interpreters are reused, but only by one user, and only by
//! scripts that cannot change them. So nothing that a script changes can reach another run.
//!
//! | module | what |
//! |---|---|
//! | `interpreter`, `pool` | runs scripts, and keeps interpreters between runs |
//! | `confined` | decides whether a script can change its interpreter |
//! | `budget` | the limits of a run |
//! | `convert` | replies and commands |
//! | `library` | the globals of a script |
//! | `matcher`, `replace`, `json`, `bit`, `log` | its functions in Rust |
//! | `arguments`, `errors`, `number` | what these functions have in common |

mod arguments;
mod bit;
mod budget;
mod confined;
mod convert;
mod errors;
mod interpreter;
mod json;
mod library;
mod log;
mod matcher;
mod number;
mod pool;
mod replace;
#[cfg(test)]
mod tests;

pub(super) use budget::{CPU_TIME_MAX, CUT_OFF, MEMORY_BYTES_MAX};
pub(super) use convert::{COPY_BYTES_MAX, ELEMENT_BYTES};
pub(super) use library::digest;

use super::shares::User;
use crate::command::lookup;
use crate::resp::Reply;
use budget::Budget;
use bytes::Bytes;
use interpreter::{Interpreter, Outcome};
use pool::Pool;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::{Duration, Instant};

static POOL: Pool = Pool::new();

/// Lowers the memory of the idle interpreters of this process.
pub(super) fn limit_idle(bytes: usize) {
    POOL.limit(bytes);
}

/// A script with its input.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Call {
    pub(super) source: Bytes,
    pub(super) keys: Vec<Bytes>,
    pub(super) args: Vec<Bytes>,
    pub(super) read_only: bool,
}

impl Call {
    /// Its size in memory, which is more than its encoded size.
    pub(super) fn size_bytes(&self) -> usize {
        let words = self.keys.iter().chain(&self.args).chain([&self.source]);
        words.map(|word| ELEMENT_BYTES + word.len()).sum()
    }
}

/// Executes the commands of a script. `Err` is a reason to cut it off.
pub(super) type Commands<'a> = dyn FnMut(Vec<Bytes>) -> Result<Reply, String> + 'a;

/// Checks that `source` compiles.
pub(super) fn check(source: &[u8]) -> Result<(), Reply> {
    interpreter::check(source).map_err(|error| Reply::error(convert::message(&error)))
}

/// Runs a script. After `Ok` its writes count, also if it ended with an error of its own, as in Redis. After `Err`
/// the caller has to discard them.
pub(super) fn run(
    user: &User,
    call: &Call,
    cpu_time: Duration,
    deadline: Instant,
    commands: &mut Commands<'_>,
) -> Result<Reply, Reply> {
    run_with(&POOL, user, call, Budget::new(cpu_time, deadline), commands)
}

fn run_with(
    pool: &Pool,
    user: &User,
    call: &Call,
    budget: Budget,
    commands: &mut Commands<'_>,
) -> Result<Reply, Reply> {
    let (mut was_denied, mut denied_write) = (false, None);
    let mut observed = |words: Vec<Bytes>| -> Result<Reply, String> {
        let writes = lookup(&words).is_ok_and(|spec| spec.writes);
        let reply = commands(words)?;
        was_denied |= is_denial(&reply);
        if writes && is_denial(&reply) {
            denied_write = Some(reply.clone());
        }
        Ok(reply)
    };
    let (budget, interpreter) = match pool.take(user) {
        Some(idle) => (idle.renew(budget), Ok(idle)),
        None => {
            let budget = Arc::new(budget);
            (budget.clone(), Interpreter::new(user, budget))
        }
    };
    let ended = interpreter.and_then(|mut interpreter| {
        let outcome = interpreter.evaluate(call, &mut observed)?;
        Ok((interpreter, outcome))
    });
    // The memory can also run out where the script cannot catch that, such as while its result is returned.
    if matches!(ended, Err(mlua::Error::MemoryError(_))) {
        budget.cut_off("it used too much memory");
    }
    // Once the interpreter is back in the pool, its budget belongs to the next run.
    if let Some(message) = budget.stopped() {
        return Err(Reply::NotApplied(message.into()));
    }
    let reply = match ended {
        Ok((interpreter, Outcome::Returned(reply))) => {
            pool.put(interpreter);
            reply
        }
        Ok((_, Outcome::Raised(reply))) => reply,
        Err(error) => return Err(Reply::error(convert::message(&error))),
    };
    // As after any other command, this error means that nothing was written.
    if was_denied && is_denial(&reply) {
        return Err(reply);
    }
    // A script that ignores the error would commit half of its writes.
    denied_write.map_or(Ok(reply), Err)
}

fn is_denial(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with(b"NOPERM"))
}
