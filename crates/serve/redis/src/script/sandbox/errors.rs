//! Says where in its script an error has happened.

use mlua::{Error, Lua};

/// The name of a script in error messages.
pub(super) const SCRIPT_NAME: &str = "@user_script";
/// Stack frames that are searched for the line of an error.
const FRAMES_MAX: usize = 32;

/// The line of the script that is running, or has called what is running.
pub(super) fn current_line(lua: &Lua) -> Option<usize> {
    (0..FRAMES_MAX).find_map(|level| line_at(lua, level))
}

/// The error of a library function. Like those of functions in C, it begins with the place of the call, and has no
/// error code when the script catches it.
pub(super) fn failure(lua: &Lua, text: &str) -> Error {
    Error::external(match line_at(lua, 1) {
        Some(line) => format!("{}:{line}: {text}", SCRIPT_NAME.trim_start_matches('@')),
        None => text.to_owned(),
    })
}

fn line_at(lua: &Lua, level: usize) -> Option<usize> {
    lua.inspect_stack(level, |frame| {
        let is_script = frame.source().source.as_deref() == Some(SCRIPT_NAME);
        frame.current_line().filter(|_| is_script)
    })?
}
