//! Checks the sizes and checksums of the parts of a workbook. The library keeps all shared texts and styles in memory,
//! has no limit for one element, and stops reading before the checksum.

use super::number_formats::has_bare_unit;
use crate::message::problem;
use crate::typed::damage::damaged;
use quick_xml::events::{BytesStart, Event};
use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use zip::ZipArchive;

const DIRECTORY_BYTES_MAX: u64 = 8 << 20;
const UNPACKED_BYTES_MAX: u64 = 8 << 30;
/// Most bytes of a part that is not XML, such as a picture.
const OTHER_BYTES_MAX: u64 = 64 << 20;
const HELD_BYTES_MAX: u64 = 512 << 20;
/// Most bytes of one element. A cell of Excel has at most 32,767 characters.
const ELEMENT_BYTES_MAX: u64 = 2 << 20;
const DEPTH_MAX: usize = 64;

/// Why the cells of a workbook may not be what they seem.
#[derive(Clone, Copy, Default)]
pub struct Ambiguities {
    /// Whether the writer asks spreadsheets to calculate all formulas, which it may not have done itself.
    pub is_uncalculated: bool,
    /// Whether an amount may pass for a date.
    pub has_bare_units: bool,
}

#[derive(Default)]
pub struct Contents {
    pub has_merged_cells: bool,
    pub ambiguities: Ambiguities,
    has_workbook: bool,
    /// Estimate of the library's memory.
    held: u64,
}

/// Like `Take`, with a limit that can be changed after the archive has taken the file.
struct Limited<'a>(&'a File, &'a Cell<u64>);

impl Read for Limited<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.0.take(self.1.get()).read(into)?;
        self.1.set(self.1.get() - count as u64);
        Ok(count)
    }
}

impl Seek for Limited<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

fn too_large(what: &str) -> io::Error {
    problem(format!("the workbook has {what}: save the sheet as CSV"))
}

pub fn check(file: &File) -> io::Result<Contents> {
    let limit = Cell::new(DIRECTORY_BYTES_MAX);
    let mut zip = ZipArchive::new(Limited(file, &limit))
        .map_err(|error| damaged(format!("xlsx: {error}")))?;
    limit.set(u64::MAX);
    let foreign = || {
        problem(
            "the file is a zip archive, but no xlsx workbook: save it as xlsx or CSV, or unpack it",
        )
    };
    let (mut contents, mut room) = (Contents::default(), UNPACKED_BYTES_MAX);
    zip.index_for_name("[Content_Types].xml").ok_or_else(foreign)?;
    for at in 0..zip.len() {
        let part = zip.by_index(at).map_err(damaged)?;
        let name = String::from_utf8_lossy(part.name_raw()).to_ascii_lowercase();
        let mut part = part.take(room);
        // Custom parts can have any encoding, and the library has no use for them.
        let checked = if (name.ends_with(".xml") && !name.starts_with("customxml/item"))
            || name.ends_with(".rels")
        {
            contents.scan(&name, &mut part)
        } else {
            match io::copy(&mut part.by_ref().take(OTHER_BYTES_MAX), &mut io::sink()) {
                Ok(OTHER_BYTES_MAX) => Err(too_large("an attachment of 64 MiB or more")),
                copied => copied.map(drop).map_err(damaged),
            }
        };
        room = part.limit();
        if room == 0 {
            return Err(too_large("more than 8 GiB of content"));
        }
        checked?;
    }
    if contents.has_workbook { Ok(contents) } else { Err(foreign()) }
}

impl Contents {
    fn scan(&mut self, name: &str, part: &mut dyn Read) -> io::Result<()> {
        let is_held = ["sharedstrings.xml", "styles.xml", "theme1.xml", ".rels"]
            .iter()
            .any(|end| name.ends_with(end));
        let mut xml = quick_xml::Reader::from_reader(BufReader::new(part).take(ELEMENT_BYTES_MAX));
        xml.config_mut().expand_empty_elements = true;
        let (mut buffer, mut depth, mut longest) = (Vec::new(), 0, 0);
        // The depth of an element whose content is read at once.
        let mut whole = None;
        let mut is_workbook = false;
        loop {
            buffer.clear();
            let before = xml.get_ref().limit();
            let event = xml.read_event_into(&mut buffer);
            let bytes = before - xml.get_ref().limit();
            if bytes == before || depth > DEPTH_MAX {
                return Err(too_large("an element of more than 2 MiB or 64 levels"));
            }
            longest = bytes.max(longest);
            match event.map_err(damaged)? {
                Event::Eof => return Ok(()),
                Event::Start(element) => {
                    depth += 1;
                    match element.local_name().as_ref() {
                        "c" | "si" => whole = whole.or(Some(depth)),
                        "workbook" | "sheet" | "definedName" => is_workbook = true,
                        _ => {}
                    }
                    self.add(&element, longest);
                }
                Event::End(_) => {
                    whole = whole.filter(|at| *at < depth);
                    depth -= 1;
                }
                _ => {}
            }
            self.held += if is_held || is_workbook { bytes } else { 0 };
            if self.held > HELD_BYTES_MAX {
                return Err(too_large("texts and styles that need more than 512 MiB of memory"));
            }
            if whole.is_none() {
                xml.get_mut().set_limit(ELEMENT_BYTES_MAX);
            }
        }
    }

    fn add(&mut self, element: &BytesStart<'_>, longest: u64) {
        match element.local_name().as_ref() {
            "workbook" => self.has_workbook = true,
            "calcPr" => {
                self.ambiguities.is_uncalculated =
                    matches!(element.try_get_attribute("fullCalcOnLoad"), Ok(Some(_)))
            }
            "si" => self.held += 48,
            "mergeCell" => (self.has_merged_cells, self.held) = (true, self.held + 32),
            // A style has copies of the name of its font and of its format.
            "xf" => self.held += 1024 + 2 * longest,
            "numFmt" => {
                let format = element.try_get_attribute("formatCode").ok().flatten();
                let format = format
                    .as_ref()
                    .and_then(|own| own.normalized_value(quick_xml::XmlVersion::Implicit1_0).ok());
                self.ambiguities.has_bare_units |= format.is_some_and(|own| has_bare_unit(&own));
                self.held += 512;
            }
            "font" | "fill" | "border" | "sheet" | "definedName" | "Relationship" => {
                self.held += 512
            }
            _ => {}
        }
    }
}
