//! A token bucket. Tokens are taken before the work, or charged after it, which can leave a debt.

use std::time::Duration;

/// Tokens that arrive at a rate, or are added by the caller.
#[derive(Debug, Clone, Copy)]
pub struct TokenBucket {
    /// The tokens that it has; negative in debt.
    pub level: f64,
    /// Tokens per second.
    pub rate: f64,
    /// The most tokens that it saves.
    pub capacity: f64,
    /// The most tokens that it owes.
    pub debt_max: f64,
}

impl TokenBucket {
    /// Adds the tokens of the time that has `passed`, less those that were `used` in it.
    pub fn advance(&mut self, passed: Duration, used: f64) {
        self.add(passed.as_secs_f64() * self.rate - used);
    }

    /// Adds `tokens`, as far as they fit.
    pub fn add(&mut self, tokens: f64) {
        self.level = (self.level + tokens).clamp(-self.debt_max, self.capacity);
    }

    /// Takes `tokens` if it has them.
    pub fn try_take(&mut self, tokens: f64) -> bool {
        let has_tokens = self.level >= tokens;
        if has_tokens {
            self.level -= tokens;
        }
        has_tokens
    }

    /// Charges work that is done. Another bucket may have allowed it, so repeated charges pile up no debt beyond the capacity.
    pub fn charge(&mut self, used: f64) {
        let lowest = -(self.capacity + used);
        self.add(-used.min((self.level - lowest).max(0.0)));
    }

    /// The time until its debt is paid. The rate must be above zero.
    pub fn closed_for(&self) -> Duration {
        Duration::from_secs_f64((-self.level / self.rate).max(0.0))
    }
}
