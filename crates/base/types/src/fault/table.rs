//! Every fault switch.

macro_rules! faults {
    (@test) => { None };
    (@test $test:ident) => { Some(stringify!($test)) };
    ($($(#[$doc:meta])+ $fault:ident = $name:ident $(, found by $test:ident)?;)*) => {
        /// A fault switch. 0 is off; 1 is on, unless its description gives the number a meaning.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Fault {
            $($(#[$doc])+ $fault,)*
        }

        impl Fault {
            /// All switches, in the order of their discriminants.
            pub const ALL: &[Self] = &[$(Self::$fault),*];

            /// The environment variable that sets it.
            pub const fn variable(self) -> &'static str {
                match self {
                    $(Self::$fault => concat!("ISOTHERM_FAULT_", stringify!($name)),)*
                }
            }

            /// The test that must fail while the variable is 1 (`make negative-controls`). The other switches are
            /// set by tests themselves, or by the rules of the simulation.
            pub const fn found_by(self) -> Option<&'static str> {
                match self {
                    $(Self::$fault => faults!(@test $($test)?),)*
                }
            }
        }
    };
}

faults! {
    // Range store

    /// Reads are served without ensuring leadership.
    SkipReadConfirmation = SKIP_READ_CONFIRMATION;
    /// A node behaves as under `read.confirm lease`, whatever the setting says.
    AlwaysLeases = ALWAYS_LEASES;
    /// A confirmation by votes also serves reads at timestamps that were issued after it began.
    ConfirmLaterReads = CONFIRM_LATER_READS,
        found by confirmation_serves_only_timestamps_that_were_issued_before_it;
    /// A sleeping leader serves the read that wakes it as if its lease were still valid.
    LeaseWhileAsleep = LEASE_WHILE_ASLEEP;
    /// A request to a sleeping follower wakes the follower, instead of its leader first.
    WakeFollowersFirst = WAKE_FOLLOWERS_FIRST;
    /// Groups that sleep under a leader on a silent node start no election.
    NoFailover = NO_FAILOVER;
    /// Retries are evaluated again.
    NoDedup = NO_DEDUP;
    /// Writes issued before the oldest deduplication record are evaluated.
    NoSessionFloor = NO_SESSION_FLOOR;
    /// Milliseconds for which results of writes are kept, instead of those of the tuning.
    SessionRetentionMs = SESSION_RETENTION_MS;
    /// Writes outside of the range's span are applied.
    NoSpanCheck = NO_SPAN_CHECK;
    /// The size of what a write request returns is not limited.
    NoResultBound = NO_RESULT_BOUND;
    /// An entry is proposed under the current leadership, not under the one that its timestamp was requested in.
    AnyLeadership = ANY_LEADERSHIP;
    /// An entry is proposed for the range's current version, not for the one that its writes were checked against.
    AnyVersion = ANY_VERSION;
    /// A leased timestamp is used although the node has served a read above it.
    LeaseBelowReads = LEASE_BELOW_READS;
    /// The first entry of a leadership, or of a version of its range, takes a leased timestamp.
    LeaseAtOnce = LEASE_AT_ONCE;
    /// A Commit takes a leased timestamp below those of its Prepares.
    LeaseBelowPrepares = LEASE_BELOW_PREPARES;
    /// Under `read.confirm quorum`, a write is proposed without a quorum round of the oracle.
    ProposeUnconfirmed = PROPOSE_UNCONFIRMED;
    /// A leader stores a provisional entry before it is confirmed.
    StoreProvisional = STORE_PROVISIONAL,
        found by provisional_entry_is_sent_at_once_and_stored_only_when_it_is_confirmed;
    /// A leader keeps a provisional entry whose timestamp was not confirmed in time.
    KeepUnconfirmed = KEEP_UNCONFIRMED;
    /// A follower counts the vote of a meta member for the issuer of a timestamp, whomever it is for.
    AnyVoteConfirms = ANY_VOTE_CONFIRMS;
    /// A follower relies on votes of meta members that it got before the provisional entry arrived.
    OldVotesConfirm = OLD_VOTES_CONFIRM;
    /// The clock of a node stands still for the lease of the oracle.
    FrozenNodeClock = FROZEN_NODE_CLOCK;
    /// Milliseconds that the proposer waits between getting a timestamp and proposing under it.
    HoldTsMs = HOLD_TS_MS;
    /// An entry keeps its slot while it crosses a slow link.
    SlotsIgnoreLinks = SLOTS_IGNORE_LINKS,
        found by events_between_zones_wait_in_no_queue;
    /// Milliseconds that applying a split takes before its flush, as on a slow disk.
    StallSplitMs = STALL_SPLIT_MS;
    /// The leader serves reads of a span that it has proposed to split off.
    NoSplitGate = NO_SPLIT_GATE;
    /// A frozen range serves reads.
    ReadWhileFrozen = READ_WHILE_FROZEN;
    /// Waiting until a replica is frozen returns at once.
    NoFreezeWait = NO_FREEZE_WAIT;
    /// A fence does not end the epoch.
    NoFence = NO_FENCE;
    /// Aborts at this step of absorbing a range.
    KillAtAbsorbStep = KILL_AT_ABSORB_STEP;
    /// Votes are granted at once after a restart.
    NoVoteWithholding = NO_VOTE_WITHHOLDING;
    /// Leaders rely on the lease of the stored timing, which is longer than followers grant.
    LongLeases = LONG_LEASES;
    /// A replica is destroyed on account of any map that lacks it, even an old one.
    TrustAnyMap = TRUST_ANY_MAP;
    /// A frozen replica is destroyed if the range that absorbs it does not exist on its node yet.
    ForgetPendingSplits = FORGET_PENDING_SPLITS;
    /// Milliseconds that a change of members waits in the joint configuration.
    StallJointMs = STALL_JOINT_MS;
    /// The voters change without a fresh answer of those that the new quorum needs.
    TrustOldAnswers = TRUST_OLD_ANSWERS;
    /// A damaged replica never campaigns, even if every intact one lacks entries of its log.
    NoInterimLeader = NO_INTERIM_LEADER;
    /// Generation of the consensus instance whose worker waits before it applies entries.
    StallApplyOf = STALL_APPLY_OF;
    /// The work of a replaced consensus instance is accepted.
    NoGenerations = NO_GENERATIONS;
    /// A snapshot whose span is already taken is acknowledged as if it were installed.
    AckRejectedSnapshots = ACK_REJECTED_SNAPSHOTS;
    /// Aborts at this step of installing a snapshot.
    KillAtInstallStep = KILL_AT_INSTALL_STEP;
    /// Aborts at this step of destroying a replica.
    KillAtDestroyStep = KILL_AT_DESTROY_STEP;
    /// Aborts at this step of replacing replicas in a recovery.
    KillAtForceStep = KILL_AT_FORCE_STEP;
    /// Ends `recover apply` or `recover meta` after this step.
    StopAtRecoveryStep = STOP_AT_RECOVERY_STEP;
    /// Aborts at this step of applying a split.
    KillAtSplitStep = KILL_AT_SPLIT_STEP;
    /// openraft's storage suite runs over these stores. It applies entries that were never appended and that are not
    /// consecutive, and expects snapshots at the applied id.
    Suite = NEVER_SET_SUITE;
    /// A node that refuses writes keeps its leaderships.
    NoEvacuation = NO_EVACUATION;
    /// Followers stay with a leader whose answers come too late.
    FollowSuspects = FOLLOW_SUSPECTS;
    /// The meta service finds no process impaired.
    NoImpairments = NO_IMPAIRMENTS;
    /// A flush counts as durable when it returns, also beside another one. A node that is killed then does not start.
    TrustFlushes = TRUST_FLUSHES,
        found by flushed_rows_are_durable_also_beside_other_flushes;
    /// Expired results of writes are used while they exist, so a retried increment counts on some replicas only.
    UseExpiredResults = USE_EXPIRED_RESULTS,
        found by expired_result_is_ignored_on_all_replicas;
    /// After a snapshot was installed half way, entries are applied to a range without rows.
    IgnoreFailedInstalls = IGNORE_FAILED_INSTALLS,
        found by failed_install_is_completed_before_further_entries;
    /// A read waits only for the last pending write of its key, and is stale if that one fails first.
    ForgetEarlierWrites = FORGET_EARLIER_WRITES,
        found by read_of_a_key_waits_for_all_earlier_writes_of_it;
    /// A late order to campaign starts an election during the lease of the next leader, whose reads become stale.
    CampaignDuringLeases = CAMPAIGN_DURING_LEASES,
        found by late_campaign_order_does_not_break_a_lease;
    /// A restarted node creates the first ranges again, also those that moved away. Their empty replicas can lead.
    SeedAgain = SEED_AGAIN,
        found by repeated_seed_does_not_recreate_removed_replica;
    /// The child of a split does not tell its leader that it started, so a node that missed many splits never catches
    /// up.
    StartSilently = START_SILENTLY,
        found by chain_of_missed_splits_is_applied_faster_than_it_was_made;
    /// A replica without a leader does not campaign when a peer starts, so each missed split costs an election
    /// timeout.
    CampaignOnlyByTimer = CAMPAIGN_ONLY_BY_TIMER,
        found by chain_of_missed_splits_without_a_leader_waits_for_no_election_timeout;

    // Transactions and expiry

    /// A coordinator that has sent Commit removes the intents without asking the primary range.
    AbortWithoutPrimary = ABORT_WITHOUT_PRIMARY;
    /// Commit succeeds after the time limit of its attempt.
    NoTimeLimit = NO_TIME_LIMIT;
    /// Resolve commits an intent that was prepared after the commit timestamp.
    ResolveLatePrepare = RESOLVE_LATE_PREPARE;
    /// A committed record is deleted before all Resolves are confirmed.
    ForgetUnconfirmed = FORGET_UNCONFIRMED;
    /// A failed guard is reported without settling the request at the primary range.
    UnsettledFailure = UNSETTLED_FAILURE;
    /// A transaction whose record is missing counts as not committed, whatever the primary range remembers or has forgotten.
    MissingRecordAborts = MISSING_RECORD_ABORTS;
    /// Increments join a queue without regard to the bounds of the adds in it.
    IncrIgnoresBounds = INCR_IGNORES_BOUNDS;
    /// A prepared check leaves no intent.
    CheckWithoutIntent = CHECK_WITHOUT_INTENT;
    /// Commit succeeds after a guarded row has expired.
    CommitAfterExpiry = COMMIT_AFTER_EXPIRY;
    /// Sweep deletes a row although an intent is positioned before its deadline.
    SweepIgnoresIntents = SWEEP_IGNORES_INTENTS;
    /// A read of the newest value reports an expired row as absent without reading again.
    ExpiryWithoutReread = EXPIRY_WITHOUT_REREAD;
    /// The build of an index omits rows that have expired but are not swept.
    BuildSkipsExpired = BUILD_SKIPS_EXPIRED;
    /// Deletes, sweeps and compactions take disk space without a reservation.
    NoDiskBudget = NO_DISK_BUDGET;
    /// Cached columns miss some changes of their rows.
    ColumnsMissChanges = COLUMNS_MISS_CHANGES;
    /// Cached columns miss a change whose timestamp is below one that they have.
    ColumnsMissLateChanges = COLUMNS_MISS_LATE_CHANGES;
    /// A kept total answers a read below its timestamp.
    TotalsServeThePast = TOTALS_SERVE_THE_PAST, found by kept_answers_equal_scans;
    /// A kept total answers for every span with its start.
    TotalsIgnoreSpanEnds = TOTALS_IGNORE_SPAN_ENDS, found by kept_answers_equal_scans;
    /// A kept total answers whatever rows the joined tables have.
    TotalsIgnoreJoinedRows = TOTALS_IGNORE_JOINED_ROWS, found by kept_answers_equal_scans;
    /// A bound of a kept total slides although the plan also computes with it.
    TotalsVarySharedConstants = TOTALS_VARY_SHARED_CONSTANTS, found by kept_answers_equal_scans;
    /// A kept total settles a changed row that a sliding bound will reach.
    TotalsSettleLateRows = TOTALS_SETTLE_LATE_ROWS, found by kept_answers_equal_scans;
    /// A kept total admits a bound just below its margin.
    TotalsWidenMargins = TOTALS_WIDEN_MARGINS, found by kept_answers_equal_scans;
    /// A kept total goes on after a row has left its maximum.
    TotalsRetractExtremes = TOTALS_RETRACT_EXTREMES, found by kept_answers_equal_scans;
    /// A kept total goes on after a row with a diagnostic has left it.
    TotalsRetractDiagnostics = TOTALS_RETRACT_DIAGNOSTICS, found by kept_answers_equal_scans;
    /// A kept total shows a group that has lost all its rows.
    TotalsKeepEmptyGroups = TOTALS_KEEP_EMPTY_GROUPS, found by kept_answers_equal_scans;
    /// A kept sum that has lost all its values is zero instead of null.
    TotalsKeepZeroSums = TOTALS_KEEP_ZERO_SUMS, found by kept_answers_equal_scans;
    /// A kept total reports a field that no row has any more.
    TotalsKeepSeenFields = TOTALS_KEEP_SEEN_FIELDS, found by kept_answers_equal_scans;
    /// A kept total reports the diagnostics on all values of a parameter for each.
    TotalsShareDiagnostics = TOTALS_SHARE_DIAGNOSTICS, found by kept_answers_equal_scans;
    /// The build of a stored chunk collects the writes of its span only some time after its snapshot.
    ChunksCoveredLate = CHUNKS_COVERED_LATE;
    /// A stored chunk that replaces another deletes all patches, also those that are newer than its snapshot.
    ChunksLosePatches = CHUNKS_LOSE_PATCHES;
    /// After a start, rows get no patches until something looks for a stored chunk.
    ChunksLoadedLate = CHUNKS_LOADED_LATE;
    /// The delete of a span keeps a stored chunk that begins before the span.
    ChunksSurviveCuts = CHUNKS_SURVIVE_CUTS;
    /// The build of a stored chunk is finished although its rows were replaced meanwhile.
    ChunksSurviveInstalls = CHUNKS_SURVIVE_INSTALLS;
    /// Reads do not wait for intents.
    ReadIgnoresIntents = READ_IGNORES_INTENTS;
    /// A leader without a quorum coordinates, and only the primary range can free the keys of a refused Commit.
    IntentsNeedPrimary = INTENTS_NEED_PRIMARY;
    /// All ranges are prepared at once and until the time is up, also those that have just failed.
    PrepareAllAtOnce = PREPARE_ALL_AT_ONCE;
    /// Intents count their worst case, and a step waits for capacity while it holds capacity in other ranges.
    WaitForCapacity = WAIT_FOR_CAPACITY;
    /// Every request begins at once, without admission.
    AdmitAll = ADMIT_ALL, found by quiet_connection_does_not_wait_behind_a_loud_one;
    /// A recovered range takes a request from before the recovery for a new one, unless it has its result.
    RetryAfterLoss = RETRY_AFTER_LOSS;
    /// A transaction that needs no coordinator gets a new identity, so it does not find the outcome of an earlier attempt.
    LoneCommitAsNew = LONE_COMMIT_AS_NEW;
    /// A request with many transactions returns their outcomes in the order in which they have ended.
    OutcomesByArrival = OUTCOMES_BY_ARRIVAL;
    /// A write by table trusts the bound that its node has cached.
    BoundsNotGuarded = BOUNDS_NOT_GUARDED;
    /// The build of a counter adds the sums of its snapshot, without taking off what writers have added before that.
    BuildIgnoresWriters = BUILD_IGNORES_WRITERS;
    /// A block commits without guards for the rows that it has only read.
    BlockReadsNotGuarded = BLOCK_READS_NOT_GUARDED,
        found by sql_writes_are_atomic_alone_in_blocks_and_in_each_part;
    /// A statement in parts computes a row from its snapshot, although the row has changed since.
    PartsTrustSnapshot = PARTS_TRUST_SNAPSHOT,
        found by sql_writes_are_atomic_alone_in_blocks_and_in_each_part;
    /// One in this many coordinators ends between two steps, without a response.
    CoordinatorStops = COORDINATOR_STOPS;
    /// One in this many steps is delayed, or duplicated later, by up to 15 seconds.
    SlowSteps = SLOW_STEPS;

    // Declared tables

    /// A leader stores rows that do not fit their table.
    SkipRowCheck = SKIP_ROW_CHECK;
    /// A leader accepts plain writes of the keys that counters depend on.
    PlainCountedWrites = PLAIN_COUNTED_WRITES;
    /// A leader accepts a transaction that other declarations have lowered.
    AcceptOutdatedWrites = ACCEPT_OUTDATED_WRITES;
    /// A transaction over several ranges commits although the declarations have changed since its coordinator checked it.
    CommitAcrossDeclarations = COMMIT_ACROSS_DECLARATIONS;
    /// A node learns changes of the declarations only from its heartbeats.
    TablesByHeartbeat = TABLES_BY_HEARTBEAT;
    /// A write is refused by the declarations without a look for the result of an earlier attempt.
    RefuseRepeatedWrites = REFUSE_REPEATED_WRITES;
    /// An entry keeps its timestamp although the declarations have changed while it waited for that.
    StampBeforeDeclarations = STAMP_BEFORE_DECLARATIONS;

    // Raft and its log

    /// The log is not synced.
    SkipSync = SKIP_SYNC;
    /// A log that is damaged in the middle opens with the part before the damage, and loses writes and votes.
    IgnoreLostGroups = IGNORE_LOST_GROUPS,
        found by a_flipped_bit_in_a_synced_group_is_a_log_loss;
    /// A new leader trusts a follower that lost entries which it had acknowledged to an earlier leader.
    ForgetAcksOfEarlierLeaders = FORGET_ACKS_OF_EARLIER_LEADERS,
        found by committed_acks_count_under_every_leader;

    // Meta service

    /// Timestamps are issued without a quorum round.
    TsoSkipConfirm = TSO_SKIP_CONFIRM;
    /// The clock of the meta leader stands still for its lease.
    FrozenOracleClock = FROZEN_ORACLE_CLOCK;
    /// Milliseconds between a quorum round and the timestamps that it covers.
    TsoPauseAfterConfirmMs = TSO_PAUSE_AFTER_CONFIRM_MS;
    /// A node that was restored from an older copy votes, so acknowledged writes are lost.
    AcceptOldCopies = ACCEPT_OLD_COPIES,
        found by a_node_that_was_restored_from_an_older_copy_is_refused;

    // Transport and client

    /// Drops the frame with this number: of every stream in unit tests, otherwise of one in a hundred.
    DropFrame = DROP_FRAME;
    /// Gaps in streams are ignored. Only in unit tests.
    IgnoreGaps = IGNORE_GAPS;
    /// Members of the meta service that a recovery has replaced are still admitted, and do not end.
    AdmitOlderGenerations = ADMIT_OLDER_GENERATIONS,
        found by older_generation_is_refused_in_both_directions;
    /// A process is still admitted after it was started again elsewhere, so two answer as one node.
    AdmitSuperseded = ADMIT_SUPERSEDED,
        found by superseded_process_is_refused_on_open_and_new_links;
    /// A node that a recovery has excluded is still admitted.
    AdmitExcluded = ADMIT_EXCLUDED,
        found by excluded_node_is_refused_on_open_and_new_links;
    /// A client keeps its route to a leader that goes on refusing writes.
    KeepRefusingLeaders = KEEP_REFUSING_LEADERS;
    /// A gateway waits for a silent leader until its attempt times out, although the range has a new one.
    WaitForSilentLeader = WAIT_FOR_SILENT_LEADER;
    /// A node waits for a silent oracle until its request times out, although the meta service has a new leader.
    WaitForSilentOracle = WAIT_FOR_SILENT_ORACLE;
    /// A read joins a shared request that was sent already.
    JoinSentRead = JOIN_SENT_READ,
        found by read_after_an_acknowledged_write_joins_no_request_that_was_sent;

    // Watches

    /// A read of changes does not wait for the writes that are pending.
    WatchIgnoresPending = WATCH_IGNORES_PENDING;
    /// Rows that have expired count as changed only once they are swept.
    WatchIgnoresDeadlines = WATCH_IGNORES_DEADLINES;
    /// The recent changes of a replica count as complete, although some were not recorded or were dropped.
    WatchIgnoresGaps = WATCH_IGNORES_GAPS;
    /// A recovery does not move the beginning of the history, so watches continue across it.
    WatchAfterRecovery = WATCH_AFTER_RECOVERY;
    /// A recovery does not raise the safe point, so reads and backups of earlier times lack the lost writes.
    ReadBeforeRecovery = READ_BEFORE_RECOVERY;
    /// A read of changes does not wait for intents.
    WatchIgnoresIntents = WATCH_IGNORES_INTENTS;
    /// A replica serves a read of changes without a proof that it leads.
    WatchTrustsLeader = WATCH_TRUSTS_LEADER;
    /// The recent changes of a replica count as complete after it has absorbed a range.
    WatchIgnoresMerges = WATCH_IGNORES_MERGES;
    /// A watch does not ask again for the keys that a range has lost in a split.
    WatchIgnoresSplits = WATCH_IGNORES_SPLITS;
    /// A watch asks for the wakes of quiet ranges before the timestamp of its round is issued.
    WatchAsksEarly = WATCH_ASKS_EARLY;
    /// A watch asks only the node of the leader whether a quiet range has woken.
    WatchAsksOnlyLeader = WATCH_ASKS_ONLY_LEADER;
    /// A range stays quiet for a watch when one of its rows expires.
    WatchSkipsDeadlines = WATCH_SKIPS_DEADLINES;
    /// A read of changes checks the safe point only before it reads the rows.
    WatchChecksSafePointOnce = WATCH_CHECKS_SAFE_POINT_ONCE,
        found by read_of_changes_fails_if_the_safe_point_passes_it_meanwhile;
    /// A coalesced watch leaves out a key that has come and gone within a round.
    WatchDropsBriefKeys = WATCH_DROPS_BRIEF_KEYS,
        found by changes_are_the_differences_between_reads_at_neighbouring_timestamps;

    // Indexes, only in unit tests

    /// Changes are kept under the timestamp of the last applied entry, instead of that of their row.
    StampByEntry = STAMP_BY_ENTRY;
    /// The child of a split inherits the whole leaf of which it has only a part of the rows.
    InheritCutLeaf = INHERIT_CUT_LEAF;
    /// The next change is left out.
    MissChange = MISS_CHANGE;
}
