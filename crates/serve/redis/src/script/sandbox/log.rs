//! `redis.log`. Any user can call it, so its lines are short, few, and cannot pass for those of the node.

use super::budget::Budget;
use crate::script::shares::User;
use mlua::{Error, Lua, MultiValue, Result, Table, Value};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::Level;

/// Size of a text before it is escaped.
const TEXT_BYTES_MAX: usize = 1024;
/// Lines of all scripts of the process in one interval.
const LINES_MAX: u32 = 100;
const INTERVAL: Duration = Duration::from_secs(60);
/// A script names a level by its position here.
const LEVELS: [(&str, Level); 4] = [
    ("LOG_DEBUG", Level::DEBUG),
    ("LOG_VERBOSE", Level::DEBUG),
    ("LOG_NOTICE", Level::INFO),
    ("LOG_WARNING", Level::WARN),
];

static QUOTA: Mutex<Quota> = Mutex::new(Quota::new());

/// Adds `log` and its levels to the table `redis`.
pub(super) fn install(lua: &Lua, redis: &Table, user: &User, budget: &Arc<Budget>) -> Result<()> {
    for (number, (name, _)) in LEVELS.into_iter().enumerate() {
        redis.raw_set(name, number)?;
    }
    let (user, budget) = (user.clone(), budget.clone());
    let function = lua.create_function(move |lua, arguments: MultiValue| {
        budget.check()?;
        log(lua, user.as_deref(), arguments)
    })?;
    redis.raw_set("log", function)
}

fn log(lua: &Lua, user: Option<&str>, mut arguments: MultiValue) -> Result<()> {
    let first = arguments.pop_front().unwrap_or(Value::Nil);
    if arguments.is_empty() {
        return Err(Error::runtime("ERR redis.log() requires two arguments or more."));
    }
    let Some(number) = lua.coerce_number(first)?.map(f64::trunc) else {
        return Err(Error::runtime("ERR First argument must be a number (log level)."));
    };
    if !(0.0..LEVELS.len() as f64).contains(&number) {
        return Err(Error::runtime("ERR Invalid debug level."));
    }
    let level = LEVELS[number as usize].1;
    // Lines below the log level of the node must not use up the quota.
    if !is_enabled(level) {
        return Ok(());
    }
    let Some(dropped) = QUOTA.lock().admit(Instant::now()) else { return Ok(()) };
    let escaped = text_of(lua, arguments)?;
    let (text, dropped) = (escaped.as_str(), (dropped > 0).then_some(dropped));
    if level == Level::WARN {
        tracing::warn!(user, text, dropped, "a Redis script has called redis.log");
    } else if level == Level::INFO {
        tracing::info!(user, text, dropped, "a Redis script has called redis.log");
    } else {
        tracing::debug!(user, text, dropped, "a Redis script has called redis.log");
    }
    Ok(())
}

fn is_enabled(level: Level) -> bool {
    (level == Level::WARN && tracing::enabled!(Level::WARN))
        || (level == Level::INFO && tracing::enabled!(Level::INFO))
        || tracing::enabled!(Level::DEBUG)
}

/// The strings and numbers among `arguments`, in printable ASCII.
fn text_of(lua: &Lua, arguments: MultiValue) -> Result<String> {
    let mut text: Vec<u8> = Vec::new();
    for (index, argument) in arguments.into_iter().enumerate() {
        let Some(part) = lua.coerce_string(argument)? else { continue };
        if index > 0 {
            text.push(b' ');
        }
        let part = part.as_bytes();
        text.extend_from_slice(&part[..part.len().min(TEXT_BYTES_MAX + 1)]);
        if text.len() > TEXT_BYTES_MAX {
            text.truncate(TEXT_BYTES_MAX);
            text.extend_from_slice(b"...");
            break;
        }
    }
    Ok(text.escape_ascii().to_string())
}

struct Quota {
    began: Option<Instant>,
    lines: u32,
    dropped: u64,
}

impl Quota {
    const fn new() -> Self {
        Self { began: None, lines: 0, dropped: 0 }
    }

    /// If a line may be written, returns how many were dropped since the last one.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        if self.began.is_none_or(|began| now - began >= INTERVAL) {
            (self.began, self.lines) = (Some(now), 0);
        }
        if self.lines == LINES_MAX {
            self.dropped += 1;
            return None;
        }
        self.lines += 1;
        Some(std::mem::take(&mut self.dropped))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_beyond_the_quota_are_dropped_and_counted() {
        let (mut quota, now) = (Quota::new(), Instant::now());
        assert!((0..LINES_MAX).all(|_| quota.admit(now) == Some(0)));
        assert_eq!([quota.admit(now), quota.admit(now + INTERVAL / 2)], [None, None]);
        assert_eq!([quota.admit(now + INTERVAL), quota.admit(now + INTERVAL)], [Some(2), Some(0)]);
    }

    #[test]
    fn a_text_is_escaped_and_cut() -> Result<()> {
        let lua = Lua::new();
        let text = |source: &str| -> Result<String> {
            text_of(&lua, lua.load(source).call::<MultiValue>(())?)
        };
        assert_eq!(text(r"return 'a\n\27\255', {}, 1.5")?, r"a\n\x1b\xff 1.5");
        assert_eq!(
            text("return ('x'):rep(1e5), 'y'")?,
            format!("{}...", "x".repeat(TEXT_BYTES_MAX))
        );
        Ok(())
    }
}
