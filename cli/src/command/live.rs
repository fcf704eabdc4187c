//! Views that refresh until Ctrl-C: `hot`, `top`, and `--watch`.

use super::at::time;
use super::signals::stop_signal;
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use isotherm_types::Timestamp;
use serde_json::json;
use std::io::IsTerminal;
use std::time::Duration;

const REFRESH_EVERY: Duration = Duration::from_secs(1);

/// Clears the screen and moves the cursor to the top left.
pub fn clear_screen() -> Result<(), Failure> {
    Ok(console::Term::stdout().clear_screen()?)
}

/// Begins the table of a result at `at`. On a terminal it replaces the one before.
pub fn begin_table(at: Timestamp, is_first: bool) -> Result<(), Failure> {
    if std::io::stdout().is_terminal() {
        clear_screen()?;
    } else if !is_first {
        output::line("")?;
    }
    output::line(&format!("as of {} (timestamp {at})", time(at.physical_ms())))
}

/// Shows why there is no result at `at`, in the place of one.
pub fn show_error(
    format: OutputFormat,
    at: Timestamp,
    message: &str,
    is_first: bool,
) -> Result<(), Failure> {
    match format {
        OutputFormat::Json => {
            output::json(&json!({"at": output::digits(at.get()), "error": message}))?
        }
        OutputFormat::Table => begin_table(at, is_first)?,
    }
    output::stderr_line(&format!("error: {message}"));
    Ok(())
}

/// Runs a view that waits for its results itself, until Ctrl-C or a failure.
pub async fn until_stopped(view: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let stop = stop_signal()?;
    stop.run_until_cancelled(view).await.unwrap_or(Ok(()))
}

/// Calls `show` once or, if `is_live`, every second until Ctrl-C or a failure.
pub async fn watch<F>(is_live: bool, mut show: impl FnMut() -> F) -> Result<(), Failure>
where
    F: Future<Output = Result<(), Failure>>,
{
    if !is_live {
        return show().await;
    }
    // One listener for all rounds, so that Ctrl-C during a request is not lost.
    let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        tokio::select! {
            shown = show() => shown?,
            _ = &mut interrupted => return Ok(()),
        }
        tokio::select! {
            () = tokio::time::sleep(REFRESH_EVERY) => {}
            _ = &mut interrupted => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_live_view_is_refreshed() {
        for (is_live, expected) in [(false, 1), (true, 2)] {
            let mut rounds = 0;
            let show = || {
                rounds += 1;
                std::future::ready(if rounds < 2 { Ok(()) } else { Err(Failure::usage("end")) })
            };
            assert_eq!(watch(is_live, show).await.is_err(), is_live);
            assert_eq!(rounds, expected);
        }
    }
}
