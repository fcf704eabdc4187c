//! Every numeric flag of the command, with numbers out of bounds and other mistakes: each is refused quickly,
//! with a clear error and without a panic.

use isotherm_testkit::isotherm_command;
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

/// An address at which no process listens.
const NOWHERE: &str = "127.0.0.1:1";

fn run(args: &[&str]) -> Output {
    let mut command = isotherm_command();
    command.args(args).env("ISOTHERM_META", NOWHERE).stdin(Stdio::null());
    command.output().unwrap()
}

/// Commands with their required arguments.
fn commands() -> Vec<Vec<&'static str>> {
    vec![
        vec!["get", "k"],
        vec!["import", "-"],
        vec!["hot", "--once"],
        vec!["range", "move", "r1", "--from", "1", "--to", "2"],
        vec!["range", "merge", "r1"],
        vec!["bench", "put", "--seconds", "1", "--clients", "1"],
        // With valid numbers these would start processes, which the missing directory prevents.
        vec!["up", "--dir", "/proc/nothing"],
        vec!["meta", "--data-dir", "/proc/nothing"],
        vec!["node", "--data-dir", "/proc/nothing"],
    ]
}

/// Flags whose help names bounds as `from A to B`, each with A and B.
fn bounded_flags(help: &str) -> Vec<(String, String, String)> {
    let mut found = Vec::new();
    let (mut flag, mut text) = (String::new(), String::new());
    for line in help.lines().chain(["--end"]) {
        // The text about a flag is indented further, and a line of it can begin with the name of another flag.
        let is_flag = line.trim_start().starts_with('-') && !line.starts_with("        ");
        if let Some(at) = line.find("--").filter(|_| is_flag) {
            let words: Vec<_> = text.split_whitespace().collect();
            let bounds = words.windows(4).find(|w| {
                let is_number = |word: &str| word.starts_with(|c: char| c.is_ascii_digit());
                w[0].eq_ignore_ascii_case("from")
                    && w[2] == "to"
                    && is_number(w[1])
                    && is_number(w[3])
            });
            if let Some(w) = bounds {
                let end = |word: &str| word.trim_end_matches(['.', ',', ';', ':']).to_owned();
                found.push((flag.clone(), end(w[1]), end(w[3])));
            }
            flag = line[at..].split([' ', '=']).next().unwrap().to_owned();
            text.clear();
        }
        text.push_str(line);
        text.push(' ');
    }
    found
}

/// Asserts that the command ended within 5 s with a documented exit code, without a panic, and with a message
/// if it failed.
fn assert_clean_exit(args: &[&str], output: &Output, took: Duration) {
    let stderr_text = String::from_utf8_lossy(&output.stderr).into_owned();
    let code = output.status.code();
    assert!(
        code.is_some_and(|code| code <= 8),
        "{args:?} ended with {:?}: {stderr_text}",
        output.status
    );
    assert!(!stderr_text.contains("panicked"), "{args:?}: {stderr_text}");
    assert!(code == Some(0) || !stderr_text.trim().is_empty(), "{args:?} failed without a message");
    assert!(took < Duration::from_secs(5), "{args:?} took {took:?}");
}

#[test]
fn numbers_out_of_bounds_are_refused_and_the_help_names_the_bounds() {
    let mut checked = 0;
    for command in commands() {
        // `get` stands for the global flags, which only the help of `isotherm` itself explains.
        let described: &[&str] = if command[0] == "get" { &[] } else { command.as_slice() };
        let help = run(&[described, &["--help"]].concat());
        let help = String::from_utf8(help.stdout).unwrap();
        let flags = bounded_flags(&help);
        assert!(!flags.is_empty(), "{command:?}: {help}");
        for (flag, least, most) in flags {
            let is_duration = least.ends_with(char::is_alphabetic);
            let too_long = if most == "100years" { "101years" } else { "2days" };
            let beyond = match is_duration {
                true => vec!["0ns".to_owned(), too_long.to_owned(), "500000000000y".to_owned()],
                false => {
                    let over = most.parse::<f64>().unwrap() + 1.0;
                    let under = least.parse::<f64>().unwrap() - 1.0;
                    vec![over.to_string(), under.to_string()]
                }
            };
            let wrong = ["-1", "18446744073709551616", "1e300", "nan", "x", "--"];
            for value in beyond.iter().map(String::as_str).chain(wrong) {
                let given = format!("{flag}={value}");
                let args = [command.as_slice(), &[given.as_str(), "--timeout=1s"]].concat();
                // A second `--timeout` would replace the one under test.
                let args = match flag.as_str() {
                    "--timeout" => [command.as_slice(), &[given.as_str()]].concat(),
                    _ => args,
                };
                let started = Instant::now();
                let output = run(&args);
                assert_clean_exit(&args, &output, started.elapsed());
                assert_eq!(output.status.code(), Some(2), "{args:?}: {output:?}");
                let stderr_text = String::from_utf8_lossy(&output.stderr).into_owned();
                assert!(stderr_text.contains(&flag), "{args:?}: {stderr_text}");
                checked += 1;
            }
            // The bounds themselves are valid; the command may fail for another reason.
            for value in [&least, &most] {
                // The command would run for that long.
                if matches!(&*flag, "--timeout" | "--seconds" | "--warm-up") && *value == most {
                    continue;
                }
                let given = format!("{flag}={value}");
                let mut args = [command.as_slice(), &[given.as_str()]].concat();
                if flag != "--timeout" {
                    args.push("--timeout=100ms");
                }
                let started = Instant::now();
                let output = run(&args);
                assert_clean_exit(&args, &output, started.elapsed());
                let stderr_text = String::from_utf8_lossy(&output.stderr).into_owned();
                assert!(!stderr_text.contains("invalid value"), "{args:?}: {stderr_text}");
                checked += 1;
            }
        }
    }
    println!("{checked} calls");
    assert!(checked > 150, "{checked}");
}
