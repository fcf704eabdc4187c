//! Requests of Redis clients.

use super::{Parser, ProtocolError, Reply, Version};
use bytes::Bytes;
use isotherm_fuzz::fuzz;

/// The requests before the first error, if `input` arrives in pieces of `step` bytes.
fn parse(
    input: &[u8],
    step: usize,
    is_authenticated: bool,
) -> (Vec<Vec<Bytes>>, Option<ProtocolError>) {
    let (mut parser, mut requests) = (Parser::default(), Vec::new());
    for mut piece in input.chunks(step) {
        while !piece.is_empty() {
            match parser.parse(&mut piece, is_authenticated) {
                Ok(request) => requests.extend(request),
                Err(error) => return (requests, Some(error)),
            }
            assert_eq!(parser.is_inside_request(), parser.size_bytes() > 0);
        }
    }
    (requests, None)
}

#[test]
fn any_bytes_give_the_same_requests_in_any_pieces() {
    let samples = ["*2\r\n$3\r\nGET\r\n$0\r\n\r\n*0\r\nPING\r\n", "SET 'a\\'' \"\\x41\\n\"\n"];
    fuzz("resp_request", samples, |input| {
        for is_authenticated in [false, true] {
            let whole = parse(input, usize::MAX, is_authenticated);
            for step in [1, 7] {
                assert_eq!(parse(input, step, is_authenticated), whole);
            }
            for request in whole.0 {
                let mut encoded = Vec::new();
                let array = Reply::Array(request.iter().cloned().map(Reply::Bulk).collect());
                array.encode(Version::Resp2, &mut encoded);
                assert_eq!(parse(&encoded, usize::MAX, true), (vec![request], None));
            }
        }
    });
}
