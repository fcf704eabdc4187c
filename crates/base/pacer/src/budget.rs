//! When a class may run. Reads no clock.
//!
//! On an idle node it always may. Beside foreground work, it needs tokens from one of three sources, and is charged to all of them:
//! its floor, the reserve of the interactive classes, or the elastic share. An overloaded node has only the floors.

use crate::class::{Class, PerClass};
use crate::signals::Load;
use isotherm_flow::TokenBucket;
use std::time::Duration;

/// The part of the CPU time for interactive classes. Writers fill any time that they get, by smaller batches, so what they leave
/// is no measure of what they can spare.
const RESERVE: f64 = 0.3;
/// The elastic share ends where the whole process uses this part. A control group that uses up its quota stops all threads for the
/// rest of its period, whatever their priority.
const UTILIZATION_MAX: f64 = 0.8;
const SHARE_MIN: f64 = 0.01;
const SHARE_FIRST: f64 = 0.3;
/// With these steps the share settles at a third if one sample in twenty finds a queue.
const SHARE_STEP: f64 = 0.005;
const SHARE_FACTOR: f64 = 0.7;
/// The usual period of a quota …
const PERIOD: Duration = Duration::from_millis(100);
/// … of which a burst may take only a small part.
const BURST: Duration = Duration::from_millis(10);
/// Longest pause that one long step causes for others and for readers, …
const DEBT_MAX: Duration = Duration::from_millis(500);
/// … and for the other classes.
const OWN_DEBT_MAX: Duration = Duration::from_secs(10);

/// An empty bucket that saves the tokens of `saved_max`, and is never closed for longer than `debt_max`. A token is a second of all
/// cores of the node.
fn token_bucket(rate: f64, saved_max: Duration, debt_max: Duration) -> TokenBucket {
    let tokens = |time: Duration| time.as_secs_f64() * rate;
    TokenBucket { level: 0.0, rate, capacity: tokens(saved_max), debt_max: tokens(debt_max) }
}

pub struct CpuBudget {
    /// The CPU limit of the process.
    pub cores: f64,
    pub load: Load,
    floors: PerClass<TokenBucket>,
    reserve: TokenBucket,
    share: TokenBucket,
    /// Charged with the time of the whole process.
    headroom: TokenBucket,
}

impl CpuBudget {
    pub fn new(cores: f64) -> Self {
        let floor = |class: Class| {
            let debt_max = if class.is_interactive() { DEBT_MAX } else { OWN_DEBT_MAX };
            token_bucket(class.floor(), PERIOD, debt_max)
        };
        Self {
            cores,
            load: Load::Idle,
            floors: Class::ALL.map(floor),
            reserve: token_bucket(RESERVE, BURST * 3, DEBT_MAX),
            share: token_bucket(SHARE_FIRST, BURST, DEBT_MAX),
            headroom: token_bucket(UTILIZATION_MAX, BURST, PERIOD),
        }
    }

    /// Notes that time has `passed`, in which the whole process has taken the CPU time `used`.
    pub fn advance(&mut self, passed: Duration, used: Duration) {
        for bucket in self.floors.iter_mut().chain([&mut self.reserve, &mut self.share]) {
            bucket.advance(passed, 0.0);
        }
        self.headroom.advance(passed, used.as_secs_f64() / self.cores);
    }

    pub fn charge(&mut self, class: Class, used: Duration) {
        if self.load == Load::Idle {
            return;
        }
        let used = used.as_secs_f64() / self.cores;
        self.floors[class as usize].charge(used);
        self.share.charge(used);
        if class.is_interactive() {
            self.reserve.charge(used);
        }
    }

    /// Adjusts the elastic share to a sample of the foreground, and returns it.
    pub fn adapt(&mut self, has_queued: bool) -> f64 {
        let share = match has_queued || self.load == Load::Overloaded {
            true => self.share.rate * SHARE_FACTOR,
            false => self.share.rate + SHARE_STEP,
        };
        let rate = share.clamp(SHARE_MIN, UTILIZATION_MAX);
        self.share = TokenBucket { level: self.share.level, ..token_bucket(rate, BURST, DEBT_MAX) };
        rate
    }

    /// Whether there is foreground work, and `class` has had its floor.
    pub fn must_yield(&self, class: Class) -> bool {
        self.load != Load::Idle && !self.floors[class as usize].closed_for().is_zero()
    }

    /// The least time until `class` may run.
    pub fn closed_for(&self, class: Class) -> Duration {
        let floor = self.floors[class as usize].closed_for();
        let elastic = || self.share.closed_for().max(self.headroom.closed_for());
        match self.load {
            Load::Idle => Duration::ZERO,
            Load::Active if class.is_interactive() => {
                floor.min(elastic()).min(self.reserve.closed_for())
            }
            Load::Active => floor.min(elastic()),
            Load::Overloaded => floor,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The percentage of half a core that endless work gets beside a foreground which uses the part `foreground` of it.
    fn percent(class: Class, load: Load, foreground: f64, has_queued: bool) -> u32 {
        let (mut budget, step) =
            (CpuBudget { load, ..CpuBudget::new(0.5) }, Duration::from_millis(1));
        let mut grants = 0;
        for ms in 0..100_000 {
            let runs = u32::from(budget.closed_for(class).is_zero());
            budget.advance(step, step * runs + step.mul_f64(foreground * 0.5));
            budget.charge(class, step * runs);
            grants += runs;
            if ms % 10 == 0 {
                budget.adapt(has_queued);
            }
        }
        (grants + 250) / 500
    }

    #[test]
    fn every_class_gets_its_floor_under_overload_and_has_no_limit_on_an_idle_node() {
        for class in Class::ALL {
            let floor = (class.floor() * 100.0).round() as u32;
            assert_eq!(percent(class, Load::Overloaded, 1.0, true), floor, "{class:?}");
            assert_eq!(percent(class, Load::Idle, 0.0, true), 200, "{class:?}");
        }
    }

    #[test]
    fn elastic_work_leaves_headroom_below_the_quota() {
        assert_eq!(percent(Class::Backups, Load::Active, 0.2, false), 60);
        assert_eq!(percent(Class::Backups, Load::Active, 0.7, false), 10);
    }

    #[test]
    fn queues_in_the_foreground_leave_only_the_floors_and_the_reserve() {
        assert_eq!(percent(Class::Columns, Load::Active, 0.2, true), 5);
        assert_eq!(percent(Class::Queries, Load::Active, 0.2, true), 30);
    }

    #[test]
    fn time_above_the_floor_is_no_debt_when_an_overload_begins() {
        let mut budget = CpuBudget { load: Load::Active, ..CpuBudget::new(1.0) };
        (0..10_000).for_each(|_| budget.charge(Class::Columns, Duration::from_millis(1)));
        budget.load = Load::Overloaded;
        assert!(budget.closed_for(Class::Columns) < PERIOD * 2);
    }
}
