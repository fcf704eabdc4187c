//! Names that are read from the sources, because a running cluster shows some of them only after a fault.

use super::root;
use isotherm_compat::{Lines, Snapshot};
use proc_macro2::{TokenStream, TokenTree};
use std::fs;
use std::path::Path;

/// Adds the tokens as text, with every kind of bracket as a parenthesis.
fn flatten(stream: TokenStream, tokens: &mut Vec<String>) {
    for token in stream {
        if let TokenTree::Group(group) = &token {
            tokens.push("(".to_owned());
            flatten(group.stream(), tokens);
            tokens.push(")".to_owned());
        } else {
            tokens.push(token.to_string());
        }
    }
}

fn read(path: &Path, tokens: &mut Vec<String>) {
    let name = path.file_name().unwrap().to_string_lossy();
    if name.contains("tests") {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            read(&entry.unwrap().path(), tokens);
        }
    } else if name.ends_with(".rs") {
        let text = fs::read_to_string(path).unwrap();
        flatten(text.split("\nmod tests {").next().unwrap().parse().unwrap(), tokens);
    }
}

/// The tokens of the sources at `paths`, without their tests.
fn tokens(paths: &[&str]) -> Vec<String> {
    let mut tokens = Vec::new();
    for path in paths {
        read(&root().join(path), &mut tokens);
    }
    tokens
}

fn string(token: &str) -> Option<&str> {
    token.strip_prefix('"')?.strip_suffix('"')
}

/// The tokens before the bracket that closes the current one.
fn arguments(tokens: &[String]) -> &[String] {
    let mut depth = 0;
    let end = tokens.iter().position(|token| {
        depth += i32::from(token == "(") - i32::from(token == ")");
        depth < 0
    });
    &tokens[..end.unwrap()]
}

/// `every_recorded_metric_is_described` ties the catalogue to what is recorded.
#[test]
fn metrics_and_their_labels_are_only_added() {
    let declared = crate::metrics::declared();
    let mut lines: Lines =
        declared.values().map(|(kind, name, _)| format!("{name}: {kind:?}")).collect();
    let all =
        tokens(&["cli/src", "crates/base", "crates/range", "crates/serve", "meta/src", "node/src"]);
    for (at, call) in all.windows(7).enumerate() {
        if let ("counter" | "gauge" | "histogram", "!(names::", Some((_, name, _))) =
            (call[0].as_str(), call[1..6].concat().as_str(), declared.get(&call[6]))
        {
            let labels = arguments(&all[at + 3..]).windows(2).filter(|pair| pair[1] == "=");
            let labels = labels.filter_map(|pair| string(&pair[0]));
            lines.extend(labels.map(|label| format!("{name}: label {label}")));
        }
    }
    Snapshot::open("metrics").check(&lines);
}

#[test]
fn http_routes_are_only_added() {
    let all = tokens(&["crates/serve/console/src", "crates/base/telemetry/src"]);
    let mut lines = Lines::new();
    for (at, _) in all.windows(3).enumerate().filter(|(_, call)| call.concat() == ".route(") {
        let given = arguments(&all[at + 3..]);
        let path = given.iter().find_map(|token| string(token));
        let method = given.iter().find(|t| matches!(t.as_str(), "get" | "post" | "put" | "delete"));
        lines.extend(path.zip(method).map(|(path, method)| format!("{path}: {method}")));
    }
    Snapshot::open("http-routes").check(&lines);
}

/// Complements `json.rs`, which knows the place and type of a field, but only of those that it gets to see.
#[test]
fn keys_of_json_objects_are_only_added() {
    let all = tokens(&["cli/src", "crates/serve/console/src"]);
    // `"key": value` and `object["key"] = value`.
    let keys = all
        .windows(4)
        .filter(|t| t[1] == ":" || (t[1] == ")" && t[2] == "=" && t[3] != "=" && t[3] != ">"));
    let lines: Lines = keys.filter_map(|t| string(&t[0])).map(str::to_owned).collect();
    Snapshot::open("json-keys").check(&lines);
}
