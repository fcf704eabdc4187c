#![allow(clippy::unwrap_used)]

use super::*;
use crate::command::split;

/// Simple queries of one connection, each followed by the answer of PostgreSQL 15 as `run` writes it.
pub(crate) const RECORDED: &str = include_str!("recorded.txt");

pub(crate) fn connect(startup: &[(&str, &str)]) -> Result<State, PgError> {
    let startup = startup.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    State::new("postgres", &startup.collect())
}

/// Runs a simple query, and tells what a client would see.
pub(crate) fn run(state: &mut State, sql: &str) -> String {
    let mut seen = Vec::new();
    let mut step = |sql| {
        let command = Command::parse(sql)?;
        state.admit(&command)?;
        let answer = match command {
            Command::Control(control) => {
                let applied = state.apply(&control)?;
                seen.extend(applied.warning.map(|warning| format!("warning {}", warning.state.0)));
                applied.tag.to_owned()
            }
            Command::Show(Some(name)) => {
                state.show(&name).map(|(name, value)| name + "=" + &value)?
            }
            Command::DiscardAll => state.discard_all().map(|()| "DISCARD ALL".to_owned())?,
            Command::Write(_) => state.admit_write().map(|()| "DELETE 0".to_owned())?,
            _ => {
                state.note_query(Timestamp(1));
                "SELECT 1".to_owned()
            }
        };
        seen.push(answer);
        Ok(())
    };
    if let Err(error) = split(sql).and_then(|all| all.into_iter().try_for_each(&mut step)) {
        seen.push(format!("error {}", error.state.0));
        state.fail();
    }
    state.sync();
    seen.extend(state.take_reports().iter().map(|(name, value)| format!("report {name}={value}")));
    seen.push(char::from(state.status() as u8).to_string());
    seen.join(" | ")
}

#[test]
fn answers_equal_those_of_postgresql() {
    let mut state = connect(&[("application_name", "first")]).unwrap();
    assert_eq!(state.take_reports().len(), 13);
    let mut lines = RECORDED.lines();
    let mut differences = Vec::new();
    while let (Some(sql), Some(expected)) = (lines.next(), lines.next()) {
        let answer = run(&mut state, sql);
        if answer != expected.trim() {
            differences.push((sql, expected, answer));
        }
    }
    assert_eq!(differences, []);
}

#[test]
fn only_strict_levels_keep_the_first_snapshot() {
    let mut state = connect(&[]).unwrap();
    for (modes, keeps) in [
        ("", false),
        ("ISOLATION LEVEL REPEATABLE READ", true),
        ("READ ONLY", false),
        ("ISOLATION LEVEL SERIALIZABLE", true),
    ] {
        run(&mut state, &format!("BEGIN {modes}; SAVEPOINT a"));
        state.note_query(Timestamp(7));
        run(&mut state, "ROLLBACK TO a; SELECT 1");
        assert_eq!(state.snapshot(), keeps.then_some(Timestamp(7)), "{modes}");
        assert_eq!(state.began(), Some(Timestamp(7)));
        run(&mut state, "COMMIT AND CHAIN");
        assert_eq!((state.snapshot(), state.began()), (None, None));
        run(&mut state, "COMMIT");
    }
}

#[test]
fn reset_returns_to_the_startup_message() {
    let options = r" -c statement_timeout=2s  --application-name=a\ b -cTimeZone=Asia/Tokyo";
    let mut state =
        connect(&[("options", options), ("TimeZone", "Europe/Berlin"), ("database", "x")]).unwrap();
    run(&mut state, "SET statement_timeout = 0; SET TIME ZONE UTC");
    assert_eq!((state.statement_timeout(), state.zone().name()), (None, "UTC"));
    run(&mut state, "RESET ALL");
    assert_eq!(state.statement_timeout(), Some(Duration::from_secs(2)));
    assert_eq!(state.zone().name(), "Europe/Berlin");
    assert_eq!(state.show("application_name").unwrap().1, "a b");
}

#[test]
fn values_that_would_change_answers_are_refused_by_name() {
    for (name, value) in [
        ("DateStyle", "German"),
        ("IntervalStyle", "sql_standard"),
        ("client_encoding", "LATIN1"),
        ("standard_conforming_strings", "off"),
        ("extra_float_digits", "0"),
        ("bytea_output", "escape"),
        ("search_path", "sales"),
        ("search_path", "\"a,public,b\""),
        ("search_path", "information_schema, public"),
        ("role", "admin"),
        ("session_authorization", "none"),
        ("replication", "database"),
        ("options", "-e"),
        ("options", "-c"),
        ("work_mem", &"1".repeat(257)),
        ("unknown", "1"),
    ] {
        let error = connect(&[(name, value)]).unwrap_err();
        assert!(error.message.contains(name), "{error}");
    }
}

#[test]
fn savepoints_are_counted_and_bounded() {
    let mut state = connect(&[]).unwrap();
    let empty = state.size_bytes();
    run(&mut state, "BEGIN");
    assert!(run(&mut state, &"SAVEPOINT a;".repeat(SAVEPOINTS_MAX)).ends_with("| T"));
    assert!(state.size_bytes() > 50 * empty);
    assert_eq!(run(&mut state, "SAVEPOINT a"), "error 54000 | E");
    run(&mut state, "ROLLBACK");
    assert_eq!(state.size_bytes(), empty);
}
