//! Fault switches: each one breaks a rule, delays a step or aborts the process at a step. [`Fault`] lists them.
//!
//! Tests use them to show that they fail then. A process reads them only after [`enable_fault_switches`]. The program
//! `isotherm` never calls it, so the variables have no effect on a release.

mod table;

pub use table::Fault;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

static HAS_FAULT_SWITCHES: AtomicBool = AtomicBool::new(false);

/// Lets this process read the fault switches. Called first, because most of them are read only once.
pub fn enable_fault_switches() {
    HAS_FAULT_SWITCHES.store(true, Ordering::Relaxed);
}

/// Whether this process reads the fault switches.
#[inline]
pub fn has_fault_switches() -> bool {
    HAS_FAULT_SWITCHES.load(Ordering::Relaxed)
}

impl Fault {
    /// The number that the environment sets it to. Always 0 in a process without fault switches.
    pub fn value(self) -> u64 {
        if !has_fault_switches() {
            return 0;
        }
        std::env::var(self.variable()).ok().and_then(|value| value.parse().ok()).unwrap_or(0)
    }
}

/// The switches of one store or member, so that a test can change them for one of several in its process.
#[derive(Debug)]
pub struct FaultSet([AtomicU64; Fault::ALL.len()]);

impl FaultSet {
    /// Starts with [`Fault::value`] for each switch.
    pub fn from_env() -> Self {
        Self(std::array::from_fn(|at| Fault::ALL[at].value().into()))
    }

    /// The number that `fault` is set to.
    #[inline]
    pub fn get(&self, fault: Fault) -> u64 {
        self.0[fault as usize].load(Ordering::Relaxed)
    }

    /// Whether `fault` is 1.
    #[inline]
    pub fn is_on(&self, fault: Fault) -> bool {
        self.get(fault) == 1
    }

    /// Sets `fault`; 0 turns it off.
    pub fn set(&self, fault: Fault, value: u64) {
        self.0[fault as usize].store(value, Ordering::Relaxed);
    }
}

/// Whether the environment sets this [`Fault`] to 1. The unit tests of the calling crate read it as well.
#[macro_export]
macro_rules! fault {
    ($fault:ident) => {
        (cfg!(test) || $crate::has_fault_switches())
            && ::std::env::var($crate::Fault::$fault.variable()).is_ok_and(|v| v == "1")
    };
}
