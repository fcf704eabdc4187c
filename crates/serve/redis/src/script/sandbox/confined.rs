//! Decides from its bytecode whether a script can change the interpreter that it runs in.
//!
//! The only tables that outlive a run are the globals, the libraries and the metatable of strings. A script cannot
//! change a table that it never holds, whatever it does with `rawset`, `setmetatable` or `table.insert`. It can reach
//! these tables only through `_G`, `getmetatable` and the names of the libraries, because it cannot load code, no
//! library contains a table, and no other function returns one of them. So a script is *confined* if
//!
//! * it assigns to no global, and
//! * each global that it reads is harmless, or is a library that is at once replaced by one of its fields.
//!
//! `string.len(s)` and `local floor = math.floor` are confined, and `local m = math` is not. Code that is never
//! reached counts too. The decision costs nothing while the script runs.

/// Globals that lead to nothing that outlives a run. `collectgarbage` and `gcinfo` are missing because the settings
/// of the collector and its garbage do.
const HARMLESS: &[&str] = &[
    "ARGV",
    "KEYS",
    "_VERSION",
    "assert",
    "error",
    "ipairs",
    "next",
    "pairs",
    "pcall",
    "rawequal",
    "rawget",
    "rawset",
    "select",
    "setmetatable",
    "tonumber",
    "tostring",
    "type",
    "unpack",
    "xpcall",
];
/// Tables without a metatable, all of whose fields are harmless.
pub(super) const LIBRARIES: &[&str] =
    &["bit", "cjson", "coroutine", "math", "redis", "string", "table"];

/// How the bytecode of Lua 5.1 begins. The rest of the header describes this machine.
const SIGNATURE: &[u8] = b"\x1bLua\x51\0";
const HEADER_BYTES: usize = 12;

const LOAD_CONSTANT: u32 = 1;
const GET_GLOBAL: u32 = 5;
const GET_FIELD: u32 = 6;
const SET_GLOBAL: u32 = 7;

/// `bytecode` must come from the compiler of this process, which also bounds how deeply functions are nested.
pub(super) fn is_confined(bytecode: &[u8]) -> bool {
    let mut reader = Reader(bytecode);
    reader.take(HEADER_BYTES).is_some_and(|header| header.starts_with(SIGNATURE))
        && reader.confined_function().is_some()
        && reader.0.is_empty()
}

#[derive(Clone, Copy)]
struct Instruction(u32);

impl Instruction {
    fn operation(self) -> u32 {
        self.0 & 0x3f
    }

    /// The register that gets the result.
    fn target(self) -> u32 {
        (self.0 >> 6) & 0xff
    }

    /// The register with the table of [`GET_FIELD`].
    fn table(self) -> u32 {
        self.0 >> 23
    }

    /// The constant with the name of a global.
    fn name(self) -> usize {
        (self.0 >> 14) as usize
    }
}

/// A few words of `code` are operands. To take them for instructions can only refuse a script.
fn is_confined_code(code: &[Instruction], constants: &[Option<&[u8]>]) -> bool {
    code.iter().enumerate().all(|(at, instruction)| match instruction.operation() {
        SET_GLOBAL => false,
        GET_GLOBAL => {
            let name = constants.get(instruction.name()).copied().flatten();
            let is_in = |names: &[&str]| names.iter().any(|known| Some(known.as_bytes()) == name);
            is_in(HARMLESS)
                || (is_in(LIBRARIES) && replaces_by_field(&code[at + 1..], instruction.target()))
        }
        _ => true,
    })
}

/// Whether `code` begins by overwriting the table in `register` with one of its fields.
fn replaces_by_field(code: &[Instruction], register: u32) -> bool {
    // In a function with more than 256 constants, the name of the field is loaded first.
    let loads_name = code.first().is_some_and(|first| first.operation() == LOAD_CONSTANT);
    code.get(usize::from(loads_name)).is_some_and(|next| {
        next.operation() == GET_FIELD && next.table() == register && next.target() == register
    })
}

/// The bytecode that is not read yet.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// Reads a function with those inside of it. `None`: one is not confined, or is not understood.
    fn confined_function(&mut self) -> Option<()> {
        // The name of the source is followed by two line numbers, and four counts of one byte.
        self.string()?;
        self.take(12)?;
        let mut code = Vec::new();
        for _ in 0..self.word()? {
            code.push(Instruction(self.word()?));
        }
        let mut constants = Vec::new();
        for _ in 0..self.word()? {
            // The types are nil, boolean, number and string.
            constants.push(match self.take(1)?[0] {
                0 => None,
                1 => self.take(1).map(|_| None)?,
                3 => self.take(8).map(|_| None)?,
                4 => self.string()?.strip_suffix(b"\0"),
                _ => return None,
            });
        }
        if !is_confined_code(&code, &constants) {
            return None;
        }
        for _ in 0..self.word()? {
            self.confined_function()?;
        }
        self.skip_names()
    }

    /// Skips the lines of the instructions, the locals with their extents, and the upvalues.
    fn skip_names(&mut self) -> Option<()> {
        let lines = self.word()? as usize;
        self.take(lines.checked_mul(4)?)?;
        for _ in 0..self.word()? {
            self.string()?;
            self.take(8)?;
        }
        for _ in 0..self.word()? {
            self.string()?;
        }
        Some(())
    }

    fn take(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(bytes)?;
        self.0 = rest;
        Some(taken)
    }

    fn word(&mut self) -> Option<u32> {
        Some(u32::from_ne_bytes(self.take(4)?.try_into().ok()?))
    }

    /// A string that is present ends with a zero byte.
    fn string(&mut self) -> Option<&'a [u8]> {
        let length = usize::from_ne_bytes(self.take(size_of::<usize>())?.try_into().ok()?);
        self.take(length)
    }
}
