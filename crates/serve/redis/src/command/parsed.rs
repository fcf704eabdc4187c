//! Commands with checked arguments. Keys are those of the client, without the prefix of a database.

use super::shape::Shape;
use crate::resp::{Reply, Version};
use bytes::Bytes;
use isotherm_values::ValueOp;

/// A command, by what runs it.
#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    /// The reply depends on the arguments alone.
    Reply(Reply),
    /// Uses the keys that it names.
    Data(Data),
    /// Uses a span of keys.
    Span(Span),
    /// Runs or manages scripts.
    Script(Script),
    /// Uses the state of the connection or node.
    Session(SessionCommand),
}

/// An atomic command on named keys.
#[derive(Debug, Clone, PartialEq)]
pub enum Data {
    /// Operations that do not depend on each other's results.
    Ops {
        /// At least one, in order. A key can occur more than once.
        ops: Vec<(Bytes, ValueOp)>,
        /// Turns their results into the reply.
        shape: Shape,
    },
    /// `RENAME` and `RENAMENX`.
    Rename {
        /// The old key.
        from: Bytes,
        /// The new key.
        to: Bytes,
        /// Whether the new key must be absent.
        only_new: bool,
    },
    /// `MSETNX`, with keys and values.
    SetAllIfAbsent(Vec<(Bytes, Bytes)>),
}

/// A command on a span of keys.
#[derive(Debug, Clone, PartialEq)]
pub enum Span {
    /// `SCAN`.
    Scan {
        /// 0 for the first page.
        cursor: u64,
        /// The argument of `MATCH`.
        pattern: Option<Bytes>,
        /// At least 1; the parser sets no upper limit.
        count: usize,
        /// The argument of `TYPE`, in lower case. An unknown type matches no key.
        kind: Option<Bytes>,
    },
    /// `KEYS`, with its pattern.
    Keys(Bytes),
    /// `DBSIZE`.
    Size,
    /// `FLUSHDB` and `FLUSHALL`.
    Flush {
        /// Whether every database is meant.
        all: bool,
    },
    /// `ISO.AGGREGATE`. The texts are not parsed yet.
    Aggregate {
        /// The beginning of the keys.
        prefix: Bytes,
        /// Separated by commas.
        functions: String,
        /// The argument of `VALUE`.
        value: Option<String>,
        /// The argument of `GROUPBY`.
        group_by: Option<String>,
        /// The argument of `WHERE`.
        condition: Option<String>,
        /// The timestamp to read at.
        at: Option<u64>,
    },
    /// `ISO.QUERY`.
    Query {
        /// The statement, which is not parsed yet.
        sql: String,
        /// The values of `$1`, `$2` and so on.
        parameters: Vec<Bytes>,
        /// The timestamp to read at.
        at: Option<u64>,
    },
}

/// A command about scripts. Digests are in lower case.
#[derive(Debug, Clone, PartialEq)]
pub enum Script {
    /// `EVAL` and its variants.
    Eval(Eval),
    /// `SCRIPT LOAD`, with the text.
    Load(Bytes),
    /// `SCRIPT EXISTS`, with digests.
    Exists(Vec<Bytes>),
    /// `SCRIPT FLUSH`.
    Flush,
}

/// A call of a script.
#[derive(Debug, Clone, PartialEq)]
pub struct Eval {
    /// The script.
    pub source: Source,
    /// Its `KEYS`.
    pub keys: Vec<Bytes>,
    /// Its `ARGV`.
    pub args: Vec<Bytes>,
    /// Whether its writes are refused.
    pub read_only: bool,
}

/// How a call names its script.
#[derive(Debug, Clone, PartialEq)]
pub enum Source {
    /// Lua code.
    Text(Bytes),
    /// The SHA-1 of the code: 40 bytes in lower case.
    Digest(Bytes),
}

/// A command that the session runs itself. Names are printable ASCII without spaces, and can be empty.
#[derive(Debug, Clone, PartialEq)]
pub enum SessionCommand {
    /// `HELLO`.
    Hello {
        /// The protocol to switch to.
        version: Option<Version>,
        /// User and password.
        auth: Option<(Bytes, Bytes)>,
        /// The new name of the connection.
        name: Option<Bytes>,
    },
    /// `AUTH`.
    Auth {
        /// Absent in the form with one argument.
        user: Option<Bytes>,
        /// A token.
        password: Bytes,
    },
    /// `SELECT`, with a number below 16.
    Select(u8),
    /// `QUIT`.
    Quit,
    /// `RESET`.
    Reset,
    /// `CLIENT ID`.
    ClientId,
    /// `CLIENT INFO`.
    ClientInfo,
    /// `CLIENT GETNAME`.
    GetName,
    /// `CLIENT SETNAME`.
    SetName(Bytes),
    /// `CLIENT SETINFO`.
    SetInfo {
        /// `lib-name` or `lib-ver`, in lower case.
        name: Bytes,
        /// The name or version of the library.
        value: Bytes,
    },
    /// `INFO`, with sections.
    Info(Vec<Bytes>),
    /// `TIME`.
    Time,
    /// `MULTI`.
    Multi,
    /// `EXEC`.
    Exec,
    /// `DISCARD`.
    Discard,
    /// `WATCH`, with keys.
    Watch(Vec<Bytes>),
    /// `UNWATCH`.
    Unwatch,
}

pub(super) type Parsed = Result<Command, Reply>;

/// Applies `op` to the key that follows the name of the command.
pub(super) fn on_key(args: &[Bytes], op: ValueOp, shape: Shape) -> Parsed {
    // Refused here, it cannot fail the commands that share its transaction.
    op.validate().map_err(|reason| Reply::error(format!("ERR {reason}")))?;
    Ok(Command::Data(Data::Ops { ops: vec![(args[1].clone(), op)], shape }))
}

/// Applies `op` to every argument after the name of the command.
pub(super) fn on_each(args: &[Bytes], op: ValueOp, shape: Shape) -> Parsed {
    let ops = args[1..].iter().map(|key| (key.clone(), op.clone())).collect();
    Ok(Command::Data(Data::Ops { ops, shape }))
}

pub(super) fn in_session(command: SessionCommand) -> Parsed {
    Ok(Command::Session(command))
}
