//! JSON Lines: one object per line. A bad line does not affect the others.

use crate::file_lines::{FileLines, too_long};
use crate::json_object::Objects;
use crate::json_wrapper::ADVICE;
use crate::sink::Sink;
use std::io;

/// Sends every row of a file, until the sink closes.
pub fn read(mut file: FileLines<'_>, sink: &mut Sink<'_>) -> io::Result<()> {
    let objects = Objects::new(sink.options);
    while sink.is_open {
        file.release();
        let Some(line) = file.next_line()? else { break };
        if line.is_cut {
            sink.row += 1;
            sink.if_single = Some(ADVICE.to_owned());
            sink.send(line.number, Err(too_long()));
        } else if !line.text.trim_ascii().is_empty() {
            let row = objects.row(line.number, line.text, sink);
            sink.send_typed(line.number, row);
        }
    }
    Ok(())
}
