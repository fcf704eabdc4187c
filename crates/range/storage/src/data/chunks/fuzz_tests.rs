//! Damaged headers of chunks.

use super::chunk::StoredChunk;
use super::file::Fingerprint;
use isotherm_fuzz::fuzz;
use isotherm_types::KeyRange;

#[test]
fn damaged_header_is_refused_or_encoded_to_the_same_bytes() {
    let fingerprint = Fingerprint { bytes: 64, sections: 2, checksum: 9 };
    let encode = |chunk: StoredChunk| [chunk.header_key(), chunk.header()].concat();
    let samples = [KeyRange::all(), KeyRange::point(b"a")]
        .map(|span| encode(StoredChunk::new(7, &span, true, fingerprint)));
    fuzz("chunk_header", samples, |input| {
        let (key, header) = input.split_at(input.len().min(10));
        if let Some(chunk) = StoredChunk::decode(key, header) {
            assert_eq!(encode(chunk), input);
        }
    });
}
