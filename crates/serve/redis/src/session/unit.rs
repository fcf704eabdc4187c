//! Commands that use data, and the blocks that consist of them.

use crate::command::{Script, SessionCommand};
use crate::data::{Ops, Plan};
use crate::resp::Reply;

/// A command that uses data.
pub(super) enum Work {
    Plan(Plan),
    /// With the number of its database.
    Script(u8, Script),
}

impl Work {
    /// Its operations, if no row of it can decide about another.
    pub fn as_ops(&self) -> Option<&Ops> {
        if let Self::Plan(Plan::Ops(ops)) = self { Some(ops) } else { None }
    }
}

/// Where an element of the reply to `EXEC` comes from.
pub(super) enum Element {
    Known(Reply),
    Work,
    /// Runs after the commit, because it cannot be undone.
    Session(SessionCommand),
}

/// What one request executes atomically.
pub(super) enum Unit {
    Command(Work),
    /// A block that watches nothing, and has no [`Element::Session`].
    Block(Vec<Work>, Vec<Element>),
}

impl Unit {
    pub fn work(&self) -> &[Work] {
        match self {
            Self::Command(work) => std::slice::from_ref(work),
            Self::Block(work, _) => work,
        }
    }

    pub fn is_block(&self) -> bool {
        matches!(self, Self::Block(..))
    }

    /// Its commands that ranges can evaluate.
    pub fn ops(&self) -> impl Iterator<Item = &Ops> {
        self.work().iter().filter_map(Work::as_ops)
    }

    /// Whether it needs no draft.
    pub fn has_only_ops(&self) -> bool {
        self.work().iter().all(|work| work.as_ops().is_some())
    }

    pub fn only_reads(&self) -> bool {
        self.work().iter().all(|work| work.as_ops().is_some_and(|ops| !ops.writes()))
    }

    /// The script, if it is nothing else.
    pub fn as_script(&self) -> Option<&Script> {
        if let Self::Command(Work::Script(_, script)) = self { Some(script) } else { None }
    }

    /// Its reply, from those of its work.
    pub fn reply(&self, replies: &mut impl Iterator<Item = Reply>) -> Reply {
        let Self::Block(_, elements) = self else {
            return replies.next().expect("each command has a reply");
        };
        let reply = |element: &Element| match element {
            Element::Known(reply) => Some(reply.clone()),
            Element::Work | Element::Session(_) => replies.next(),
        };
        Reply::Array(elements.iter().filter_map(reply).collect())
    }
}

/// The reply to `EXEC` if the block was not executed because of `error`.
pub(super) fn aborted(error: &Reply) -> Reply {
    let Reply::Error(text) = error else { return error.clone() };
    let text = String::from_utf8_lossy(text);
    Reply::error(format!(
        "EXECABORT Transaction discarded because of: {}",
        text.trim_start_matches("ERR ")
    ))
}
