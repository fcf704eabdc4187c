//! Names in certificates, with their grants, stored tokens, and headers with tokens.

use crate::caller::token_in;
use crate::{Peer, Token};
use isotherm_fuzz::fuzz;

#[test]
fn uri_of_any_text_is_refused_or_written_with_the_same_rights() {
    let samples =
        ["isotherm:node", "isotherm://staging/admin/a", "isotherm:limited/a?read=b%2F&write=%FF"];
    fuzz("peer", samples, |input| {
        let Some(peer) = Peer::parse(&String::from_utf8_lossy(input)) else { return };
        assert_eq!(Peer::parse(&peer.uri_in("staging")).as_ref(), Some(&peer));
        assert_eq!(Peer::parse(&peer.uri()), Some(peer));
    });
}

#[test]
fn token_of_any_text_is_refused_or_read_the_same_again() {
    fuzz("token", [format!("{} 1800000000 shop", "ab".repeat(32))], |input| {
        let Ok(token) = String::from_utf8_lossy(input).parse::<Token>() else { return };
        assert_eq!(token.to_string().parse::<Token>(), Ok(token));
    });
}

#[test]
fn authorization_of_any_text_is_refused_or_has_a_token() {
    fuzz("authorization", ["Basic bWU6YWJj", "Bearer abc"], |input| {
        let header = String::from_utf8_lossy(input);
        assert!(token_in(&header).is_none_or(|token| token.len() < header.len()));
    });
}
