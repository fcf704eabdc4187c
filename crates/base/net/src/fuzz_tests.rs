//! Names in certificates, with their grants, stored tokens, headers with tokens, and policies.

use crate::caller::token_in;
use crate::{Peer, Policy, Role, Token, User};
use isotherm_fuzz::fuzz;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use std::collections::BTreeMap;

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

/// Each line of an input is the name of a setting, a space and its value.
#[test]
fn policy_of_any_settings_gives_only_the_rights_in_them() {
    let (shop, root) = ("ab".repeat(32), "cd".repeat(32));
    let samples = [
        format!("token.1 {shop} 4102444800 shop\nuser.shop isotherm:limited/shop?read=b%2F"),
        format!("token.1 {shop} 1 a\ntoken.2 {root} 4102444800 a\nuser.a isotherm:admin/a"),
        "certificate.revoked a, b\naudit.prefixes k%2F,%FF".to_owned(),
    ];
    fuzz("policy", samples, |input| {
        let text = String::from_utf8_lossy(input);
        let lines = text.lines().filter_map(|line| line.split_once(' '));
        let settings: BTreeMap<String, String> =
            lines.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let policy = Policy::parse(&settings);

        let tokens: Vec<Token> = settings.values().filter_map(|value| value.parse().ok()).collect();
        for token in &tokens {
            let Some(user) = policy.user_of(token.digest) else { continue };
            assert!(user.role < Role::Node);
            // Several settings can have the same digest.
            assert!(tokens.iter().any(|t| t.digest == token.digest && t.user == *user.name));
            let rights = &settings[&format!("{}{}", User::SETTING, user.name)];
            assert_eq!(Peer::parse(rights).as_ref(), Some(user));
        }
        for name in Policy::items(settings.get(Policy::REVOKED).map_or("", String::as_str)) {
            let peer = |role: Role| Peer { role, name: name.into(), grants: None };
            assert!(policy.is_revoked(&peer(Role::Admin)) && !policy.is_revoked(&peer(Role::Node)));
        }
        let prefixes = policy.audited().iter();
        let prefixes: Vec<String> =
            prefixes.map(|prefix| percent_encode(prefix, NON_ALPHANUMERIC).to_string()).collect();
        let again = BTreeMap::from([(Policy::AUDITED.to_owned(), prefixes.join(","))]);
        assert_eq!(Policy::parse(&again).audited(), policy.audited());
    });
}
