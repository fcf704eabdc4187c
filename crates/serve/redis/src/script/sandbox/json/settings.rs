//! What a script can configure for its own run.

use crate::script::sandbox::arguments::{bad_argument, number, text};
use mlua::{Lua, MultiValue, Result, Value};

/// Levels of a document, whatever a script configures. Each takes two of the 8,000 slots for references from Rust.
const DEPTH_MAX: usize = 1000;
/// The largest integer of C, which limits settings and the indexes of arrays.
pub(super) const INTEGER_MAX: usize = i32::MAX as usize;
/// Most bytes of a word that an error repeats.
const WORD_BYTES_MAX: usize = 128;

/// The values of the settings that are chosen by a word.
pub(super) const OFF: usize = 0;
pub(super) const ON: usize = 1;
const WORDS: &[&str] = &["off", "on", "null"];

#[derive(Clone, Copy)]
pub(super) enum Setting {
    /// Whether an array that is too sparse becomes an object, and not an error.
    SparseAsObject,
    /// An array is too sparse if it is this many times longer than it has elements. Zero means never.
    SparseRatio,
    /// An array up to this length is never too sparse.
    SparseSafe,
    EncodeDepth,
    DecodeDepth,
    Precision,
    /// It has no effect.
    KeepBuffer,
    EncodeInvalid,
    DecodeInvalid,
}

/// The functions that configure, and the settings that their arguments change.
pub(super) const FUNCTIONS: [(&str, &[Setting]); 7] = [
    ("encode_sparse_array", &[Setting::SparseAsObject, Setting::SparseRatio, Setting::SparseSafe]),
    ("encode_max_depth", &[Setting::EncodeDepth]),
    ("decode_max_depth", &[Setting::DecodeDepth]),
    ("encode_number_precision", &[Setting::Precision]),
    ("encode_keep_buffer", &[Setting::KeepBuffer]),
    ("encode_invalid_numbers", &[Setting::EncodeInvalid]),
    ("decode_invalid_numbers", &[Setting::DecodeInvalid]),
];

enum Allowed {
    Words(&'static [&'static str]),
    Between(usize, usize),
}

impl Setting {
    fn allowed(self) -> Allowed {
        match self {
            Self::SparseAsObject | Self::KeepBuffer | Self::DecodeInvalid => {
                Allowed::Words(&WORDS[..=ON])
            }
            Self::EncodeInvalid => Allowed::Words(WORDS),
            Self::SparseRatio | Self::SparseSafe => Allowed::Between(0, INTEGER_MAX),
            Self::EncodeDepth | Self::DecodeDepth => Allowed::Between(1, INTEGER_MAX),
            Self::Precision => Allowed::Between(1, 14),
        }
    }
}

/// A value for each [`Setting`], in their order.
#[derive(Clone, Copy)]
pub(super) struct Settings([usize; 9]);

impl Settings {
    pub(super) const DEFAULT: Self = Self([OFF, 2, 10, DEPTH_MAX, DEPTH_MAX, 14, ON, OFF, ON]);

    pub(super) fn get(&self, setting: Setting) -> usize {
        self.0[setting as usize]
    }

    /// Whether `setting` allows `depth` levels.
    pub(super) fn allows_depth(&self, setting: Setting, depth: usize) -> bool {
        depth <= self.get(setting).min(DEPTH_MAX)
    }

    /// Changes those of `settings` whose argument is not nil, and returns the values of all of them.
    pub(super) fn configure(
        &mut self,
        lua: &Lua,
        settings: &[Setting],
        arguments: &MultiValue,
    ) -> Result<MultiValue> {
        if arguments.len() > settings.len() {
            return Err(bad_argument(lua, settings.len(), "found too many arguments"));
        }
        let mut values = Vec::new();
        for (index, setting) in settings.iter().copied().enumerate() {
            if arguments.get(index).is_some_and(|argument| !argument.is_nil()) {
                self.0[setting as usize] = read(lua, setting, arguments, index)?;
            }
            values.push(match (setting.allowed(), self.get(setting)) {
                (Allowed::Between(..), value) => Value::Number(value as f64),
                (Allowed::Words(_), value @ (OFF | ON)) => Value::Boolean(value == ON),
                (Allowed::Words(words), value) => Value::String(lua.create_string(words[value])?),
            });
        }
        Ok(MultiValue::from_vec(values))
    }
}

fn read(lua: &Lua, setting: Setting, arguments: &MultiValue, index: usize) -> Result<usize> {
    match (setting.allowed(), arguments[index].as_boolean()) {
        (Allowed::Words(_), Some(truth)) => Ok(usize::from(truth)),
        (Allowed::Words(words), None) => {
            let given = text(lua, arguments, index)?.as_bytes();
            let given: &[u8] = &given;
            words.iter().position(|word| word.as_bytes() == given).ok_or_else(|| {
                let given = given[..given.len().min(WORD_BYTES_MAX)].escape_ascii();
                bad_argument(lua, index, &format!("invalid option '{given}'"))
            })
        }
        (Allowed::Between(least, most), _) => {
            let value = number(lua, arguments, index)?.trunc();
            if (least as f64..=most as f64).contains(&value) {
                return Ok(value as usize);
            }
            // Redis names the first argument, whichever is wrong.
            Err(bad_argument(lua, 0, &format!("expected integer between {least} and {most}")))
        }
    }
}
