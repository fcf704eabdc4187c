//! Notices that a caller has dropped a call while it waited for a node.
//!
//! A web server often has a shorter time limit than an attempt. If only the end of an attempt counted against a node, its client
//! would stay with a frozen node for ever.

/// Calls its function when it is dropped before [`IfDropped::disarm`].
#[must_use]
pub(crate) struct IfDropped<F: FnOnce()>(Option<F>);

impl<F: FnOnce()> IfDropped<F> {
    pub fn new(note: F) -> Self {
        Self(Some(note))
    }

    /// The wait has ended by itself.
    pub fn disarm(mut self) {
        self.0 = None;
    }
}

impl<F: FnOnce()> Drop for IfDropped<F> {
    fn drop(&mut self) {
        if let Some(note) = self.0.take() {
            note();
        }
    }
}
