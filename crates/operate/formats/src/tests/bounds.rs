//! Memory does not grow with a file.

use super::{csv, gzip, piped};
use crate::{Line, read};
use std::io::{self, Read};

#[test]
fn endless_line_is_refused() {
    for (options, start) in [(csv(), ""), (piped(), "a\t1\n"), (piped(), "[{\"key\":\"")] {
        let input = start.as_bytes().chain(io::repeat(b'x'));
        let error = read(input, &options, |_| true, |_| {}).unwrap_err().to_string();
        assert!(error.contains("longer than"), "{error}");
    }
}

#[test]
fn memory_is_a_tenth_of_a_compressed_file() {
    let value = "x".repeat(1000);
    for (start, row, end) in [
        ("key,value\n", format!("a,{value}\n"), "a,1"),
        ("[", format!("{{\"key\":1,\"value\":\"{value}\"}},"), "{\"key\":1,\"value\":1}]"),
    ] {
        let file = [gzip(start), gzip(&row.repeat(1000)).repeat(20), gzip(end)].concat();
        let mut rows = 0;
        let used = allocation_counter::measure(|| {
            let send = |line: Line| {
                rows += u32::from(matches!(line, Line::Row(..)));
                true
            };
            read(file.as_slice(), &piped(), send, |_| {}).unwrap();
        });
        assert_eq!(rows, 20_001_u32);
        assert!(used.bytes_max < 2_000_000, "{}", used.bytes_max);
    }
}
