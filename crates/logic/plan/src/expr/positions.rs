//! Lists of the rows that are selected.

/// The first `rows` positions, without the ascending `hidden` ones.
pub(super) fn without(hidden: &[u16], rows: u16) -> Vec<u16> {
    let (mut kept, mut start) = (Vec::with_capacity(rows.into()), 0);
    for end in hidden.iter().copied().chain([rows]) {
        kept.extend(start..end);
        start = end + 1;
    }
    kept
}

/// For each byte, the positions of its set bits, and their number.
static OFFSETS: [([u16; 8], usize); 256] = {
    let (mut table, mut at) = ([([0; 8], 0); 256], 0);
    while at < 256 * 8 {
        let (byte, bit) = (at / 8, at % 8);
        if byte >> bit & 1 == 1 {
            table[byte].0[table[byte].1] = bit as u16;
            table[byte].1 += 1;
        }
        at += 1;
    }
    table
};

/// The positions of `wanted`, which is one bit. It takes eight at once, without a branch that the data could mislead.
pub(crate) fn positions(truths: &[u8], wanted: u8) -> Vec<u16> {
    let (mut found, mut count) = (vec![0_u16; truths.len()], 0);
    let all = u64::from_le_bytes([wanted; 8]);
    let (runs, rest) = truths.as_chunks();
    for (run, first) in runs.iter().zip((0_u16..).step_by(8)) {
        let ones = (u64::from_le_bytes(*run) & all) >> wanted.trailing_zeros();
        // The product has one bit of each byte in its highest byte.
        let (offsets, hits) = &OFFSETS[(ones.wrapping_mul(0x0102_0408_1020_4080) >> 56) as usize];
        let next: &mut [u16; 8] =
            found[count..].first_chunk_mut().expect("no more were found than passed");
        for at in 0..8 {
            next[at] = first | offsets[at];
        }
        count = count.wrapping_add(*hits);
    }
    for (at, bits) in (8 * runs.len()..).zip(rest) {
        found[count] = at as u16;
        count += usize::from(*bits == wanted);
    }
    found.truncate(count);
    found
}
