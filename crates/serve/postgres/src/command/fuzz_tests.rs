//! Statements and startup options of clients.

#![allow(clippy::unwrap_used)]

use super::split;
use super::tests::REFUSED;
use crate::transaction::tests::{RECORDED, connect, run};
use isotherm_fuzz::fuzz;

#[test]
fn any_commands_leave_a_connection_that_a_pool_can_reset() {
    let refused = REFUSED.into_iter().flat_map(|(_, statements)| statements).copied();
    let others = [
        r"-c DateStyle=ISO,\ DMY --lock-timeout=1s",
        "COPY t TO STDOUT CSV NULL AS 'a'",
        "COPY public.t (a) FROM STDIN (FORMAT csv, HEADER match, FORCE_NULL (a))",
    ];
    let fresh = connect(&[]).unwrap().all();
    fuzz("postgres_command", RECORDED.lines().step_by(2).chain(refused).chain(others), |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let mut state = connect(&[]).unwrap();
        for statement in split(&text).unwrap_or_default() {
            assert_eq!(split(statement), Ok(vec![statement]));
            run(&mut state, statement);
        }
        run(&mut state, "ROLLBACK; DISCARD ALL");
        assert_eq!(state.all(), fresh);
        if let Ok(mut state) = connect(&[("options", &text)]) {
            assert_eq!(state.set("TimeZone", None, false), Ok(()));
        }
    });
}
