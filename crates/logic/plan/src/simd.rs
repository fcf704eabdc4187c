//! Loops that are compiled once more for wider vector instructions. The processor is asked at run time, so the binary stays
//! portable. Each function must be simple enough to be inlined and vectorized.

use multiversion::multiversion;

#[multiversion(targets("x86_64+avx2"))]
pub(crate) fn map<T: Copy, R: Copy + Default, F: Fn(T) -> R>(items: &[T], function: F) -> Vec<R> {
    let mut results = vec![R::default(); items.len()];
    for (result, item) in results.iter_mut().zip(items) {
        *result = function(*item);
    }
    results
}

#[multiversion(targets("x86_64+avx2"))]
pub(crate) fn pairwise<T: Copy, R: Copy + Default, F: Fn(T, T) -> R>(
    a: &[T],
    b: &[T],
    function: F,
) -> Vec<R> {
    let mut results = vec![R::default(); a.len()];
    for (result, (a, b)) in results.iter_mut().zip(a.iter().zip(b)) {
        *result = function(*a, *b);
    }
    results
}

/// Like [`map`] for the items at ascending `rows`. Where a condition accepts nearly all rows, most of them lie in runs.
#[multiversion(targets("x86_64+avx2"))]
pub(crate) fn gather<T: Copy, R: Copy + Default, F: Fn(T) -> R>(
    items: &[T],
    rows: &[u16],
    function: F,
) -> Vec<R> {
    const RUN: usize = 16;
    let mut results = vec![R::default(); rows.len()];
    for (results, rows) in results.chunks_mut(RUN).zip(rows.chunks(RUN)) {
        if let (Some(results), Some(rows)) =
            (results.first_chunk_mut::<RUN>(), rows.first_chunk::<RUN>())
            && usize::from(rows[RUN - 1] - rows[0]) == RUN - 1
            && let Some(run) = items[usize::from(rows[0])..].first_chunk::<RUN>().copied()
        {
            for at in 0..RUN {
                results[at] = function(run[at]);
            }
            continue;
        }
        for (result, row) in results.iter_mut().zip(rows) {
            *result = function(items[usize::from(*row)]);
        }
    }
    results
}

/// [`gather`] for some `rows`, or else [`map`].
#[inline]
pub(crate) fn select<T: Copy, R: Copy + Default>(
    items: &[T],
    rows: Option<&[u16]>,
    function: impl Fn(T) -> R,
) -> Vec<R> {
    match rows {
        Some(rows) => gather(items, rows, function),
        None => map(items, function),
    }
}

/// `if holds { yes } else { no }`. Of captured variables the compiler would choose an address, and that is not vectorized.
#[inline(always)]
pub(crate) fn choose(holds: bool, yes: u8, no: u8) -> u8 {
    no ^ ((yes ^ no) & u8::from(holds).wrapping_neg())
}
