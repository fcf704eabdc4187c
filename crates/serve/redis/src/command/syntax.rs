//! Turns a command's line of syntax into the arguments of `COMMAND DOCS`, from which `redis-cli` builds its hints.
//!
//! Words in capitals are literal, `[a]` is optional, `[a|b]` is a choice, and `[a ...]` can be repeated.

use crate::resp::Reply;

#[derive(Default, PartialEq)]
struct Argument {
    name: String,
    kind: &'static str,
    parts: Vec<Argument>,
    optional: bool,
    multiple: bool,
}

pub(super) fn arguments(syntax: &str) -> Reply {
    let spaced = syntax.replace('[', "[ ").replace(']', " ]").replace('|', " | ");
    let (arguments, _) = sequence(&mut spaced.split_whitespace());
    Reply::Array(arguments.into_iter().map(reply).collect())
}

/// Reads arguments, and returns them with the sign that ended them.
fn sequence<'a>(words: &mut std::str::SplitWhitespace<'a>) -> (Vec<Argument>, &'a str) {
    let mut arguments = Vec::new();
    while let Some(word) = words.next() {
        let kind = match word {
            "]" | "|" | "..." => return (arguments, word),
            "[" => {
                brackets(words, &mut arguments);
                continue;
            }
            _ if word.ends_with("key") => "key",
            _ if word.starts_with(char::is_uppercase) => "pure-token",
            _ => "string",
        };
        arguments.push(Argument { name: word.to_ascii_lowercase(), kind, ..Argument::default() });
    }
    (arguments, "")
}

fn brackets(words: &mut std::str::SplitWhitespace<'_>, arguments: &mut Vec<Argument>) {
    let mut choices = Vec::new();
    let (mut parts, mut end) = sequence(words);
    while end == "|" {
        choices.push(combine("block", parts));
        (parts, end) = sequence(words);
    }
    let multiple = end == "...";
    if multiple {
        // The closing bracket.
        words.next();
    }
    // `a [a ...]` is one argument.
    let required = multiple && arguments.ends_with(&parts);
    if required {
        arguments.truncate(arguments.len() - parts.len());
    }
    choices.push(combine("block", parts));
    arguments.push(Argument { optional: !required, multiple, ..combine("oneof", choices) });
}

fn combine(kind: &'static str, mut parts: Vec<Argument>) -> Argument {
    if parts.len() == 1 {
        return parts.remove(0);
    }
    let name = parts.iter().map(|part| part.name.as_str()).collect::<Vec<_>>().join("_");
    Argument { name, kind, parts, ..Argument::default() }
}

fn reply(argument: Argument) -> Reply {
    let Argument { name, kind, parts, optional, multiple } = argument;
    let mut entries = vec![("name", Reply::bulk(name.clone())), ("type", Reply::bulk(kind))];
    if kind == "pure-token" {
        entries.push(("token", Reply::bulk(name.to_ascii_uppercase())));
    }
    if optional || multiple {
        let flags = [optional.then_some("optional"), multiple.then_some("multiple")];
        entries
            .push(("flags", Reply::Set(flags.into_iter().flatten().map(Reply::status).collect())));
    }
    if !parts.is_empty() {
        entries.push(("arguments", Reply::Array(parts.into_iter().map(reply).collect())));
    }
    map(entries)
}

pub(super) fn map(entries: impl IntoIterator<Item = (&'static str, Reply)>) -> Reply {
    Reply::Map(entries.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
}
