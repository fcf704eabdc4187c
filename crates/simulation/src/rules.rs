//! Rules of the protocol that fault switches can break, to show that the simulation needs them.

use crate::situations::Situation;
use anyhow::Context;

/// A rule, and the fault switches that break it.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// Name for `--without`.
    pub name: &'static str,
    /// Environment variables that break it, and their values. Some only delay a step, which the protocol allows, and
    /// so make visible what happens without the rule.
    pub switches: &'static [(&'static str, &'static str)],
}

impl Rule {
    /// The situation in which every life ends while this rule is broken; `None`: a random one, as usual. It is for a
    /// situation that comes about too rarely to be left to chance.
    pub fn situation(&self) -> Option<Situation> {
        (self.name == SNAPSHOT_REFUSAL).then_some(Situation::LateCreation)
    }
}

const SNAPSHOT_REFUSAL: &str = "snapshot-refusal";

/// All rules that can be broken. `crates/rangestore/src/faults.rs` and `meta/src/oracle/faults.rs` say what each
/// switch does.
pub const RULES: &[Rule] = &[
    // Entries are checked twice: against the version, and against the span.
    Rule {
        name: "version-stamp",
        switches: &[
            ("ISOTHERM_FAULT_ANY_VERSION", "1"),
            ("ISOTHERM_FAULT_NO_SPAN_CHECK", "1"),
            ("ISOTHERM_FAULT_HOLD_TS_MS", "200"),
        ],
    },
    Rule { name: "result-bound", switches: &[("ISOTHERM_FAULT_NO_RESULT_BOUND", "1")] },
    Rule { name: "log-sync", switches: &[("ISOTHERM_FAULT_SKIP_SYNC", "1")] },
    Rule {
        name: "leadership-stamp",
        switches: &[("ISOTHERM_FAULT_ANY_LEADERSHIP", "1"), ("ISOTHERM_FAULT_HOLD_TS_MS", "1000")],
    },
    Rule { name: "read-confirmation", switches: &[("ISOTHERM_FAULT_SKIP_READ_CONFIRMATION", "1")] },
    Rule { name: "timestamp-confirmation", switches: &[("ISOTHERM_FAULT_TSO_SKIP_CONFIRM", "1")] },
    Rule { name: "dedup", switches: &[("ISOTHERM_FAULT_NO_DEDUP", "1")] },
    Rule {
        name: "session-floor",
        switches: &[
            ("ISOTHERM_FAULT_NO_SESSION_FLOOR", "1"),
            ("ISOTHERM_FAULT_SESSION_RETENTION_MS", "500"),
        ],
    },
    Rule { name: "split-gate", switches: &[("ISOTHERM_FAULT_NO_SPLIT_GATE", "1")] },
    Rule { name: "frozen-reads", switches: &[("ISOTHERM_FAULT_READ_WHILE_FROZEN", "1")] },
    Rule { name: "freeze-wait", switches: &[("ISOTHERM_FAULT_NO_FREEZE_WAIT", "1")] },
    Rule {
        name: "fence",
        switches: &[("ISOTHERM_FAULT_NO_FENCE", "1"), ("ISOTHERM_FAULT_HOLD_TS_MS", "200")],
    },
    Rule { name: "vote-withholding", switches: &[("ISOTHERM_FAULT_NO_VOTE_WITHHOLDING", "1")] },
    Rule { name: "current-map", switches: &[("ISOTHERM_FAULT_TRUST_ANY_MAP", "1")] },
    Rule { name: "frozen-rows", switches: &[("ISOTHERM_FAULT_FORGET_PENDING_SPLITS", "1")] },
    Rule { name: SNAPSHOT_REFUSAL, switches: &[("ISOTHERM_FAULT_ACK_REJECTED_SNAPSHOTS", "1")] },
    Rule { name: "sleeping-lease", switches: &[("ISOTHERM_FAULT_LEASE_WHILE_ASLEEP", "1")] },
    Rule { name: "failover", switches: &[("ISOTHERM_FAULT_NO_FAILOVER", "1")] },
    Rule { name: "rerouting", switches: &[("ISOTHERM_FAULT_KEEP_REFUSING_LEADERS", "1")] },
    Rule { name: "evacuation", switches: &[("ISOTHERM_FAULT_NO_EVACUATION", "1")] },
];

/// Finds the rule `name`. Fails if there is none.
pub fn rule(name: &str) -> anyhow::Result<Rule> {
    let names = || RULES.iter().map(|rule| rule.name).collect::<Vec<_>>().join(", ");
    let found = RULES.iter().find(|rule| rule.name == name).copied();
    found.with_context(|| format!("there is no rule {name}; the rules are {}", names()))
}

/// Whether the environment of this process breaks a rule.
pub fn is_any_broken() -> bool {
    let mut switches = RULES.iter().flat_map(|rule| rule.switches);
    switches.any(|(variable, _)| std::env::var_os(variable).is_some())
}
