//! Checks that the documents for engineers name only tests, paths and types that exist.
//!
//! In backticks, a lower-case name of four or more words is a test, a name with a slash or the extension of a
//! source file is a path, and a capitalized name is a type. A path may leave out the folders before it.

use std::collections::{BTreeSet, HashSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The documents, and whether each has to exist.
const DOCUMENTS: &[(&str, bool)] = &[
    ("ARCHITECTURE.md", true),
    ("CONTRIBUTING.md", false),
    ("docs/glossary.md", true),
    ("docs/rules.md", true),
];

/// Everything in the repository that a document can name.
#[derive(Default)]
struct Tree {
    /// Files and folders, relative to the root.
    paths: BTreeSet<String>,
    /// Functions with a test attribute.
    tests: HashSet<String>,
    /// All words of the source files, except for those of tests in `tests` folders.
    words: HashSet<String>,
}

impl Tree {
    fn read() -> Self {
        let mut tree = Self::default();
        tree.add_folder(&root(), "");
        tree
    }

    fn add_folder(&mut self, folder: &Path, prefix: &str) {
        for entry in fs::read_dir(folder).unwrap() {
            let entry = entry.unwrap();
            let name = entry.file_name().to_string_lossy().into_owned();
            if name == ".git" || name == "target" {
                continue;
            }
            let path = format!("{prefix}{name}");
            if entry.file_type().unwrap().is_dir() {
                self.add_folder(&entry.path(), &format!("{path}/"));
            } else if name.ends_with(".rs") {
                let text = fs::read_to_string(entry.path()).unwrap();
                self.add_tests(&text);
                if path.contains("src/") {
                    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
                    self.words.extend(words.map(str::to_owned));
                }
            }
            self.paths.insert(path);
        }
    }

    fn add_tests(&mut self, text: &str) {
        let mut is_test = false;
        for line in text.lines().map(str::trim_start) {
            is_test |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
            let function = line.strip_prefix("async ").unwrap_or(line).strip_prefix("fn ");
            if let Some(function) = function
                && std::mem::take(&mut is_test)
            {
                self.tests.insert(function.split('(').next().unwrap().to_owned());
            }
        }
    }

    fn has_path(&self, path: &str) -> bool {
        let path = path.trim_end_matches('/');
        let inside = format!("/{path}");
        self.paths.contains(path) || self.paths.iter().any(|p| p.ends_with(&inside))
    }

    /// Why `name`, which a document has in backticks, is wrong.
    fn fault(&self, name: &str) -> Option<&'static str> {
        if is_test_name(name) {
            (!self.tests.contains(name)).then_some("no test has this name")
        } else if is_path(name) {
            (!self.has_path(name)).then_some("this path does not exist")
        } else if is_type_name(name) && !self.has_path(name) {
            let is_known = name.split("::").all(|part| self.words.contains(part));
            (!is_known).then_some("the sources do not contain this name")
        } else {
            None
        }
    }

    /// The wrong names and links of a document in `folder`.
    fn faults(&self, folder: &Path, text: &str) -> Vec<String> {
        // Every second part is a code block.
        let prose: String = text.split("```").step_by(2).collect();
        let names = prose.split('`').skip(1).step_by(2);
        let names = names.filter_map(|name| Some(format!("`{name}`: {}", self.fault(name)?)));
        let links = prose.split("](").skip(1).map(|rest| rest.split([')', '#']).next().unwrap());
        let links = links.filter(|link| !link.starts_with("http") && !folder.join(link).exists());
        names.chain(links.map(|link| format!("{link}: the link leads nowhere"))).collect()
    }
}

fn root() -> PathBuf {
    // Read at run time, because several checkouts can share a target directory.
    Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../..")
}

/// Shorter names are fields, and those with the prefix are crates and metrics. An abbreviated name counts, and
/// is wrong.
fn is_test_name(name: &str) -> bool {
    let is_lower = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "_…".contains(c);
    let is_long = name.matches('_').count() >= 3 || name.contains("_…") || name.contains("…_");
    name.chars().all(is_lower) && is_long && !name.starts_with("isotherm_")
}

fn is_path(name: &str) -> bool {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c));
    let extension = Path::new(name).extension().and_then(|extension| extension.to_str());
    let is_source = matches!(extension, Some("md" | "proto" | "rs" | "sh" | "toml"));
    // Build output does not always exist, and `/health` is the path of a URL.
    is_plain
        && (name.contains('/') || is_source)
        && !name.starts_with(['/', '.'])
        && !name.starts_with("target/")
}

fn is_type_name(name: &str) -> bool {
    let is_word = name.chars().all(|c| c.is_ascii_alphanumeric() || "_:".contains(c));
    is_word
        && name.starts_with(|c: char| c.is_ascii_uppercase())
        && name.contains(|c: char| c.is_ascii_lowercase())
}

#[test]
fn documents_name_only_what_exists() {
    let (root, tree) = (root(), Tree::read());
    let mut faults = Vec::new();
    for (document, is_required) in DOCUMENTS {
        let path = root.join(document);
        if !is_required && !path.exists() {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        let found = tree.faults(path.parent().unwrap(), &text);
        faults.extend(found.iter().map(|fault| format!("{document}: {fault}")));
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
fn fault_switches_name_tests_that_exist() {
    let tree = Tree::read();
    for test in isotherm_types::Fault::ALL.iter().filter_map(|fault| fault.found_by()) {
        assert!(tree.tests.contains(test), "{test}");
    }
}

#[test]
fn wrong_names_in_a_document_are_found() {
    let wrong = "`no_test_has_this_name` `documents_name_only_…` `node/src/missing.rs` `missing.rs` \
                 `MissingType` [a link](missing.md)";
    let right = "`wrong_names_in_a_document_are_found` `node/src` `tests/documents.rs` `Makefile` \
                 `NodeConfig` `conf_ver` `/health` `make check` [a link](README.md#limits)\n\
                 ```text\n`no_test_has_this_name`\n```";
    let tree = Tree::read();
    assert_eq!(tree.faults(&root(), wrong).len(), 6, "{:?}", tree.faults(&root(), wrong));
    assert_eq!(tree.faults(&root(), right), Vec::<String>::new());
}
