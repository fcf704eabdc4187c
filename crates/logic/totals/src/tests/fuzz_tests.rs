//! Damaged copies of totals.

use super::copies::{SUMS, WINDOW, keeping};
use crate::{Limits, TotalCopy};

#[test]
fn damaged_copy_is_refused_or_answers() {
    let samples = [SUMS, WINDOW].map(|sql| keeping(sql).0.copies().remove(0));
    let limits = Limits::new(16 << 20, 32, 5);
    isotherm_fuzz::fuzz("total_copy", samples, |input| {
        if let Some(TotalCopy { template, total, .. }) = TotalCopy::decode(input) {
            let _ = total.answer(&template, &[], limits, &|| false);
        }
    });
}
