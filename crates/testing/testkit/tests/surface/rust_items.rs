//! Reads the items of crates, and resolves paths between them. Rustdoc's JSON would need a nightly toolchain.

use proc_macro2::{Group, Ident, TokenStream, TokenTree};
use quote::ToTokens;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use syn::{Attribute, Item, ItemEnum, ItemImpl, ItemMacro, UseTree, Visibility};

/// A path that begins with the name of a crate.
pub type Name = Vec<String>;

#[derive(Default)]
pub struct Items {
    pub modules: BTreeSet<Name>,
    pub definitions: BTreeMap<Name, Item>,
    /// Modules, definitions and imports that are declared `pub`.
    pub public: BTreeSet<Name>,
    /// With the modules that contain them.
    pub impls: Vec<(Name, ItemImpl)>,
    imports: BTreeMap<Name, Vec<String>>,
    /// What the last rule of each macro expands to.
    macros: BTreeMap<String, TokenStream>,
}

pub fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

pub fn is_for_tests(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|a| a.meta.to_token_stream().to_string().replace(' ', "") == "cfg(test)")
}

/// Whether an item is only for other crates of the workspace. Hiding a released item counts as removing it.
pub fn is_hidden(attributes: &[Attribute]) -> bool {
    attributes
        .iter()
        .any(|a| a.meta.to_token_stream().to_string().replace(' ', "") == "doc(hidden)")
}

pub fn segments(path: &syn::Path) -> Vec<String> {
    path.segments.iter().map(|segment| segment.ident.to_string()).collect()
}

fn child(parent: &[String], name: impl ToString) -> Name {
    parent.iter().cloned().chain([name.to_string()]).collect()
}

fn parse(file: &Path) -> Vec<Item> {
    let text = std::fs::read_to_string(file).unwrap_or_else(|e| panic!("{}: {e}", file.display()));
    syn::parse_file(&text).unwrap().items
}

/// The body of a macro with `name` for every variable, and without repetitions.
fn substitute(body: TokenStream, name: &Ident) -> TokenStream {
    let mut result: Vec<TokenTree> = Vec::new();
    let mut tokens = body.into_iter();
    while let Some(token) = tokens.next() {
        match token {
            TokenTree::Punct(sign) if sign.as_char() == '$' => {
                if matches!(tokens.next(), Some(TokenTree::Group(_))) {
                    tokens.next();
                } else {
                    result.push(name.clone().into());
                }
            }
            TokenTree::Group(group) => {
                result.push(Group::new(group.delimiter(), substitute(group.stream(), name)).into());
            }
            other => result.push(other),
        }
    }
    result.into_iter().collect()
}

impl Items {
    pub fn add_crate(&mut self, name: &str, src: &Path) {
        self.add(&[name.to_owned()], src, parse(&src.join("lib.rs")));
    }

    /// The module or definition that `path` means in `module`; `None` if it is in none of the crates.
    pub fn resolve(&self, module: &[String], path: &[String]) -> Option<Name> {
        let mut at = module.to_vec();
        for segment in path {
            let inner = child(&at, segment);
            at = match segment.as_str() {
                "crate" => at[..1].to_vec(),
                "super" => at[..at.len() - 1].to_vec(),
                "self" => at,
                _ if self.modules.contains(&inner) || self.definitions.contains_key(&inner) => {
                    inner
                }
                _ => match self.imports.get(&inner) {
                    Some(target) if target[0] != *segment => self.resolve(&at, target)?,
                    _ => self.modules.get(&child(&[], segment))?.clone(),
                },
            };
        }
        Some(at)
    }

    /// As [`Self::resolve`], but something of another crate has the path by which it is imported from there.
    pub fn origin(&self, module: &[String], path: &[String]) -> Name {
        let prefix = |length: usize| Some((self.resolve(module, &path[..length])?, length));
        let (at, length) = (0..=path.len()).rev().find_map(prefix).unwrap();
        let Some((next, rest)) = path[length..].split_first() else { return at };
        match self.imports.get(&child(&at, next)) {
            Some(target) if target[0] != *next => {
                [self.origin(&at, target), rest.to_vec()].concat()
            }
            _ => path.to_vec(),
        }
    }

    /// Adds items of `module`, whose own modules are in `dir`.
    fn add(&mut self, module: &[String], dir: &Path, items: Vec<Item>) {
        self.modules.insert(module.to_vec());
        for item in items {
            match item {
                Item::Mod(inner) if !is_for_tests(&inner.attrs) => {
                    let name = self.declare(module, &inner.ident, &inner.vis);
                    let dir = dir.join(inner.ident.to_string());
                    let items = match inner.content {
                        Some((_, items)) => items,
                        None if dir.join("mod.rs").exists() => parse(&dir.join("mod.rs")),
                        None => parse(&dir.with_extension("rs")),
                    };
                    self.add(&name, &dir, items);
                }
                Item::Use(import) if is_hidden(&import.attrs) => {}
                Item::Use(import) => self.import(module, &[], &import.tree, &import.vis),
                Item::Impl(block) if !is_for_tests(&block.attrs) => {
                    self.impls.push((module.to_vec(), block))
                }
                Item::Macro(call) => {
                    let items = self.expand(call);
                    self.add(module, dir, items);
                }
                other => self.define(module, other),
            }
        }
    }

    fn declare(&mut self, module: &[String], ident: &Ident, visibility: &Visibility) -> Name {
        let name = child(module, ident);
        if is_public(visibility) {
            self.public.insert(name.clone());
        }
        name
    }

    fn define(&mut self, module: &[String], item: Item) {
        let name = match &item {
            Item::Struct(i) => self.declare(module, &i.ident, &i.vis),
            Item::Enum(i) => self.declare(module, &i.ident, &i.vis),
            Item::Type(i) => self.declare(module, &i.ident, &i.vis),
            Item::Const(i) => self.declare(module, &i.ident, &i.vis),
            Item::Static(i) => self.declare(module, &i.ident, &i.vis),
            Item::Trait(i) => self.declare(module, &i.ident, &i.vis),
            Item::Fn(i) => self.declare(module, &i.sig.ident, &i.vis),
            _ => return,
        };
        self.definitions.insert(name, item);
    }

    fn import(&mut self, module: &[String], prefix: &[String], tree: &UseTree, vis: &Visibility) {
        match tree {
            UseTree::Path(path) => {
                self.import(module, &child(prefix, &path.ident), &path.tree, vis)
            }
            UseTree::Group(group) => {
                for inner in &group.items {
                    self.import(module, prefix, inner, vis);
                }
            }
            UseTree::Name(leaf) if leaf.ident == "self" => {
                self.imports.insert(child(module, prefix.last().unwrap()), prefix.to_vec());
            }
            UseTree::Name(leaf) => {
                let name = self.declare(module, &leaf.ident, vis);
                self.imports.insert(name, child(prefix, &leaf.ident));
            }
            UseTree::Rename(leaf) => {
                let name = self.declare(module, &leaf.rename, vis);
                self.imports.insert(name, child(prefix, &leaf.ident));
            }
            UseTree::Glob(_) => assert!(!is_public(vis), "{module:?}: export items by their names"),
        }
    }

    /// Expands the macros that define a type: `id!` takes its name, and `words!` an enum.
    fn expand(&mut self, call: ItemMacro) -> Vec<Item> {
        let tokens: Vec<TokenTree> = call.mac.tokens.clone().into_iter().collect();
        if let Some(name) = call.ident {
            let body = tokens.iter().rev().find_map(|token| match token {
                TokenTree::Group(group) => Some(group.stream()),
                _ => None,
            });
            self.macros.insert(name.to_string(), body.unwrap());
            return Vec::new();
        }
        let called = segments(&call.mac.path).pop().unwrap();
        if !matches!(called.as_str(), "id" | "words") {
            return Vec::new();
        }
        let name = tokens.iter().rev().find_map(|token| match token {
            TokenTree::Ident(name) => Some(name),
            _ => None,
        });
        let expanded = substitute(self.macros[&called].clone(), name.unwrap());
        let mut items = syn::parse2::<syn::File>(expanded).unwrap().items;
        if let Some(Item::Enum(defined)) = items.first_mut() {
            defined.variants.extend(syn::parse2::<ItemEnum>(call.mac.tokens).unwrap().variants);
        }
        items
    }
}
