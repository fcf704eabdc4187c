//! Damaged commands and patterns.

use super::pattern;
use super::table::lookup;
use super::tests::{Rows, recorded, split};
use crate::resp::Reply;
use isotherm_fuzz::fuzz;

#[test]
fn any_request_is_refused_or_becomes_valid_operations() {
    fuzz("redis_command", recorded().map(|(request, _)| request), |input| {
        let args = split(input);
        let Ok(spec) = lookup(&args) else { return };
        assert!(spec.keys(&args).count() < args.len());
        let mut rows = Rows::default();
        rows.run("mset s abc a north b worth c 1");
        rows.run("hset h f 1 z text");
        if let Some(Reply::Error(text)) = rows.apply(spec.parse(&args)) {
            assert!(!text.starts_with(b"ERR internal"), "{args:?}");
        }
    });
}

/// Follows every position in the pattern at once, instead of returning to the latest star.
fn matches_by_positions(glob: &[u8], text: &[u8]) -> bool {
    let mut reached = vec![false; glob.len() + 1];
    reached[0] = true;
    for byte in text {
        let mut next = vec![false; glob.len() + 1];
        for (at, sign) in glob.iter().enumerate() {
            if !reached[at] {
                continue;
            }
            if *sign == b'*' {
                (reached[at + 1], next[at]) = (true, true);
            } else if let Some(rest) = pattern::step(&glob[at..], *byte) {
                next[glob.len() - rest.len()] = true;
            }
        }
        reached = next;
    }
    (0..=glob.len()).any(|at| reached[at] && glob[at..].iter().all(|sign| *sign == b'*'))
}

#[test]
fn any_pattern_matches_like_an_automaton_and_only_within_its_prefix() {
    fuzz("redis_pattern", ["user:*:[0-9]? user:a:b:42"], |input| {
        let words = split(input);
        let [glob, text, ..] = words.as_slice() else { return };
        let is_match = pattern::matches(glob, text);
        assert!(text.is_empty() || is_match == matches_by_positions(glob, text), "{words:?}");
        assert!(!is_match || text.starts_with(&pattern::literal_prefix(glob)), "{words:?}");
    });
}
