//! `recover`: the ways out of the loss of quorums.

mod meta;
mod ranges;
mod restore_advice;

use crate::args::{Global, RecoverCommand};
use crate::failure::Failure;

pub async fn run(global: &Global, command: RecoverCommand) -> Result<(), Failure> {
    match command {
        RecoverCommand::Meta(args) => meta::run(global, args).await,
        RecoverCommand::Plan { file } => ranges::plan(global, &file).await,
        RecoverCommand::Apply { file, allow_empty, yes } => {
            ranges::apply(global, &file, allow_empty, yes).await
        }
        RecoverCommand::Acknowledge => ranges::acknowledge(global).await,
    }
}
