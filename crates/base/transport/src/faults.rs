//! Switches that drop a frame and that ignore the gap, so that tests can show what the detection of gaps
//! prevents.

use isotherm_types::Fault;

/// Whether to drop the frame with this number in its stream.
#[cfg(not(test))]
pub(crate) fn drops(number: u64) -> bool {
    use std::sync::LazyLock;
    static DROPPED: LazyLock<u64> = LazyLock::new(|| Fault::DropFrame.value());
    *DROPPED != 0 && *DROPPED == number && fastrand::u32(0..100) == 0
}

/// Set by the running test.
#[cfg(test)]
pub(crate) fn drops(number: u64) -> bool {
    number != 0 && OF_TEST.with(|faults| faults.get(Fault::DropFrame)) == number
}

/// Whether gaps in streams are ignored.
#[cfg(test)]
pub(crate) fn ignores_gaps() -> bool {
    OF_TEST.with(|faults| faults.is_on(Fault::IgnoreGaps))
}

/// Always `false` outside of tests.
#[cfg(not(test))]
pub(crate) const fn ignores_gaps() -> bool {
    false
}

#[cfg(test)]
thread_local! {
    /// Switches of one test. Each test has its own thread.
    pub(crate) static OF_TEST: isotherm_types::FaultSet = isotherm_types::FaultSet::from_env();
}
