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
