//! Requests, and sequences of them.

/// Scripts that run their arguments as a command.
const RELAYS: [&str; 2] = ["return redis.call(unpack(ARGV))", "return redis.pcall(unpack(ARGV))"];

/// A command with its arguments.
#[derive(Clone)]
pub struct Request(pub Vec<Vec<u8>>);

/// Requests that one connection sends as a pipeline.
pub struct Batch {
    pub connection: usize,
    pub requests: Vec<Request>,
}

/// What runs between an empty database and the comparison of the final states.
pub struct Sequence {
    pub title: String,
    pub node: usize,
    /// A random sequence ends at its first mismatch, because later ones mostly follow from it.
    pub is_random: bool,
    pub batches: Vec<Batch>,
}

impl Request {
    pub fn new(command: &str, argument: &[u8]) -> Self {
        Self(vec![command.as_bytes().to_vec(), argument.to_vec()])
    }

    /// In lower case; empty if there is none.
    pub fn word(&self, index: usize) -> String {
        self.0
            .get(index)
            .map(|word| String::from_utf8_lossy(word).to_ascii_lowercase())
            .unwrap_or_default()
    }

    /// As in `COMMAND LIST`.
    pub fn name(&self) -> String {
        let name = self.word(0);
        if self.0.len() > 1 && ["client", "command", "config", "script"].contains(&name.as_str()) {
            return format!("{name}|{}", self.word(1));
        }
        name
    }

    /// Whether it has one of these names, which are separated by spaces.
    pub fn is(&self, names: &str) -> bool {
        let own = self.name();
        names.split(' ').any(|name| name == own)
    }

    pub fn has(&self, option: &str) -> bool {
        self.0.iter().any(|word| word.eq_ignore_ascii_case(option.as_bytes()))
    }

    pub fn is_relayed(&self) -> bool {
        self.0.len() > 4 && RELAYS.iter().any(|relay| self.0[1] == relay.as_bytes())
    }

    /// The command that determines the reply. A relay declares one key.
    pub fn inner(&self) -> Self {
        if self.is_relayed() { Self(self.0[4..].to_vec()) } else { self.clone() }
    }

    /// As `redis-cli` reads it, unless it is long.
    pub fn show(&self) -> String {
        let quoted = |word: &Vec<u8>| {
            if !word.is_empty() && word.len() < 50 && word.iter().all(u8::is_ascii_alphanumeric) {
                word.escape_ascii().to_string()
            } else {
                quote(word)
            }
        };
        shorten(self.0.iter().map(quoted).collect::<Vec<_>>().join(" "))
    }
}

pub fn quote(bytes: &[u8]) -> String {
    if bytes.len() > 400 {
        return format!("\"{}\"... ({} bytes)", bytes[..100].escape_ascii(), bytes.len());
    }
    format!("\"{}\"", bytes.escape_ascii())
}

pub fn shorten(text: String) -> String {
    if text.len() <= 800 { text } else { text.chars().take(800).chain("...".chars()).collect() }
}
