//! The commands of the Redis port, as a node describes them. Their replies are compared with those of Redis elsewhere.

use crate::common::operated::{Operated, with_redis};
use isotherm_compat::{Lines, Snapshot};
use isotherm_testkit::Member;
use isotherm_testkit::redis::Reply;

fn items(reply: &Reply) -> &[Reply] {
    match reply {
        Reply::Array(items) => items,
        other => panic!("not an array: {other:?}"),
    }
}

/// The names and values of a map in RESP2.
fn fields(reply: &Reply) -> impl Iterator<Item = (String, &Reply)> {
    items(reply).chunks(2).map(|pair| (pair[0].text(), &pair[1]))
}

/// Describes an element of the reply to `COMMAND`.
fn describe_command(command: &Reply, lines: &mut Lines) {
    let [name, arity, flags, .., subcommands] = items(command) else { panic!("{command:?}") };
    let name = name.text();
    lines.insert(format!("{name}: arity {}", arity.text()));
    for (flag, when_set, fact) in [
        ("no_multi", false, "allowed in MULTI"),
        ("noscript", false, "allowed in scripts"),
        ("no_auth", true, "allowed before AUTH"),
    ] {
        if items(flags).iter().any(|set| set.text() == flag) == when_set {
            lines.insert(format!("{name}: {fact}"));
        }
    }
    items(subcommands).iter().for_each(|command| describe_command(command, lines));
}

/// Finds the options in what `COMMAND DOCS` says of the command `name`, or of one of its arguments.
fn describe_options(name: &str, docs: &Reply, lines: &mut Lines) {
    for (field, value) in fields(docs) {
        match field.as_str() {
            "token" => lines.extend([format!("{name}: option {}", value.text())]),
            "arguments" => items(value).iter().for_each(|docs| describe_options(name, docs, lines)),
            "subcommands" => {
                fields(value).for_each(|(name, docs)| describe_options(&name, docs, lines))
            }
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_commands_options_and_info_fields_are_only_added() {
    let operator = Operated::start_empty(with_redis(1)).await;
    let mut redis = operator.cluster.redis(Member::Node(0)).await;
    let mut lines = Lines::new();
    for command in items(&redis.run("COMMAND").await) {
        describe_command(command, &mut lines);
    }
    for (name, docs) in fields(&redis.run("COMMAND DOCS").await) {
        describe_options(&name, docs, &mut lines);
    }
    let info = redis.run("INFO").await.text();
    let info = info.lines().filter_map(|line| line.split_once(':'));
    lines.extend(info.map(|(field, _)| format!("info: field {field}")));
    Snapshot::open("redis-commands").check(&lines);
}
