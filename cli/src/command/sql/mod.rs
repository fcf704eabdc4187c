//! `sql`: runs the statement of the command line, those of stdin, or those typed at a prompt.

mod csv_rows;
mod json_line;
mod layout;
mod parquet_file;
mod prompt;
mod runner;
mod session;
mod splitter;
mod table;

use crate::args::{Global, Output, Sql};
use crate::failure::Failure;
use runner::Runner;
use session::Session;
use splitter::Splitter;
use std::io::{BufReader, IsTerminal, Read, stdin};

pub async fn run(global: &Global, args: Sql) -> Result<(), Failure> {
    if global.output == Some(Output::Parquet) {
        if args.watch || args.query.is_none() {
            return Err(Failure::usage(
                "a Parquet file has one result: give the statement as an argument, without --watch",
            ));
        }
        crate::output::check_takes_parquet()?;
        let statements =
            isotherm_gateway::split_statements(args.query.as_deref().unwrap_or_default());
        if statements.into_iter().any(session::may_write) {
            return Err(Failure::usage(
                "a Parquet file has the result of a query, and not of a write",
            ));
        }
    }
    args.formulas.check_format(global.output == Some(Output::Csv), "--output csv")?;
    let runner = Runner::new(global, &args).await?;
    match &args.query {
        Some(query) if args.watch => super::live::until_stopped(runner.watch(query)).await,
        Some(query) => Session::new(&runner).run_all(query).await,
        None if stdin().is_terminal() => prompt::run(Session::new(&runner)).await,
        None => run_stdin(Session::new(&runner)).await,
    }
}

/// Runs the statements of stdin. It does not wait for the end of a line, because a program may wait for each result before
/// it writes more.
async fn run_stdin(mut session: Session<'_>) -> Result<(), Failure> {
    let mut splitter = Splitter::default();
    for byte in BufReader::new(stdin()).bytes() {
        if let Some(statement) = splitter.push(byte?)? {
            session.run(&statement).await?;
        }
    }
    if let Some(statement) = splitter.take()? {
        // The beginning of a statement can change more rows than the whole would.
        if session::may_write(&statement) && !session.is_in_block() {
            return Err(Failure::usage(
                "the input ends within a statement that writes: end it with ;",
            ));
        }
        session.run(&statement).await?;
    }
    session.end()
}
