//! The entry of a command, and the search among entries.

use super::arguments::is;
use super::errors::{unknown_command, unknown_subcommand, wrong_arity};
use super::parsed::{Command, Data, Parsed};
use super::shape::Shape;
use crate::resp::{Reply, Version};
use bytes::Bytes;
use isotherm_values::parse_integer;

/// Gets the whole request, whose length fits the arity.
type Parser = fn(&[Bytes]) -> Parsed;

/// Which arguments are keys. The name of the command has index 0.
#[derive(Debug, Clone, Copy)]
pub(super) enum Keys {
    /// The one at this index.
    At(usize),
    /// The first two.
    Two,
    /// From the first to the end, in steps of this size.
    Every(usize),
    /// The second argument says how many follow it.
    Counted,
}

impl Keys {
    pub(super) fn of(self, args: &[Bytes]) -> impl Iterator<Item = &Bytes> {
        let counted = || {
            let count = usize::try_from(parse_integer(args.get(2)?)?).ok()?;
            args[3..].get(..count)
        };
        let (keys, step) = match self {
            Self::At(index) => (args.get(index..=index), 1),
            Self::Two => (args.get(1..3), 1),
            Self::Every(step) => (args.get(1..), step),
            Self::Counted => (counted(), 1),
        };
        keys.unwrap_or_default().iter().step_by(step)
    }
}

/// A command or subcommand.
#[derive(Debug)]
pub struct Spec {
    /// In lower case; `client|id` for a subcommand.
    pub name: &'static str,
    /// Whether it can change data. False for `EVAL` and `EXEC`, where the commands inside decide.
    pub writes: bool,
    /// Whether it is accepted after `MULTI`.
    pub in_multi: bool,
    /// Whether a script may call it.
    pub in_script: bool,
    /// Whether it is accepted without authentication.
    pub before_auth: bool,
    /// The length of a request; if negative, the least length.
    pub(super) arity: i64,
    /// Flags and `@categories` for `COMMAND`, separated by spaces.
    pub(super) flags: &'static str,
    /// The keys, with the flags that `COMMAND` reports for them.
    pub(super) key_specs: Vec<(Keys, &'static str)>,
    pub(super) group: &'static str,
    pub(super) syntax: &'static str,
    pub(super) summary: &'static str,
    pub(super) subcommands: Vec<Spec>,
    parser: Parser,
}

impl Spec {
    pub(super) fn new(name: &'static str, arity: i64, flags: &'static str) -> Self {
        let has = |flag: &str| flags.split(' ').any(|word| word == flag);
        Self {
            name,
            writes: has("write"),
            in_multi: !has("no_multi"),
            in_script: !has("noscript"),
            before_auth: has("no_auth"),
            arity,
            flags,
            key_specs: Vec::new(),
            group: "",
            syntax: "",
            summary: "",
            subcommands: Vec::new(),
            // Stays for commands that need a subcommand.
            parser: |args| Err(wrong_arity(&args[0])),
        }
    }

    pub(super) fn key(mut self, keys: Keys, flags: &'static str) -> Self {
        self.key_specs.push((keys, flags));
        self
    }

    pub(super) fn doc(self, syntax: &'static str, summary: &'static str) -> Self {
        Self { syntax, summary, ..self }
    }

    pub(super) fn parser(self, parser: Parser) -> Self {
        Self { parser, ..self }
    }

    /// The command as a user types it.
    pub(super) fn usage(&self) -> String {
        let name = self.name.to_ascii_uppercase().replace('|', " ");
        if self.syntax.is_empty() { name } else { format!("{name} {}", self.syntax) }
    }

    pub(super) fn check_arity(&self, args: &[Bytes]) -> Result<(), Reply> {
        let length = args.len() as i64;
        let fits = if self.arity < 0 { length >= -self.arity } else { length == self.arity };
        if fits { Ok(()) } else { Err(wrong_arity(self.name.as_bytes())) }
    }

    /// Parses a whole request. Its errors are those that Redis reports at execution: they do not discard a `MULTI`.
    pub fn parse(&self, args: &[Bytes]) -> Result<Command, Reply> {
        self.check_arity(args)?;
        (self.parser)(args)
    }

    /// Like [`Self::parse`], for a client that may use RESP3, in which `HRANDFIELD` nests its reply.
    pub fn parse_for(&self, args: &[Bytes], version: Version) -> Result<Command, Reply> {
        let mut command = self.parse(args)?;
        if let Command::Data(Data::Ops { shape: Shape::RandomFields { nested, .. }, .. }) =
            &mut command
        {
            *nested = version == Version::Resp3;
        }
        Ok(command)
    }

    /// The keys that a request names.
    pub fn keys<'a>(&self, args: &'a [Bytes]) -> impl Iterator<Item = &'a Bytes> {
        self.key_specs.iter().flat_map(move |(keys, _)| keys.of(args))
    }
}

/// All commands.
pub(super) struct Table {
    /// In the order of the book's page.
    pub(super) commands: Vec<Spec>,
    /// Packed names with their positions in `commands`, sorted.
    index: Vec<(u128, usize)>,
}

impl Table {
    /// Takes named groups, in which subcommands follow their command.
    pub(super) fn new(groups: Vec<(&'static str, Vec<Spec>)>) -> Self {
        let (mut commands, mut index) = (Vec::<Spec>::new(), Vec::new());
        for (group, specs) in groups {
            for mut spec in specs {
                spec.group = group;
                if spec.name.contains('|') {
                    commands.last_mut().expect("a command comes first").subcommands.push(spec);
                } else {
                    index.push((pack(spec.name.as_bytes()).expect("a short name"), commands.len()));
                    commands.push(spec);
                }
            }
        }
        index.sort_unstable();
        Self { commands, index }
    }

    /// Commands and subcommands.
    pub(super) fn all(&self) -> impl Iterator<Item = &Spec> {
        self.commands.iter().flat_map(|spec| std::iter::once(spec).chain(&spec.subcommands))
    }

    /// The entry for a request, of any length.
    pub(super) fn find(&self, args: &[Bytes]) -> Result<&Spec, Reply> {
        let (name, rest) = args.split_first().ok_or_else(|| unknown_command(b"", &[]))?;
        let found = pack(name)
            .and_then(|name| self.index.binary_search_by_key(&name, |entry| entry.0).ok());
        let found = found.ok_or_else(|| unknown_command(name, rest))?;
        let spec = &self.commands[self.index[found].1];
        match rest.first() {
            Some(word) if !spec.subcommands.is_empty() => {
                let found =
                    spec.subcommands.iter().find(|sub| is(word, &sub.name[spec.name.len() + 1..]));
                found.ok_or_else(|| unknown_subcommand(spec.name, word))
            }
            _ => Ok(spec),
        }
    }
}

/// A name in lower case as one number, which is compared without hashing or allocating. The leading 1 marks its length.
fn pack(name: &[u8]) -> Option<u128> {
    let append = |packed: u128, byte: &u8| (packed << 8) | u128::from(byte.to_ascii_lowercase());
    (name.len() < size_of::<u128>()).then(|| name.iter().fold(1, append))
}
