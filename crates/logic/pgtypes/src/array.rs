//! The formats of arrays of one dimension. The caller reads and writes the elements.

use crate::fault::{Fault, Result};
use crate::format::{NULL_LENGTH, quote, take, take_one_of, take_while, with_length};
use isotherm_plan::value::Value;

/// Takes the next element, or `None` for a null.
type Reader<'a> = &'a mut dyn FnMut(Option<&[u8]>) -> Result<()>;
type Writer<'a> = &'a dyn Fn(&Value, &mut Vec<u8>) -> Result<()>;

fn is_space(byte: &u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

pub(crate) fn parse(text: &[u8], read: Reader<'_>) -> Result<()> {
    let mut rest = match text.trim_ascii() {
        [b'{', inner @ .., b'}'] if inner.iter().all(is_space) => return Ok(()),
        [b'{', inner @ .., b'}'] => inner,
        [b'[', .., b'}'] => return Err(Fault::Shape),
        _ => return Err(Fault::Syntax),
    };
    let mut buffer = Vec::new();
    loop {
        read(take_element(&mut rest, &mut buffer)?)?;
        take_while(&mut rest, is_space);
        match rest.split_off_first() {
            None => return Ok(()),
            Some(b',') => buffer.clear(),
            Some(_) => return Err(Fault::Syntax),
        }
    }
}

fn take_element<'a>(text: &mut &[u8], buffer: &'a mut Vec<u8>) -> Result<Option<&'a [u8]>> {
    take_while(text, is_space);
    let is_quoted = take_one_of(text, b"\"").is_some();
    let mut escaped_until = 0;
    while is_quoted || !matches!(text, [] | [b',', ..]) {
        match take(text)? {
            [b'\\'] => {
                buffer.extend(take::<1>(text)?);
                escaped_until = buffer.len();
            }
            [b'"'] if is_quoted => return Ok(Some(buffer)),
            [b'{'] if !is_quoted && buffer.is_empty() => return Err(Fault::Shape),
            [b'"' | b'{' | b'}'] if !is_quoted => return Err(Fault::Syntax),
            [byte] => buffer.push(byte),
        }
    }
    while buffer.len() > escaped_until && buffer.pop_if(|last| is_space(last)).is_some() {}
    if buffer.is_empty() {
        return Err(Fault::Syntax);
    }
    Ok((escaped_until > 0 || !buffer.eq_ignore_ascii_case(b"null")).then_some(buffer))
}

pub(crate) fn receive(element_oid: u32, mut bytes: &[u8], read: Reader<'_>) -> Result<()> {
    let mut word = || take(&mut bytes).map(u32::from_be_bytes);
    let (dimensions, has_nulls, oid) = (word()?, word()?, word()?);
    if has_nulls > 1 || oid != element_oid {
        return Err(Fault::Syntax);
    }
    let (count, first_index) = if dimensions == 0 { (0, 1) } else { (word()?, word()?) };
    if dimensions > 1 || (count > 0 && first_index != 1) {
        return Err(Fault::Shape);
    }
    for _ in 0..count {
        read(match take(&mut bytes)? {
            NULL_LENGTH => None,
            length => {
                Some(bytes.split_off(..u32::from_be_bytes(length) as usize).ok_or(Fault::Syntax)?)
            }
        })?;
    }
    bytes.is_empty().then_some(()).ok_or(Fault::Syntax)
}

pub(crate) fn write(all: &[Value], element: Writer<'_>, out: &mut Vec<u8>) -> Result<()> {
    out.push(b'{');
    for (at, value) in all.iter().enumerate() {
        out.extend((at > 0).then_some(b','));
        if matches!(value, Value::Null) {
            out.extend_from_slice(b"NULL");
            continue;
        }
        let start = out.len();
        element(value, out)?;
        let (text, is_special) =
            (&out[start..], |byte| is_space(byte) || b"{},\"\\".contains(byte));
        if text.is_empty() || text.eq_ignore_ascii_case(b"null") || text.iter().any(is_special) {
            quote(out, start, b'"', b'\\');
        }
    }
    out.push(b'}');
    Ok(())
}

pub(crate) fn send(
    element_oid: u32,
    all: &[Value],
    element: Writer<'_>,
    out: &mut Vec<u8>,
) -> Result<()> {
    let header: &[u32] = match all {
        [] => &[0, 0, element_oid],
        _ => &[1, all.contains(&Value::Null).into(), element_oid, all.len() as u32, 1],
    };
    out.extend(header.iter().flat_map(|word| word.to_be_bytes()));
    for value in all {
        match value {
            Value::Null => out.extend(NULL_LENGTH),
            _ => with_length(out, |out| element(value, out))?,
        }
    }
    Ok(())
}
