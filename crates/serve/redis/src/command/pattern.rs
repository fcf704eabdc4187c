//! Glob patterns as Redis reads them: `*`, `?`, `[a-c]`, `[^a]`, and `\` before a literal byte. No pattern is invalid.

/// Whether `pattern` matches the whole of `text`, in time of at most the product of their lengths.
pub fn matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
    if text.is_empty() {
        // In Redis, `**` does not match the empty key.
        return matches!(pattern, [] | [b'*']);
    }
    // Only the latest star has to take more bytes: it can take all that an earlier one could.
    let mut retry: Option<(&[u8], &[u8])> = None;
    while let Some((&byte, rest)) = text.split_first() {
        if let Some(after) = pattern.strip_prefix(b"*") {
            if after.is_empty() {
                return true;
            }
            pattern = after;
            retry = Some((after, text));
        } else if let Some(after) = step(pattern, byte) {
            (pattern, text) = (after, rest);
        } else if let Some((after, [_, later @ ..])) = retry {
            (pattern, text) = (after, later);
            retry = Some((after, later));
        } else {
            return false;
        }
    }
    pattern.iter().all(|byte| *byte == b'*')
}

/// The bytes with which every text begins that `pattern` matches.
pub fn literal_prefix(mut pattern: &[u8]) -> Vec<u8> {
    let mut prefix = Vec::new();
    loop {
        match pattern {
            [] | [b'*' | b'?' | b'[', ..] => return prefix,
            [b'\\', literal, rest @ ..] | [literal, rest @ ..] => {
                prefix.push(*literal);
                pattern = rest;
            }
        }
    }
}

/// The rest of the pattern, if its first element, which is no star, matches `byte`.
pub(super) fn step(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    match pattern {
        [] => None,
        [b'?', rest @ ..] => Some(rest),
        [b'[', b'^', rest @ ..] => class(rest, byte, false),
        [b'[', rest @ ..] => class(rest, byte, true),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte).then_some(rest),
    }
}

/// The end of the pattern also ends a class.
fn class(mut pattern: &[u8], byte: u8, wanted: bool) -> Option<&[u8]> {
    let mut found = false;
    loop {
        let (from, to, rest) = match pattern {
            [] => return (found == wanted).then_some(pattern),
            [b']', rest @ ..] => return (found == wanted).then_some(rest),
            [b'\\', literal, rest @ ..] => (*literal, *literal, rest),
            [from, b'-', to, rest @ ..] => (*from, *to, rest),
            [literal, rest @ ..] => (*literal, *literal, rest),
        };
        found |= (from.min(to)..=from.max(to)).contains(&byte);
        pattern = rest;
    }
}
