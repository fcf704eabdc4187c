//! Control characters in rows do not reach a terminal.

use super::fixture::Fixture;
use crate::common::script::CommandOutput;
use isotherm_testkit::skip;
use std::process::{Command, Stdio};

/// Runs the command on a pseudo-terminal, which gets its stdout and stderr.
fn on_terminal(f: &Fixture, line: &str) -> CommandOutput {
    let plain = f.command("");
    let mut command = Command::new("script");
    command.args(["-qec", &format!("\"$PROGRAM\" {line}"), "/dev/null"]);
    command.env("PROGRAM", plain.get_program()).env("SHELL", "/bin/sh").stdin(Stdio::null());
    command.envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command.output().unwrap().into()
}

#[tokio::test(flavor = "multi_thread")]
async fn export_and_json_pass_no_control_characters_to_a_terminal() {
    if Command::new("script").arg("--version").output().is_err() {
        return skip("the program script is not installed");
    }
    let f = Fixture::start().await;
    let text = "\u{1b}[35m\u{9b}35m\u{7f}\u{202e}";
    f.client.put(text, text).await.unwrap();
    for (line, code, shown) in [
        ("export", 0, "\\u009b35m\\u007f\\u202e"),
        ("scan -o json", 0, "\\u009b35m\\u007f"),
        ("aggregate --group-by prefix:40 -o json", 0, "\\u009b"),
        ("get 'a\u{1b}[35m'", 4, "a\\u001b[35m: no such key"),
        ("ttl 'a\u{202e}'", 4, "a\\u202e: no such key"),
        ("cas 'a\u{1b}[35m' 1 2", 5, "no such key"),
        ("export --format csv", 1, "control character"),
        ("export --format tsv", 1, "control character"),
    ] {
        let output = on_terminal(&f, line);
        assert!(output.code == code && output.out.contains(shown), "{line}: {output:?}");
        let is_raw = output.out.contains("\u{1b}[35m")
            || output.out.contains(['\u{9b}', '\u{7f}', '\u{202e}']);
        assert!(!is_raw, "{line}: {output:?}");
    }
    assert_eq!(f.ok("export --format tsv").out, format!("{text}\t{text}\n"), "into a pipe");
}
