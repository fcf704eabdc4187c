//! Rules of the protocol that fault switches can break, to show that the simulation needs them.

use crate::losses::Loss;
use crate::shortages::Shortage;
use crate::situations::Situation;
use crate::zones::ZoneFault;
use anyhow::Context;
use isotherm_types::Fault;

/// A rule, and the fault switches that break it.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// Name for `--without`.
    pub name: &'static str,
    /// The switches that break it, and their values. Some only delay a step, which the protocol allows, and
    /// so make visible what happens without the rule.
    pub switches: &'static [(Fault, u64)],
}

impl Rule {
    /// The situation in which every life ends while this rule is broken; `None`: a random one, as usual. It is for a
    /// situation that comes about too rarely to be left to chance.
    pub fn situation(&self) -> Option<Situation> {
        if ROUND_RULES.iter().any(|rule| rule.name == self.name) {
            return Some(Situation::DisturbedWatch);
        }
        match self.name {
            SNAPSHOT_REFUSAL => Some(Situation::LateCreation),
            VOTE_WITHHOLDING => Some(Situation::RestartedVoter),
            QUORUM_READS | CONFIRMATION_ORDER => Some(Situation::StoppedLeader),
            _ => None,
        }
    }

    /// Whether it matters only in lives with transactions.
    pub fn needs_transactions(&self) -> bool {
        [TOTAL_DEADLINES, TOTAL_INTENTS, WATCH_DEADLINES, WATCH_INTENTS].contains(&self.name)
            || TRANSACTION_RULES.iter().any(|rule| rule.name == self.name)
    }

    /// Whether it matters only in lives with watchers.
    pub fn needs_watches(&self) -> bool {
        WATCH_RULES.iter().any(|rule| rule.name == self.name)
    }

    /// Whether it matters only in lives whose clocks stand still.
    pub fn needs_frozen_clocks(&self) -> bool {
        LEASE_RULES.iter().any(|rule| rule.name == self.name)
    }

    /// Whether it matters only in lives whose declarations change.
    pub fn needs_tables(&self) -> bool {
        TABLE_RULES.iter().any(|rule| rule.name == self.name)
    }

    /// The loss that every life has while this rule is broken, if the rule matters only after such a loss.
    pub fn loss(&self) -> Option<Loss> {
        match self.name {
            EXCLUSION | RECOVERY_FLOOR | RECOVERY_HISTORY | WATCH_RECOVERY => {
                Some(Loss::TwoOfThree)
            }
            GENERATION => Some(Loss::AllMembers),
            FRESH_QUORUM | INTERIM_LEADER => Some(Loss::Blocks),
            _ => None,
        }
    }

    /// The shortage that every life has while this rule is broken, if the rule matters only then.
    pub fn shortage(&self) -> Option<Shortage> {
        match self.name {
            PRIMARY_QUORUM => Some(Shortage::PrimaryQuorum),
            FAILED_FIRST => Some(Shortage::ParticipantQuorum),
            ROOM_YIELD => Some(Shortage::IntentRoom),
            DISK_BUDGET => Some(Shortage::DiskExpiry),
            _ => None,
        }
    }

    /// The fault of a zone that every life has while this rule is broken, if the rule matters only then.
    pub fn zone_fault(&self) -> Option<ZoneFault> {
        match self.name {
            SUSPICION => Some(ZoneFault::Slow800),
            IMPAIRMENTS => Some(ZoneFault::CutLink),
            LEADER_SUCCESSOR | ORACLE_SUCCESSOR => Some(ZoneFault::Silent),
            _ => None,
        }
    }
}

const SNAPSHOT_REFUSAL: &str = "snapshot-refusal";
const VOTE_WITHHOLDING: &str = "vote-withholding";
const QUORUM_READS: &str = "quorum-reads";
const CONFIRMATION_ORDER: &str = "confirmation-order";
const EXCLUSION: &str = "exclusion";
const GENERATION: &str = "generation";
const RECOVERY_FLOOR: &str = "recovery-floor";
const RECOVERY_HISTORY: &str = "recovery-history";
const FRESH_QUORUM: &str = "fresh-quorum";
const INTERIM_LEADER: &str = "interim-leader";
const PRIMARY_QUORUM: &str = "primary-quorum";
const FAILED_FIRST: &str = "failed-first";
const ROOM_YIELD: &str = "room-yield";
const DISK_BUDGET: &str = "disk-budget";
const SUSPICION: &str = "suspicion";
const IMPAIRMENTS: &str = "impairments";
const LEADER_SUCCESSOR: &str = "leader-successor";
const ORACLE_SUCCESSOR: &str = "oracle-successor";
const TOTAL_DEADLINES: &str = "total-deadlines";
const TOTAL_INTENTS: &str = "total-intents";
const WATCH_DEADLINES: &str = "watch-deadlines";
const WATCH_INTENTS: &str = "watch-intents";
const WATCH_RECOVERY: &str = "watch-recovery";

/// The rules that can be broken without `--transactions`.
const RULES: &[Rule] = &[
    // Entries are checked twice: against the version, and against the span.
    Rule {
        name: "version-stamp",
        switches: &[(Fault::AnyVersion, 1), (Fault::NoSpanCheck, 1), (Fault::HoldTsMs, 200)],
    },
    Rule { name: "result-bound", switches: &[(Fault::NoResultBound, 1)] },
    Rule { name: "log-sync", switches: &[(Fault::SkipSync, 1)] },
    Rule {
        name: "leadership-stamp",
        switches: &[(Fault::AnyLeadership, 1), (Fault::HoldTsMs, 1000)],
    },
    Rule { name: "read-confirmation", switches: &[(Fault::SkipReadConfirmation, 1)] },
    Rule { name: QUORUM_READS, switches: &[(Fault::AlwaysLeases, 1)] },
    Rule { name: CONFIRMATION_ORDER, switches: &[(Fault::ConfirmLaterReads, 1)] },
    Rule { name: "unsent-reads", switches: &[(Fault::JoinSentRead, 1)] },
    Rule { name: "timestamp-confirmation", switches: &[(Fault::TsoSkipConfirm, 1)] },
    Rule { name: "dedup", switches: &[(Fault::NoDedup, 1)] },
    Rule {
        name: "session-floor",
        switches: &[(Fault::NoSessionFloor, 1), (Fault::SessionRetentionMs, 500)],
    },
    Rule { name: "split-gate", switches: &[(Fault::NoSplitGate, 1)] },
    Rule {
        name: "frozen-reads",
        switches: &[(Fault::ReadWhileFrozen, 1), (Fault::AlwaysLeases, 1)],
    },
    Rule { name: "freeze-wait", switches: &[(Fault::NoFreezeWait, 1)] },
    Rule { name: "fence", switches: &[(Fault::NoFence, 1), (Fault::HoldTsMs, 200)] },
    Rule {
        name: VOTE_WITHHOLDING,
        switches: &[(Fault::NoVoteWithholding, 1), (Fault::AlwaysLeases, 1)],
    },
    Rule { name: "current-map", switches: &[(Fault::TrustAnyMap, 1)] },
    Rule { name: "frozen-rows", switches: &[(Fault::ForgetPendingSplits, 1)] },
    Rule { name: SNAPSHOT_REFUSAL, switches: &[(Fault::AckRejectedSnapshots, 1)] },
    Rule { name: "sleeping-lease", switches: &[(Fault::LeaseWhileAsleep, 1)] },
    Rule { name: "failover", switches: &[(Fault::NoFailover, 1)] },
    Rule { name: "rerouting", switches: &[(Fault::KeepRefusingLeaders, 1)] },
    Rule { name: "evacuation", switches: &[(Fault::NoEvacuation, 1)] },
    Rule { name: EXCLUSION, switches: &[(Fault::AdmitExcluded, 1)] },
    Rule { name: GENERATION, switches: &[(Fault::AdmitOlderGenerations, 1)] },
    Rule { name: RECOVERY_FLOOR, switches: &[(Fault::RetryAfterLoss, 1)] },
    Rule { name: RECOVERY_HISTORY, switches: &[(Fault::ReadBeforeRecovery, 1)] },
    Rule { name: FRESH_QUORUM, switches: &[(Fault::TrustOldAnswers, 1)] },
    Rule { name: INTERIM_LEADER, switches: &[(Fault::NoInterimLeader, 1)] },
    Rule { name: PRIMARY_QUORUM, switches: &[(Fault::IntentsNeedPrimary, 1)] },
    Rule { name: FAILED_FIRST, switches: &[(Fault::PrepareAllAtOnce, 1)] },
    Rule { name: ROOM_YIELD, switches: &[(Fault::WaitForCapacity, 1), (Fault::AdmitAll, 1)] },
    Rule { name: DISK_BUDGET, switches: &[(Fault::NoDiskBudget, 1)] },
    Rule { name: SUSPICION, switches: &[(Fault::FollowSuspects, 1)] },
    Rule { name: IMPAIRMENTS, switches: &[(Fault::NoImpairments, 1)] },
    Rule { name: LEADER_SUCCESSOR, switches: &[(Fault::WaitForSilentLeader, 1)] },
    Rule { name: ORACLE_SUCCESSOR, switches: &[(Fault::WaitForSilentOracle, 1)] },
    Rule { name: "chunk-claims", switches: &[(Fault::ChunksCoveredLate, 1)] },
    Rule { name: "chunk-patches", switches: &[(Fault::ChunksLosePatches, 1)] },
    Rule { name: "chunk-loading", switches: &[(Fault::ChunksLoadedLate, 1)] },
];

/// The rules of transactions and expiry whose interleavings come about by chance.
const TRANSACTION_RULES: &[Rule] = &[
    Rule { name: "intent-wait", switches: &[(Fault::ReadIgnoresIntents, 1)] },
    Rule { name: "check-intents", switches: &[(Fault::CheckWithoutIntent, 1)] },
    Rule { name: "escrow", switches: &[(Fault::IncrIgnoresBounds, 1)] },
    Rule { name: "confirmed-resolves", switches: &[(Fault::ForgetUnconfirmed, 1)] },
    Rule { name: "settled-failures", switches: &[(Fault::UnsettledFailure, 1)] },
    Rule { name: "recorded-outcome", switches: &[(Fault::MissingRecordAborts, 1)] },
    Rule { name: "lone-identity", switches: &[(Fault::LoneCommitAsNew, 1)] },
    Rule { name: "batch-positions", switches: &[(Fault::OutcomesByArrival, 1)] },
    Rule { name: "guard-deadline", switches: &[(Fault::CommitAfterExpiry, 1)] },
    Rule { name: "column-changes", switches: &[(Fault::ColumnsMissChanges, 1)] },
    Rule { name: "late-column-changes", switches: &[(Fault::ColumnsMissLateChanges, 1)] },
    // Without watchers, only kept totals read changes.
    Rule { name: TOTAL_INTENTS, switches: &[(Fault::WatchIgnoresIntents, 1)] },
    Rule { name: TOTAL_DEADLINES, switches: &[(Fault::WatchIgnoresDeadlines, 1)] },
    Rule { name: "total-gaps", switches: &[(Fault::WatchIgnoresGaps, 1)] },
    Rule { name: "sweep-wait", switches: &[(Fault::SweepIgnoresIntents, 1)] },
];

/// The rules of watches.
const WATCH_RULES: &[Rule] = &[
    Rule { name: "watch-pending", switches: &[(Fault::WatchIgnoresPending, 1)] },
    Rule { name: WATCH_DEADLINES, switches: &[(Fault::WatchIgnoresDeadlines, 1)] },
    Rule { name: "watch-gaps", switches: &[(Fault::WatchIgnoresGaps, 1)] },
    Rule { name: WATCH_RECOVERY, switches: &[(Fault::WatchAfterRecovery, 1)] },
    Rule { name: WATCH_INTENTS, switches: &[(Fault::WatchIgnoresIntents, 1)] },
];

/// The rules of watches that [`Situation::DisturbedWatch`] needs.
const ROUND_RULES: &[Rule] = &[
    Rule { name: "watch-leader", switches: &[(Fault::WatchTrustsLeader, 1)] },
    Rule { name: "watch-merges", switches: &[(Fault::WatchIgnoresMerges, 1)] },
    Rule { name: "watch-splits", switches: &[(Fault::WatchIgnoresSplits, 1)] },
    Rule { name: "quiet-order", switches: &[(Fault::WatchAsksEarly, 1)] },
    Rule { name: "quiet-quorum", switches: &[(Fault::WatchAsksOnlyLeader, 1)] },
    Rule { name: "quiet-deadlines", switches: &[(Fault::WatchSkipsDeadlines, 1)] },
];

/// The rules of leased and early timestamps (ADR 0001).
const LEASE_RULES: &[Rule] = &[
    Rule { name: "lease-reads", switches: &[(Fault::LeaseBelowReads, 1)] },
    Rule { name: "lease-takeover", switches: &[(Fault::LeaseAtOnce, 1)] },
    Rule { name: "lease-prepares", switches: &[(Fault::LeaseBelowPrepares, 1)] },
    Rule { name: "write-confirmation", switches: &[(Fault::ProposeUnconfirmed, 1)] },
    Rule { name: "withdrawal", switches: &[(Fault::KeepUnconfirmed, 1)] },
    Rule { name: "issuer-votes", switches: &[(Fault::AnyVoteConfirms, 1)] },
    Rule { name: "fresh-votes", switches: &[(Fault::OldVotesConfirm, 1)] },
];

/// The rules of checked writes and of counters (ADR 0078, ADR 0079).
const TABLE_RULES: &[Rule] = &[
    Rule { name: "row-check", switches: &[(Fault::SkipRowCheck, 1)] },
    Rule { name: "counted-keys", switches: &[(Fault::PlainCountedWrites, 1)] },
    Rule { name: "lowered-version", switches: &[(Fault::AcceptOutdatedWrites, 1)] },
    Rule { name: "commit-version", switches: &[(Fault::CommitAcrossDeclarations, 1)] },
    Rule { name: "tables-with-timestamps", switches: &[(Fault::TablesByHeartbeat, 1)] },
    Rule { name: "stamp-version", switches: &[(Fault::StampBeforeDeclarations, 1)] },
    Rule { name: "refusal-dedup", switches: &[(Fault::RefuseRepeatedWrites, 1)] },
    Rule { name: "build-difference", switches: &[(Fault::BuildIgnoresWriters, 1)] },
    Rule { name: "bound-guard", switches: &[(Fault::BoundsNotGuarded, 1)] },
];

fn all() -> impl Iterator<Item = &'static Rule> {
    RULES
        .iter()
        .chain(TRANSACTION_RULES)
        .chain(WATCH_RULES)
        .chain(ROUND_RULES)
        .chain(LEASE_RULES)
        .chain(TABLE_RULES)
}

/// Finds the rule `name`. Fails if there is none.
pub fn rule(name: &str) -> anyhow::Result<Rule> {
    let names = || all().map(|rule| rule.name).collect::<Vec<_>>().join(", ");
    let found = all().find(|rule| rule.name == name).copied();
    found.with_context(|| format!("there is no rule {name}; the rules are {}", names()))
}

/// Whether the environment of this process breaks a rule.
pub fn is_any_broken() -> bool {
    let mut switches = all().flat_map(|rule| rule.switches);
    switches.any(|(fault, _)| std::env::var_os(fault.variable()).is_some())
}

/// One line for each negative control: `rule NAME`, or `fault VARIABLE TEST`.
pub fn controls() -> impl Iterator<Item = String> {
    let line = |fault: &Fault| Some(format!("fault {} {}", fault.variable(), fault.found_by()?));
    all().map(|rule| format!("rule {}", rule.name)).chain(Fault::ALL.iter().filter_map(line))
}
