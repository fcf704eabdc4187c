//! Reads which modules of a crate import each other, and which functions it names.
//!
//! The sources are read as tokens: comments and strings do not matter, and paths inside of macros count. Items
//! under `#[cfg(test)]` are left out.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Imports between modules that have the same parent: (importer, imported), with the files that contain them.
/// Modules have their path from the root of the crate: `replica::proposer`.
pub type Imports = BTreeMap<(String, String), BTreeSet<String>>;

/// Reads the modules whose root is `lib.rs`, `main.rs` or `mod.rs` in `src`. An import from inside of `a::b` of
/// something inside of `a::c` is one of `a::c` by `a::b`. An item that `a` itself defines belongs to neither.
pub fn imports_of(src: &Path) -> Imports {
    let reader = read(src);
    let mut imports = Imports::new();
    for Found { file, module, path } in &reader.found {
        if let Some(import) = reader.import_between_siblings(module, path) {
            imports.entry(import).or_default().insert(file.clone());
        }
    }
    imports
}

fn read(src: &Path) -> Reader {
    let roots = ["lib.rs", "main.rs", "mod.rs"].map(|name| src.join(name));
    let mut reader = Reader { src: src.to_owned(), ..Reader::default() };
    for root in roots.iter().filter(|root| root.exists()) {
        reader.read_file(root, &[]);
    }
    reader
}

/// Every pair of adjacent names in a path, such as `thread::sleep`, with the files that contain it.
pub fn name_pairs_of(package: &Path) -> BTreeMap<String, BTreeSet<String>> {
    read(&package.join("src")).pairs
}

/// The sets of modules that import each other in a circle.
pub fn cycles(imports: &Imports) -> Vec<BTreeSet<String>> {
    let reachable = |from: &String| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
        while let Some(at) = next.pop() {
            let imported = imports.keys().filter(|(importer, _)| importer == at);
            next.extend(imported.map(|(_, to)| to).filter(|to| seen.insert((*to).clone())));
        }
        seen
    };
    let modules: BTreeSet<&String> = imports.keys().map(|(importer, _)| importer).collect();
    let reach: BTreeMap<&String, BTreeSet<String>> =
        modules.into_iter().map(|module| (module, reachable(module))).collect();
    let circle_of = |module: &String| -> BTreeSet<String> {
        let back = |other: &&String| reach.get(other).is_some_and(|seen| seen.contains(module));
        reach[module].iter().filter(back).cloned().collect()
    };
    let circles: BTreeSet<_> = reach.keys().map(|module| circle_of(module)).collect();
    circles.into_iter().filter(|circle| !circle.is_empty()).collect()
}

/// A path to something in the same crate.
struct Found {
    file: String,
    /// Module that contains the path.
    module: Vec<String>,
    /// The path from the root of the crate.
    path: Vec<String>,
}

#[derive(Default)]
struct Reader {
    src: PathBuf,
    modules: BTreeSet<Vec<String>>,
    /// Names that a `use` adds to a module, each with the path that it stands for.
    aliases: BTreeMap<Vec<String>, Vec<String>>,
    found: Vec<Found>,
    pairs: BTreeMap<String, BTreeSet<String>>,
}

impl Reader {
    /// Reads the file of `module`, which is empty for the root, and of all modules inside it.
    fn read_file(&mut self, file: &Path, module: &[String]) {
        let source = std::fs::read_to_string(file).unwrap_or_else(|e| panic!("{file:?}: {e}"));
        let tokens: TokenStream = source.parse().unwrap_or_else(|e| panic!("{file:?}: {e}"));
        self.read(tokens, file, module);
    }

    fn read(&mut self, tokens: TokenStream, file: &Path, module: &[String]) {
        let tokens: Vec<TokenTree> = tokens.into_iter().collect();
        let mut at = 0;
        while at < tokens.len() {
            if is_test_attribute(&tokens[at..]) {
                at = end_of_item(&tokens, at + 2);
                continue;
            }
            if let [TokenTree::Ident(first), a, b, TokenTree::Ident(second), ..] = &tokens[at..]
                && is_punct(a, ':')
                && is_punct(b, ':')
            {
                let (pair, file) = (format!("{first}::{second}"), self.name_of(file));
                self.pairs.entry(pair).or_default().insert(file);
            }
            match &tokens[at] {
                TokenTree::Ident(word) if word == "mod" => {
                    if let [_, TokenTree::Ident(name), after, ..] = &tokens[at..] {
                        self.read_module(&name.to_string(), after, file, module);
                        at += 2;
                    }
                }
                TokenTree::Ident(word) if word == "use" => {
                    self.note_aliases(&tokens[at + 1..], module)
                }
                TokenTree::Ident(word)
                    if (word == "crate" || word == "super") && !is_after_colons(&tokens[..at]) =>
                {
                    self.note_paths(&tokens[at..], file, module);
                }
                TokenTree::Group(group) => self.read(group.stream(), file, module),
                _ => {}
            }
            at += 1;
        }
    }

    /// Reads the module `name`, which is inside of `module`. `after` follows its name.
    fn read_module(&mut self, name: &str, after: &TokenTree, file: &Path, module: &[String]) {
        let inner = [module, &[name.to_owned()]].concat();
        self.modules.insert(inner.clone());
        match after {
            TokenTree::Group(body) => self.read(body.stream(), file, &inner),
            _ => {
                let path = self.src.join(inner.join("/"));
                let candidates = [path.with_extension("rs"), path.join("mod.rs")];
                // A module with another `path` attribute is one of tests.
                if let Some(file) = candidates.iter().find(|file| file.exists()) {
                    self.read_file(file, &inner);
                }
            }
        }
    }

    fn note_aliases(&mut self, tokens: &[TokenTree], module: &[String]) {
        for Named { name, path } in paths_at(tokens, &[]) {
            let (alias, path) = ([module, &[name]].concat(), from_root(module, &path));
            // Otherwise it is a library with an item of the same name.
            if !path.starts_with(&alias) {
                self.aliases.insert(alias, path);
            }
        }
    }

    fn note_paths(&mut self, tokens: &[TokenTree], file: &Path, module: &[String]) {
        for Named { path, .. } in paths_at(tokens, &[]) {
            let (file, path) = (self.name_of(file), from_root(module, &path));
            self.found.push(Found { file, module: module.to_vec(), path });
        }
    }

    /// The import that `path` is where `module` contains it. `None`: it leads to an item of a module that
    /// contains `module`, or into `module` itself.
    fn import_between_siblings(
        &self,
        module: &[String],
        path: &[String],
    ) -> Option<(String, String)> {
        let shared = module.iter().zip(path).take_while(|(a, b)| a == b).count();
        let imported = path.get(..=shared)?;
        if self.modules.contains(imported) {
            let importer = module.get(..=shared)?;
            return Some((importer.join("::"), imported.join("::")));
        }
        let stands_for = self.aliases.get(imported)?;
        self.import_between_siblings(module, &[stands_for, &path[shared + 1..]].concat())
    }

    fn name_of(&self, file: &Path) -> String {
        file.strip_prefix(&self.src).unwrap_or(file).display().to_string()
    }
}

fn is_punct(token: &TokenTree, c: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == c)
}

/// Whether the tokens begin with `#[cfg(test)]`.
fn is_test_attribute(tokens: &[TokenTree]) -> bool {
    let [hash, TokenTree::Group(attribute), ..] = tokens else { return false };
    let text = attribute.stream().to_string().replace(' ', "");
    is_punct(hash, '#') && text == "cfg(test)"
}

/// Index after the item that begins at `at`: after its braces or its semicolon. A field ends with a comma.
fn end_of_item(tokens: &[TokenTree], mut at: usize) -> usize {
    const ITEMS: &[&str] =
        &["mod", "use", "fn", "impl", "struct", "enum", "const", "static", "type", "trait"];
    let mut is_item = false;
    while let Some(token) = tokens.get(at) {
        at += 1;
        match token {
            TokenTree::Ident(word) => is_item |= ITEMS.contains(&word.to_string().as_str()),
            TokenTree::Group(group) if group.delimiter() == Delimiter::Brace => return at,
            token if is_punct(token, ';') || (!is_item && is_punct(token, ',')) => return at,
            _ => {}
        }
    }
    at
}

/// A path as it is written, with the name that it has after a `use`.
struct Named {
    name: String,
    path: Vec<String>,
}

/// The path at the beginning of `tokens`, which continues `prefix`; several if it ends with braces.
fn paths_at(tokens: &[TokenTree], prefix: &[String]) -> Vec<Named> {
    match tokens {
        [TokenTree::Ident(name), a, b, rest @ ..] if is_punct(a, ':') && is_punct(b, ':') => {
            paths_at(rest, &[prefix, &[name.to_string()]].concat())
        }
        [TokenTree::Ident(name), rest @ ..] => {
            let path = if name == "self" {
                prefix.to_vec()
            } else {
                [prefix, &[name.to_string()]].concat()
            };
            let name = match rest {
                [TokenTree::Ident(word), TokenTree::Ident(alias), ..] if word == "as" => {
                    alias.to_string()
                }
                _ => path.last().cloned().unwrap_or_default(),
            };
            vec![Named { name, path }]
        }
        [TokenTree::Group(group), ..] => {
            let tokens: Vec<TokenTree> = group.stream().into_iter().collect();
            let parts = tokens.split(|token| is_punct(token, ','));
            parts.flat_map(|part| paths_at(part, prefix)).collect()
        }
        // All names of a module, or type parameters.
        _ => vec![Named { name: String::new(), path: prefix.to_vec() }],
    }
}

/// The path from the root of the crate of what `path` means in `module`.
fn from_root(module: &[String], path: &[String]) -> Vec<String> {
    let (mut base, mut rest) = (module, path);
    while let [first, after @ ..] = rest {
        base = match first.as_str() {
            "crate" => &[],
            "super" => &base[..base.len().saturating_sub(1)],
            "self" => base,
            _ => break,
        };
        rest = after;
    }
    [base, rest].concat()
}

fn is_after_colons(tokens: &[TokenTree]) -> bool {
    matches!(tokens, [.., a, b] if is_punct(a, ':') && is_punct(b, ':'))
}
