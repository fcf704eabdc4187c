//! Generates the reference of the commands in the book.

use super::{default_of, examples, is_global, values};
use crate::args::Args;
use crate::environment::name_variables;
use clap::{Arg, Command, CommandFactory};
use isotherm_compat::{Page, code, prose};

const COLUMNS: [&str; 4] = ["argument", "meaning", "default", "variable"];

const INTRODUCTION: &str = "\
`isotherm COMMAND --help` prints the same for one command. A flag can also be set by its environment variable, or by its
name in the TOML file of `--config`, such as `timeout = \"30s\"`. The command line takes precedence over variables, and
these over the file. A flag without a variable is accepted on the command line only.";

/// Separates a text from the `[default: …]` in it: a default that the command applies, and not clap.
fn split_default(text: &str) -> Option<(String, &str)> {
    let (before, rest) = text.split_once(" [default: ")?;
    let (default, after) = rest.split_once(']')?;
    Some((format!("{before}{after}"), default))
}

/// `None` for an argument about which the usage says everything.
fn row(arg: &Arg) -> Option<[String; 4]> {
    let text = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    let (meaning, default) = match split_default(&text) {
        Some((meaning, default)) => (prose(&meaning), prose(default)),
        None => {
            // Indented lines are the items of a list.
            let items: Vec<_> = text.split("\n  ").map(prose).collect();
            (items.join("<br>"), code(&default_of(arg).unwrap_or_default()))
        }
    };
    let mut lines = vec![meaning];
    lines.extend(values(arg).iter().map(|(name, meaning)| match meaning.is_empty() {
        true => code(name),
        false => format!("{}: {}", code(name), prose(meaning)),
    }));
    lines.retain(|line| !line.is_empty());
    let short = arg.get_short().map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let variable = arg.get_env().map(|name| code(&name.to_string_lossy())).unwrap_or_default();
    let cells = [code(&format!("{short}{arg}")), lines.join("<br>"), default, variable];
    cells[1..].iter().any(|cell| !cell.is_empty()).then_some(cells)
}

fn subcommands(command: &Command) -> Vec<&Command> {
    command.get_subcommands().filter(|c| c.get_name() != "help" && !c.is_hide_set()).collect()
}

fn describe(page: &mut Page, parent: &str, command: &Command) {
    let path = examples::path_of(parent, command);
    page.add(&format!("{} {path}", if parent.is_empty() { "##" } else { "###" }));
    let about = command.get_long_about().or(command.get_about()).expect(&path).to_string();
    let about = prose(about.trim_end_matches('.'));
    if command.is_subcommand_required_set() {
        page.add(&format!("{about}."));
    } else {
        // A second line is for the subcommands, which have their own sections.
        let usage = command.clone().render_usage().to_string();
        let usage = usage.lines().next().unwrap_or_default().trim_start_matches("Usage: ");
        page.add(&format!("{about}. Usage: {}", code(usage.trim())));
        page.add(&format!("```sh\n{}\n```", examples::own(&path).join("\n")));
    }
    let mut own: Vec<_> =
        command.get_arguments().filter(|arg| !is_global(arg) && !arg.is_hide_set()).collect();
    own.sort_by_key(|arg| !arg.is_positional());
    page.table(COLUMNS, own.into_iter().filter_map(row));
    for inner in subcommands(command) {
        describe(page, &path, inner);
    }
}

#[test]
fn reference_page_is_up_to_date() {
    let root = name_variables(Args::command());
    let commands = subcommands(&root);
    let links: Vec<_> = commands.iter().map(|c| format!("[{0}](#{0})", c.get_name())).collect();
    let mut page = Page::new("Commands", "cli/src/args and cli/src/help");
    page.add(&links.join(" · "));
    page.add(INTRODUCTION);
    page.add("## Global options");
    page.add("Every command takes these, and also `--help` and `--version`.");
    page.table(COLUMNS, root.get_arguments().filter(|arg| arg.is_global_set()).filter_map(row));
    for command in commands {
        describe(&mut page, "", command);
    }
    page.check("commands");
}
