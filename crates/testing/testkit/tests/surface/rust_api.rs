//! What the Rust client exports, and every type of this workspace that can be reached from there.

use super::root;
use super::rust_items::{Items, Name, is_for_tests, is_hidden, is_public, segments};
use isotherm_compat::{Lines, Snapshot};
use quote::ToTokens;
use std::collections::{BTreeMap, BTreeSet};
use syn::punctuated::Punctuated;
use syn::visit_mut::{self, VisitMut};
use syn::{Attribute, Fields, FnArg, ImplItem, Item, ItemImpl, Signature, Token, Type};

fn text(tokens: &impl ToTokens) -> String {
    let mut text = tokens.to_token_stream().to_string();
    for (wide, narrow) in
        [(" ,", ","), (" <", "<"), ("< ", "<"), (" >", ">"), ("& ", "&"), (",>", ">")]
    {
        text = text.replace(wide, narrow);
    }
    text
}

fn is_exhaustive(attributes: &[Attribute]) -> bool {
    !attributes.iter().any(|a| a.path().is_ident("non_exhaustive"))
}

/// Whether `name` begins with a crate that not every program has. `Self` and type parameters are capitalized.
fn needs_dependency(name: &[String]) -> bool {
    name.len() > 1
        && name[0].starts_with(char::is_lowercase)
        && !matches!(name[0].as_str(), "std" | "core")
}

/// Describes items of one module, and notes the definitions that they mention.
struct Describer<'a> {
    items: &'a Items,
    module: &'a [String],
    facts: Vec<String>,
    mentioned: Vec<Name>,
    /// What they mention of crates that were not read.
    foreign: Vec<Name>,
}

impl VisitMut for Describer<'_> {
    /// Keeps the last segment only: how a type is imported does not matter to callers.
    fn visit_path_mut(&mut self, path: &mut syn::Path) {
        let name = self.items.origin(self.module, &segments(path));
        if self.items.definitions.contains_key(&name) {
            self.mentioned.push(name);
        } else if needs_dependency(&name) && !self.items.modules.contains(&name[..1]) {
            self.foreign.push(name);
        }
        *path = syn::Path::from(path.segments.last().unwrap().clone());
        visit_mut::visit_path_mut(self, path);
    }
}

impl<'a> Describer<'a> {
    fn new(items: &'a Items, module: &'a [String]) -> Self {
        Self { items, module, facts: Vec::new(), mentioned: Vec::new(), foreign: Vec::new() }
    }

    fn typed(&mut self, what: &str, ty: &Type) {
        let mut ty = ty.clone();
        self.visit_type_mut(&mut ty);
        self.facts.push(format!("{what}: {}", text(&ty)));
    }

    fn function(&mut self, signature: &Signature) {
        let mut signature = signature.clone();
        self.visit_signature_mut(&mut signature);
        let input = |input: &FnArg| match input {
            FnArg::Receiver(receiver) => format!("self: {}", text(&receiver.ty)),
            FnArg::Typed(argument) => text(&argument.ty),
        };
        let inputs: Vec<String> = signature.inputs.iter().map(input).collect();
        let Signature { constness, asyncness, ident, generics, output, .. } = &signature;
        self.facts.extend(constness.is_some().then(|| format!("fn {ident} is const")));
        let line = format!(
            "{} fn {ident}{}({}) {} {}",
            text(asyncness),
            text(generics),
            inputs.join(", "),
            text(output),
            text(&generics.where_clause)
        );
        self.facts.push(line.trim().to_owned());
    }

    /// If programs can list all fields, one line lists them too, so that another field changes it.
    fn fields(&mut self, of: &str, fields: &Fields, attributes: &[Attribute], is_variant: bool) {
        let mut names = Lines::new();
        for (index, field) in fields.iter().enumerate() {
            if is_variant || is_public(&field.vis) {
                let name =
                    field.ident.as_ref().map_or_else(|| index.to_string(), ToString::to_string);
                self.typed(&format!("{of} field {name}"), &field.ty);
                names.insert(name);
            }
        }
        let is_closed = names.len() == fields.len() && is_exhaustive(attributes);
        self.facts.push(of.to_owned());
        self.facts.extend(is_closed.then(|| format!("{of} has exactly {names:?}")));
    }

    fn derives(&mut self, attributes: &[Attribute]) {
        for derive in attributes.iter().filter(|a| a.path().is_ident("derive")) {
            let paths =
                derive.parse_args_with(Punctuated::<syn::Path, Token![,]>::parse_terminated);
            for path in paths.unwrap() {
                self.facts.push(format!("impl {}", segments(&path).last().unwrap()));
            }
        }
    }

    fn definition(&mut self, item: &Item) {
        match item {
            Item::Struct(item) => {
                self.derives(&item.attrs);
                let of = format!("struct{}", text(&item.generics));
                self.fields(&of, &item.fields, &item.attrs, false);
            }
            Item::Enum(item) => {
                self.derives(&item.attrs);
                self.facts.push(format!("enum{}", text(&item.generics)));
                for variant in item.variants.iter().filter(|v| !is_hidden(&v.attrs)) {
                    let of = format!("variant {}", variant.ident);
                    self.fields(&of, &variant.fields, &variant.attrs, true);
                }
                if is_exhaustive(&item.attrs) {
                    let names: Lines = item.variants.iter().map(|v| v.ident.to_string()).collect();
                    self.facts.push(format!("enum has exactly {names:?}"));
                }
            }
            Item::Type(item) => self.typed(&format!("type{}", text(&item.generics)), &item.ty),
            Item::Const(item) => self.typed("const", &item.ty),
            Item::Static(item) => self.typed("static", &item.ty),
            Item::Fn(item) => self.function(&item.sig),
            other => panic!("teach this test to describe {}", text(other)),
        }
    }

    fn implementation(&mut self, block: &ItemImpl) {
        if let Some((_, path, _)) = &block.trait_ {
            let (mut path, known) = (path.clone(), self.foreign.len());
            self.visit_path_mut(&mut path);
            self.facts.push(format!("impl {}", text(&path)));
            // Only the client converts from the errors of the internal protocol: no function returns one.
            if path.segments[0].ident == "From" {
                let sources = self.foreign.split_off(known);
                self.foreign.extend(sources.into_iter().filter(|name| name[0] != "isotherm_proto"));
            }
        }
        for item in &block.items {
            match item {
                ImplItem::Fn(f)
                    if is_public(&f.vis) && !is_for_tests(&f.attrs) && !is_hidden(&f.attrs) =>
                {
                    self.function(&f.sig)
                }
                ImplItem::Const(c) if is_public(&c.vis) => {
                    self.typed(&format!("const {}", c.ident), &c.ty)
                }
                ImplItem::Type(t) => self.typed(&format!("type {}", t.ident), &t.ty),
                _ => {}
            }
        }
    }
}

/// Adds a line for each export of `module`, which programs call `path`, and returns the exported definitions by their paths.
fn exports(
    items: &Items,
    module: &[String],
    path: &str,
    lines: &mut Lines,
) -> BTreeMap<String, Name> {
    let mut definitions = BTreeMap::new();
    for name in items.public.iter().filter(|name| name[..name.len() - 1] == *module) {
        let path = format!("{path}::{}", name[module.len()]);
        let target = items.origin(module, &name[module.len()..]);
        let is_read = items.modules.contains(&target[..1]);
        assert!(
            is_read || !target[0].starts_with("isotherm"),
            "{path}: add its crate to this test"
        );
        lines.insert(format!("use {path} = {}", target.last().unwrap()));
        if items.modules.contains(&target) {
            definitions.extend(exports(items, &target, &path, lines));
        } else {
            definitions.insert(path, target);
        }
    }
    definitions
}

/// Whether `block` converts from a type that programs do not get: a message, or a definition that is not `exported`.
fn is_internal(items: &Items, module: &[String], block: &ItemImpl, exported: &[Name]) -> bool {
    let Some((_, path, _)) = &block.trait_ else { return false };
    let mut describer = Describer::new(items, module);
    describer.visit_path_mut(&mut path.clone());
    text(path).contains("pb ::") || describer.mentioned.iter().any(|name| !exported.contains(name))
}

struct Surface {
    lines: Lines,
    /// Types that programs can reach, but cannot import from the package.
    unexported: Vec<String>,
}

fn surface(items: &Items, package: &str) -> Surface {
    let (mut lines, mut seen) = (Lines::new(), BTreeSet::new());
    let paths = exports(items, &[package.to_owned()], package, &mut lines);
    let exported: Vec<Name> = paths.values().cloned().collect();
    let mut next = exported.clone();
    while let Some(name) = next.pop() {
        if !seen.insert(name.clone()) || !items.definitions.contains_key(&name) {
            continue;
        }
        let (short, home) = name.split_last().unwrap();
        let mut describer = Describer::new(items, home);
        describer.definition(&items.definitions[&name]);
        for (module, block) in &items.impls {
            if let Type::Path(of) = &*block.self_ty
                && items.resolve(module, &segments(&of.path)).as_ref() == Some(&name)
                && !is_internal(items, module, block, &exported)
            {
                describer.module = module.as_slice();
                describer.implementation(block);
            }
        }
        lines.extend(describer.facts.iter().map(|fact| format!("{short}: {fact}")));
        // Under the short name, a namesake would hide the loss of a fact that both have.
        if exported.iter().any(|other| *other != name && other.last() == Some(short)) {
            for (path, _) in paths.iter().filter(|(_, target)| **target == name) {
                lines.extend(describer.facts.iter().map(|fact| format!("{path}: {fact}")));
            }
        }
        next.extend(describer.mentioned);
        next.extend(describer.foreign);
    }
    let unexported = seen.into_iter().filter(|name| !exported.contains(name));
    Surface { lines, unexported: unexported.map(|name| name.join("::")).collect() }
}

fn surface_of_source(source: &str) -> Surface {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("lib.rs"), source).unwrap();
    let mut items = Items::default();
    items.add_crate("sample", dir.path());
    surface(&items, "sample")
}

fn surface_of_client() -> Surface {
    let mut items = Items::default();
    items.add_crate("isotherm_client", &root().join("client/src"));
    for (floor, name) in
        [("logic", "aggregate"), ("logic", "index"), ("base", "net"), ("base", "types")]
    {
        items.add_crate(
            &format!("isotherm_{name}"),
            &root().join(format!("crates/{floor}/{name}/src")),
        );
    }
    surface(&items, "isotherm_client")
}

#[test]
fn rust_client_exports_every_type_of_its_signatures() {
    let missing = surface_of_client().unexported;
    assert!(missing.is_empty(), "add `pub use` to client/src/lib.rs for {missing:#?}");
}

#[test]
fn missing_export_is_found_behind_fields_variants_methods_and_aliases() {
    const INNER: &str = "
        pub use inner::Handle;
        mod inner {
            use bytes::Bytes as Buffer;
            use std::time::Duration;
            use tokio::sync;
            pub struct Handle { pub state: Option<State>, private: other::Hidden }
            pub enum State { Open(Id, Duration) }
            pub struct Id;
            pub type Key = Buffer;
            impl Id { pub fn key(&self, limit: sync::Semaphore) -> Key {} }
            impl futures::Stream for Handle {}
        }";
    let needed = [
        "sample::inner::State",
        "sample::inner::Id",
        "sample::inner::Key",
        "bytes::Bytes",
        "tokio::sync::Semaphore",
        "futures::Stream",
    ];
    for missing in needed {
        let others: Vec<&str> = needed.into_iter().filter(|name| *name != missing).collect();
        let source = format!("pub use {{{}}}; {INNER}", others.join(", "));
        assert_eq!(surface_of_source(&source).unexported, [missing]);
    }
}

/// Cargo lets an example use every dependency of the client, which a copy of it in another project cannot.
#[test]
fn examples_need_only_the_client_and_tokio() {
    let manifest = std::fs::read_to_string(root().join("client/Cargo.toml")).unwrap();
    let lines = manifest.split_once("[dependencies]").unwrap().1.lines();
    let names =
        lines.filter(|line| line.contains('=')).filter_map(|line| line.split(['.', ' ']).next());
    let others: Vec<String> =
        names.filter(|name| *name != "tokio").map(|name| name.replace('-', "_")).collect();
    assert!(others.iter().any(|name| name == "isotherm_types"), "{others:?}");
    for entry in std::fs::read_dir(root().join("client/examples")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "rs") {
            continue;
        }
        let source = std::fs::read_to_string(&path).unwrap();
        for name in &others {
            assert!(!source.contains(&format!("{name}::")), "{} uses {name}", path.display());
        }
    }
}

#[test]
fn items_of_the_rust_client_are_only_added() {
    let lines = surface_of_client().lines;
    for expanded in ["NodeId: struct field 0: u64", "OperationState: variant Done"] {
        assert!(lines.contains(expanded), "{expanded}");
    }
    Snapshot::open("rust-client").check(&lines);
}

#[test]
fn changes_that_break_rust_programs_are_told_from_additions() {
    const BEFORE: &str = "
        pub use inner::{Handle, Options};
        mod inner {
            #[derive(Clone)] pub struct Options { pub limit: u32, }
            pub struct Handle { secret: u8, }
            pub enum Closed { A(Open), }
            #[non_exhaustive] pub enum Open { B, }
            impl Handle { pub fn get(&self, key: u8) -> Closed {} }
        }";
    let of = |source: &str| surface_of_source(source).lines;
    for (old, new, is_compatible) in [
        ("secret: u8,", "pub more: u8, other: u16,", true),
        ("B,", "B, C,", true),
        ("key:", "renamed:", true),
        ("-> Closed", "-> crate::inner::Closed", true),
        ("impl Handle {", "impl Handle { pub fn more() {}", true),
        ("Handle, Options", "Handle", false),
        ("u32,", "u32, pub more: u8,", false),
        ("u32,", "u32, private: u8,", false),
        ("A(Open),", "A(Open), C,", false),
        ("B,", "C,", false),
        ("B,", "#[doc(hidden)] B,", false),
        ("pub enum Closed", "#[non_exhaustive] pub enum Closed", false),
        ("#[derive(Clone)]", "", false),
        ("pub fn", "pub(crate) fn", false),
        ("pub fn", "#[doc(hidden)] pub fn", false),
        ("pub use", "#[doc(hidden)] pub use", false),
        ("&self", "&mut self", false),
        ("key: u8", "key: u16", false),
    ] {
        assert!(BEFORE.contains(old), "{old}");
        assert_eq!(
            of(BEFORE).is_subset(&of(&BEFORE.replace(old, new))),
            is_compatible,
            "{old} to {new}"
        );
    }
}

#[test]
fn types_with_one_name_do_not_stand_in_for_each_other() {
    let of = |derive: &str| {
        let other = "pub mod other { #[derive(Clone)] pub struct Total; }";
        surface_of_source(&format!("{derive} pub struct Total; {other}")).lines
    };
    assert!(!of("#[derive(Clone)]").is_subset(&of("")));
    assert!(of("").is_subset(&of("#[derive(Clone)]")));
}

/// The sources do not show auto traits, so the compiler checks them.
const _: () = {
    use isotherm_client::{Client, ClientError, ClientOptions, Identity, ProtectedTimestamp, Scan};
    const fn shared<T: Send + Sync>() {}
    const fn sent<T: Send>() {}
    shared::<(Client, ClientError, ClientOptions, Identity)>();
    sent::<(ProtectedTimestamp, Scan)>();
};
