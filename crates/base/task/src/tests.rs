//! Each case runs in its own process: this test binary again, with the case in an environment variable.
#![allow(clippy::unwrap_used)]

use super::{guarded, guarded_thread, until};
use std::process::{Command, Output};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const CASE: &str = "ISOTHERM_TASK_TEST_CASE";
/// Time after which a case ends normally if its task has not aborted the process.
const CASE_TIMEOUT: Duration = Duration::from_secs(10);

fn run(case: &str) -> Output {
    let this = std::env::current_exe().unwrap();
    let mut command = Command::new(this);
    command.args(["--exact", "tests::a_case", "--nocapture", "--test-threads=1"]);
    command.env(CASE, case).output().unwrap()
}

/// Runs the case for which one of the tests below has started this process. Otherwise does nothing.
#[test]
fn a_case() {
    let Ok(case) = std::env::var(CASE) else { return };
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).init();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let stop = CancellationToken::new();
    runtime.block_on(async {
        match case.as_str() {
            "panics" => {
                tokio::spawn(until("heartbeat", stop, async { panic!("{} of 3", 2) }));
                tokio::time::sleep(CASE_TIMEOUT).await;
            }
            "returns" => {
                tokio::spawn(until("heartbeat", stop, async {}));
                tokio::time::sleep(CASE_TIMEOUT).await;
            }
            "guarded panics" => {
                tokio::spawn(guarded("one step", async { panic!("no") }));
                tokio::time::sleep(CASE_TIMEOUT).await;
            }
            "thread panics" => {
                std::thread::spawn(|| guarded_thread("log writer", || panic!("no")));
                tokio::time::sleep(CASE_TIMEOUT).await;
            }
            "stopped" => {
                let token = stop.clone();
                let task = until("heartbeat", stop.clone(), async move { token.cancelled().await });
                let task = tokio::spawn(task);
                stop.cancel();
                task.await.unwrap();
                assert_eq!(tokio::spawn(guarded("one step", async { 7 })).await.unwrap(), 7);
                assert_eq!(guarded_thread("thread", || 7), 7);
            }
            "dropped" => {
                let task = tokio::spawn(until("heartbeat", stop, std::future::pending::<()>()));
                task.abort();
                assert!(task.await.unwrap_err().is_cancelled());
            }
            other => panic!("{other}"),
        }
    });
}

fn assert_aborts(case: &str, texts: &[&str]) {
    let ended = run(case);
    let log = String::from_utf8_lossy(&ended.stderr).into_owned();
    assert!(!ended.status.success(), "{case}: {log}");
    let error = log.lines().find(|line| line.contains("ERROR"));
    let error = error.unwrap_or_else(|| panic!("{case}: no ERROR in {log}"));
    for text in texts {
        assert!(error.contains(text), "{case}: {text:?} is not in {error}");
    }
}

#[test]
fn panic_or_early_return_aborts_the_process() {
    assert_aborts("panics", &["heartbeat", "panicked: 2 of 3"]);
    assert_aborts("returns", &["heartbeat", "returned"]);
    assert_aborts("guarded panics", &["one step", "panicked: no"]);
    assert_aborts("thread panics", &["log writer", "panicked: no"]);
}

#[test]
fn stopped_or_dropped_task_does_not_abort_the_process() {
    for case in ["stopped", "dropped"] {
        let ended = run(case);
        assert!(ended.status.success(), "{case}: {}", String::from_utf8_lossy(&ended.stderr));
    }
}
