//! What one client delivers next.

use crate::{Event, Events, Ledger, Mix, Outcome};

/// The deliveries of one client.
///
/// An event is delivered until it has an answer. From then on its id is taken, so no earlier attempt can still change
/// anything. That keeps the check exact after unknown outcomes.
pub struct Sender {
    events: Events,
    event: Event,
    /// The first answer to `event`.
    outcome: Option<Outcome>,
    is_waiting: bool,
}

impl Sender {
    /// The sender of the client with this `number`.
    pub fn new(mix: Mix, seed: u64, number: usize) -> Self {
        let mut events = Events::new(mix, seed ^ ((number as u64 + 1) << 32));
        Self { event: events.generate(), events, outcome: None, is_waiting: false }
    }

    /// The event to deliver now. It stays the same until [`Self::acknowledge`].
    pub fn begin(&mut self) -> &Event {
        let is_done = !self.is_waiting && self.outcome.is_some();
        if is_done && !self.events.happens(self.events.mix.duplicate_percent) {
            (self.event, self.outcome) = (self.events.generate(), None);
        }
        self.is_waiting = true;
        &self.event
    }

    /// Whether a delivery has no answer. The ledger can be checked only when no sender waits.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Enters the answer to the event of [`Self::begin`].
    pub fn acknowledge(&mut self, outcome: Outcome, ledger: &mut Ledger) {
        self.is_waiting = false;
        match self.outcome {
            Some(first) => ledger.enter_duplicate(&self.event, first, outcome),
            None => {
                ledger.enter(&self.event, outcome);
                self.outcome = Some(outcome);
            }
        }
    }
}
