//! Generates the book's page of supported commands.

use super::spec::Spec;
use super::table::TABLE;
use isotherm_compat::{Page, code, prose};

fn title(group: &str) -> &'static str {
    match group {
        "connection" => "Connection",
        "string" => "Strings and counters",
        "generic" => "Keys, expiry and totals",
        "hash" => "Hashes",
        "transactions" => "Transactions",
        "scripting" => "Scripts",
        "server" => "Databases and the server",
        other => panic!("the group {other} needs a title"),
    }
}

fn row(spec: &Spec) -> [String; 3] {
    let refused = [(!spec.in_multi).then_some("`MULTI`"), (!spec.in_script).then_some("scripts")];
    let refused: Vec<&str> = refused.into_iter().flatten().collect();
    [code(&spec.usage()), prose(spec.summary), refused.join(", ")]
}

#[test]
fn reference_page_is_up_to_date() {
    let mut page = Page::new(
        "Redis commands",
        "table.rs and differences.md in crates/serve/redis/src/command",
    );
    let text = include_str!("differences.md");
    let (introduction, differences) =
        text.split_at(text.find("## ").expect("the page has this heading"));
    page.add(introduction.trim_end());
    // A command that needs a subcommand gets no row of its own.
    let specs: Vec<&Spec> =
        TABLE.all().filter(|spec| spec.subcommands.is_empty() || spec.arity == -1).collect();
    for group in specs.chunk_by(|a, b| a.group == b.group) {
        page.add(&format!("## {}", title(group[0].group)));
        page.table(["command", "what it does", "refused in"], group.iter().copied().map(row));
    }
    page.add(differences.trim_end());
    page.check("redis-commands");
}
