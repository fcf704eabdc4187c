//! A page of the book's reference that a test generates from the code.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// The Markdown of a file in `docs/book/reference`.
#[derive(Debug)]
pub struct Page(String);

impl Page {
    /// Begins a page. `source` tells an editor where its texts come from.
    pub fn new(title: &str, source: &str) -> Self {
        Self(format!(
            "# {title}\n\n<!-- `make book-commands` generates this page from {source}. -->\n"
        ))
    }

    /// Adds a block of Markdown: a heading, a paragraph or code.
    pub fn add(&mut self, block: &str) {
        self.0.extend(["\n", block, "\n"]);
    }

    /// Adds a table whose cells are Markdown, unless it has no rows.
    pub fn table<const N: usize>(
        &mut self,
        columns: [&str; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) {
        // A pipe ends a cell even inside of code.
        let line = |row: [String; N]| row.map(|cell| cell.replace('|', "\\|")).join(" | ");
        let lines: Vec<String> = rows.into_iter().map(line).collect();
        if !lines.is_empty() {
            let (head, rule, body) = (columns.join(" | "), "---|".repeat(N), lines.join(" |\n| "));
            self.add(&format!("| {head} |\n|{rule}\n| {body} |"));
        }
    }

    /// Panics unless `NAME.md` has this text. With `ISOTHERM_WRITE_PAGES=1` it writes the file first.
    #[track_caller]
    pub fn check(&self, name: &str) {
        // Read at run time, because several checkouts can share a target directory.
        let package = PathBuf::from(env::var("CARGO_MANIFEST_DIR").expect("cargo runs the test"));
        let mut folders = package.ancestors().map(|dir| dir.join("docs/book"));
        let book = folders.find(|dir| dir.is_dir()).expect("the folder of the book");
        let writes = env::var("ISOTHERM_WRITE_PAGES").is_ok_and(|value| value == "1");
        self.check_in(&book.join("reference"), name, writes);
    }

    #[track_caller]
    fn check_in(&self, folder: &Path, name: &str, writes: bool) {
        let path = folder.join(format!("{name}.md"));
        if writes {
            fs::create_dir_all(folder).expect("create the folder of the page");
            fs::write(&path, &self.0).expect("write the page");
        }
        let is_current = fs::read_to_string(&path).is_ok_and(|text| text == self.0);
        assert!(is_current, "{} is out of date: run `make book-commands`", path.display());
    }
}

/// Markdown that shows `text` as code; nothing if it is empty.
pub fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{text}`") }
}

/// One line of Markdown that shows a help text as it was written. Only backticks keep their meaning.
pub fn prose(text: &str) -> String {
    let mut markdown = String::new();
    for (n, part) in text.replace('\n', " ").split('`').enumerate() {
        match n % 2 {
            0 => markdown.extend(part.split_inclusive([' ', '(']).map(escape)),
            _ => markdown.push_str(&code(part)),
        }
    }
    markdown
}

/// Also protects flags and quoted values from mdBook, which would print a dash and curly quotes.
fn escape(word: &str) -> String {
    let is_end = |sign: char| !sign.is_ascii_alphanumeric() && sign != '-';
    let flag_end = if word.starts_with("--") { word.find(is_end).unwrap_or(word.len()) } else { 0 };
    let (flag, rest) = word.split_at(flag_end);
    let mut escaped = code(flag);
    for sign in rest.chars() {
        if "\\<*_[&~\"".contains(sign) || (sign == '\'' && word.starts_with('\'')) {
            escaped.push('\\');
        }
        escaped.push(sign);
    }
    escaped
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn signs_of_markdown_are_escaped_outside_of_code() {
        assert_eq!(prose("<KEY> or\n`<a_b>`, '_'"), r"\<KEY> or `<a_b>`, \'\_\'");
        assert_eq!(prose("With --dry-run: it's (--fn)"), "With `--dry-run`: it's (`--fn`)");
    }

    #[test]
    fn pipe_does_not_end_a_cell() {
        let mut page = Page(String::new());
        page.table(["a", "b"], [[code("x|y"), prose("|")]]);
        assert_eq!(page.0, "\n| a | b |\n|---|---|\n| `x\\|y` | \\| |\n");
    }

    #[test]
    fn missing_or_outdated_page_fails_until_it_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("reference");
        let passes = |title: &str, writes: bool| {
            let page = Page::new(title, "a test");
            std::panic::catch_unwind(|| page.check_in(&folder, "page", writes)).is_ok()
        };
        for title in ["First", "Second"] {
            assert!(!passes(title, false));
            assert!(passes(title, true));
            assert!(passes(title, false));
        }
    }
}
