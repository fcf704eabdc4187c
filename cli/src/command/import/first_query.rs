//! A query to try after an import of records.

use crate::args::{Global, Import};
use crate::output::{self, OutputFormat};
use crate::text::{is_control, shell_word};

/// What all imported keys begin with.
pub fn prefix(global: &Global, args: &Import) -> Vec<u8> {
    let start = args.key_template.as_ref().map_or("", |template| &template.start);
    [&args.prefix, start].map(|part| global.encoding().parse(part).unwrap_or_default()).concat()
}

/// Prints the query to stderr, but not for scripts, which may take any message for a problem.
pub fn suggest(global: &Global, prefix: &[u8], table: Option<&str>) {
    let of_table = |name| format!("isotherm sql 'SELECT * FROM \"{name}\" LIMIT 10'");
    if global.format() == OutputFormat::Table
        && let Some(command) = table.map(of_table).or_else(|| command(prefix))
    {
        output::stderr_line(&format!("Try: {command}"));
    }
}

/// A shell command that shows the first rows with this prefix; `None` if the prefix cannot be typed.
fn command(prefix: &[u8]) -> Option<String> {
    let prefix = std::str::from_utf8(prefix).ok().filter(|prefix| !prefix.contains(is_control))?;
    // SQL adds a slash to a table that ends with a letter or a digit, so such an end needs a condition.
    let table = prefix.trim_end_matches(char::is_alphanumeric);
    let (condition, parameter) = if table == prefix {
        ("", String::new())
    } else {
        // A % is in the part that the table fixes, where the wildcard for one character matches only itself.
        let pattern = format!("{}%", prefix.replace('%', "_"));
        (" WHERE _key LIKE $1", format!(" --param {}", shell_word(&pattern)))
    };
    // Always in quotes, because it may be a keyword.
    let query = format!("SELECT * FROM \"{}\"{condition} LIMIT 10", table.replace('"', "\"\""));
    Some(format!("isotherm sql {}{parameter}", shell_word(&query)))
}
