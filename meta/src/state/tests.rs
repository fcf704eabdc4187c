#![allow(clippy::unwrap_used)]
use super::*;
use crate::bootstrap;
use isotherm_codec as codec;
use isotherm_raft::StateMachine;
use isotherm_types::{
    ClusterId, ClusterVersion, Incarnation, Key, NodeId, RaftTiming, RangeDescriptor, RangeId,
    Timestamp,
};
use proptest::prelude::*;
use std::collections::BTreeMap;

const FOUNDING: Founding = Founding { nodes: 3, ranges: 4, replicas: 3 };

fn found(cluster: u64) -> Command {
    Command::Found { cluster: ClusterId(cluster), timing: RaftTiming::FAST, founding: FOUNDING }
}

fn node_at(address: &str) -> NodeDetails {
    NodeDetails { address: address.into(), ..Default::default() }
}

fn register(meta_state: &mut MetaState, node: Option<u64>, address: &str) -> Reply {
    let node = node.map(NodeId);
    meta_state.apply_command(1, Command::RegisterNode { node, details: node_at(address) })
}

/// The state of a cluster with three nodes and four ranges.
pub(super) fn bootstrapped() -> MetaState {
    let mut meta_state = MetaState::default();
    meta_state.apply_command(1, found(9));
    for n in 1..=3 {
        register(&mut meta_state, None, &format!("n{n}"));
    }
    let nodes: Vec<_> = meta_state.nodes().keys().map(|&id| (id, BTreeMap::new(), None)).collect();
    let ranges = bootstrap::plan(FOUNDING.ranges, FOUNDING.replicas, &nodes);
    assert_eq!(meta_state.apply_command(1, Command::Bootstrap { ranges }), Reply::Done);
    meta_state
}

#[test]
fn automatic_boundaries_are_stored_and_those_of_merged_ranges_are_dropped() {
    let mut state = super::catalog_tests::migrated();
    state.apply_command(1, Command::MarkAutomatic { ranges: (3..2000).map(RangeId).collect() });
    state.apply_command(1, Command::MarkAutomatic { ranges: vec![RangeId(2000)] });
    let stored = MetaState::from_snapshot(&state.to_snapshot()).unwrap();
    let marked: Vec<u64> = (1..=2000).filter(|&id| stored.is_automatic(RangeId(id))).collect();
    assert_eq!(marked, [3, 4, 2000]);
}

#[test]
fn commands_are_refused_before_the_cluster_is_founded() {
    let mut meta_state = MetaState::default();
    let reply = register(&mut meta_state, None, "n1");
    assert!(matches!(reply, Reply::Refused(_)));
    assert_eq!(meta_state, MetaState::default());
}

#[test]
fn cluster_is_founded_once() {
    let mut meta_state = MetaState::default();
    meta_state.apply_command(1, found(9));
    meta_state.apply_command(2, found(10));
    assert_eq!(meta_state.cluster(), Some(ClusterId(9)));
}

#[test]
fn every_start_has_a_new_incarnation_and_a_known_node_keeps_its_id() {
    let mut meta_state = MetaState::default();
    meta_state.apply_command(1, found(9));
    let reply =
        |id, incarnation| Reply::Node { id: NodeId(id), incarnation: Incarnation(incarnation) };
    assert_eq!(register(&mut meta_state, None, "a"), reply(1, 1));
    assert_eq!(register(&mut meta_state, None, "b"), reply(2, 2));
    assert_eq!(register(&mut meta_state, Some(1), "c"), reply(1, 3));
    assert_eq!(meta_state.nodes()[&NodeId(1)].details.address, "c");
    assert!(matches!(register(&mut meta_state, Some(7), "d"), Reply::Refused(_)));
}

#[test]
fn repeated_registration_leaves_no_second_node() {
    let mut meta_state = MetaState::default();
    meta_state.apply_command(1, found(9));
    register(&mut meta_state, None, "a");
    register(&mut meta_state, None, "a");
    assert_eq!(meta_state.nodes().keys().collect::<Vec<_>>(), [&NodeId(2)]);
}

#[test]
fn node_with_replicas_is_kept_when_a_new_one_has_its_address() {
    let mut meta_state = bootstrapped();
    register(&mut meta_state, None, "n1");
    assert_eq!(meta_state.nodes().len(), 4);
}

#[test]
fn the_bootstrap_happens_once_and_tiles() {
    let mut meta_state = bootstrapped();
    meta_state.ranges().check_tiling();
    assert_eq!(meta_state.ranges().len(), 4);
    assert_eq!(meta_state.seeds().len(), 4);
    let before = meta_state.clone();
    let ranges =
        bootstrap::plan(FOUNDING.ranges, FOUNDING.replicas, &[(NodeId(1), BTreeMap::new(), None)]);
    let again = meta_state.apply_command(2, Command::Bootstrap { ranges });
    assert!(matches!(again, Reply::Refused(_)));
    assert_eq!(meta_state, before);
    assert_eq!(
        meta_state.apply_command(2, Command::AllocateIds { count: 3 }),
        Reply::Ids { first: RangeId(5) }
    );
    assert_eq!(
        meta_state.apply_command(2, Command::AllocateIds { count: 1 }),
        Reply::Ids { first: RangeId(8) }
    );
}

#[test]
fn seeds_do_not_change_with_their_ranges() {
    let mut meta_state = bootstrapped();
    let seeds = meta_state.seeds().to_vec();
    let old = meta_state.ranges().get(RangeId(4)).unwrap().clone();
    let spans = old.span.split_at(&[Key::from_static(b"zz")]).unwrap();
    let epoch = old.epoch.next_version();
    let parent = RangeDescriptor { span: spans[0].clone(), epoch, ..old.clone() };
    let child = RangeDescriptor { id: RangeId(5), span: spans[1].clone(), epoch, ..old };
    let changes = vec![vec![child.clone()], vec![parent, child]];
    let taken = meta_state.apply_command(1, Command::TakeDescriptors { changes });
    assert_eq!(taken, Reply::Taken { taken: 1 });
    assert_eq!(meta_state.ranges().len(), 5);
    assert_eq!(meta_state.seeds(), seeds);
    meta_state.apply_command(1, Command::SeedingDone);
    assert!(meta_state.seeds().is_empty());
}

#[test]
fn window_begins_above_all_windows_of_earlier_terms() {
    let mut meta_state = MetaState::default();
    meta_state.apply_command(1, found(9));
    let extend = |to, by| Command::ExtendTimestamps { member: NodeId(1), to: Timestamp(to), by };
    meta_state.apply_command(3, extend(1000, 10));
    let first = meta_state.window();
    assert_eq!((first.leader_id.term, first.low, first.high), (3, Timestamp(1), Timestamp(1000)));
    meta_state.apply_command(3, extend(2000, 10));
    assert_eq!(meta_state.window(), Window { high: Timestamp(2000), ..first });
    // A leader whose clock is behind also gets a window.
    meta_state.apply_command(4, extend(5, 10));
    let second = meta_state.window();
    assert_eq!(
        (second.leader_id.term, second.low, second.high),
        (4, Timestamp(2001), Timestamp(2010))
    );
    let end = meta_state.apply_command(4, extend(0, u64::MAX));
    assert!(matches!(end, Reply::Refused(_)));
    assert_eq!(meta_state.window(), second);
}

#[test]
fn two_leaders_of_one_term_have_windows_of_their_own() {
    let mut meta_state = MetaState::default();
    meta_state.apply_command(1, found(9));
    let extend =
        |member| Command::ExtendTimestamps { member: NodeId(member), to: Timestamp::ZERO, by: 100 };
    meta_state.apply_command(1, extend(1));
    meta_state.apply_command(1, extend(3));
    let window = meta_state.window();
    assert_eq!(window.leader_id, LeaderId { term: 1, member: NodeId(3) });
    assert_eq!((window.low, window.high), (Timestamp(101), Timestamp(200)));
}

#[test]
#[should_panic(expected = "cannot be read")]
fn an_unknown_command_stops_the_member() {
    let mut bytes = Command::SeedingDone.encode();
    bytes[1] = 200;
    MetaState::default().apply(1, 1, &bytes);
}

#[test]
fn snapshot_restores_the_state_and_an_invalid_one_changes_nothing() {
    let mut meta_state = bootstrapped();
    meta_state.apply_command(
        2,
        Command::SetSetting { name: "read.confirm".into(), value: "quorum".into() },
    );
    let snapshot = meta_state.snapshot();
    let mut other = MetaState::default();
    other.restore(&snapshot).unwrap();
    assert_eq!(other, meta_state);
    let mut newer = snapshot.clone();
    newer[0] = 10;
    assert!(other.restore(&newer).unwrap_err().contains("format 10"));
    assert!(other.restore(&snapshot[..snapshot.len() - 1]).is_err());
    assert!(other.restore(&[]).is_err());
    assert_eq!(other, meta_state);
}

#[test]
fn safe_point_only_rises_and_is_never_above_the_window() {
    let mut meta_state = bootstrapped();
    let raise = |to| Command::RaiseSafePoint { to: Timestamp(to) };
    assert!(matches!(meta_state.apply_command(1, raise(1)), Reply::Refused(_)), "no window yet");
    let member = NodeId(1);
    meta_state.apply_command(1, Command::ExtendTimestamps { member, to: Timestamp(100), by: 1 });
    for (to, then) in [(50, 50), (40, 50), (100, 100)] {
        assert_eq!(meta_state.apply_command(1, raise(to)), Reply::Done);
        assert_eq!(meta_state.safe_point(), Timestamp(then));
    }
    assert!(matches!(meta_state.apply_command(1, raise(101)), Reply::Refused(_)));
    let mut restored = MetaState::default();
    restored.restore(&meta_state.snapshot()).unwrap();
    assert_eq!(restored.safe_point(), Timestamp(100));
}

fn any_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        (1..9u64).prop_map(found),
        (prop::option::of(1..4u64), "[ab]").prop_map(|(node, address)| Command::RegisterNode {
            node: node.map(NodeId),
            details: node_at(&address),
        }),
        (1..9u32).prop_map(|count| Command::AllocateIds { count }),
        (any::<u32>(), 0..99u64).prop_map(|(to, by)| Command::ExtendTimestamps {
            member: NodeId(by % 3),
            to: Timestamp(to.into()),
            by,
        }),
        Just(Command::Bootstrap {
            ranges: bootstrap::plan(
                FOUNDING.ranges,
                FOUNDING.replicas,
                &[(NodeId(1), BTreeMap::new(), None)]
            )
        }),
        Just(Command::SeedingDone),
        any::<u32>().prop_map(|to| Command::RaiseSafePoint { to: Timestamp(to.into()) }),
    ]
}

proptest! {
    #[test]
    fn restored_member_applies_commands_like_the_others(
        commands in prop::collection::vec(any_command(), 1..30), cut in 0..30usize,
    ) {
        let mut meta_state = MetaState::default();
        let mut restored = MetaState::default();
        for (i, command) in commands.iter().enumerate() {
            if i == cut {
                restored.restore(&meta_state.snapshot()).unwrap();
            }
            let (bytes, i) = (command.encode(), i as u64);
            let reply = meta_state.apply(1 + i / 5, i, &bytes);
            let decoded = codec::decode::<Reply, _>(&reply);
            prop_assert!(decoded.is_ok());
            if i >= cut as u64 {
                prop_assert_eq!(restored.apply(1 + i / 5, i, &bytes), reply);
            }
        }
    }
}

fn start_move(meta_state: &mut MetaState, range: u64, from: u64, to: u64) -> Reply {
    let (range, from, to) = (RangeId(range), NodeId(from), NodeId(to));
    let command = MoveCommand::Move { range, from, to, now_ms: 5, limit_ms: 100 };
    meta_state.apply_command(1, Command::Move(command))
}

fn end(meta_state: &mut MetaState, id: u64, state: OperationState) {
    let command = MoveCommand::End { id, state, now_ms: 9 };
    assert_eq!(meta_state.apply_command(1, Command::Move(command)), Reply::Operation { id });
}

#[test]
fn range_has_one_move_at_a_time_with_a_new_replica_id() {
    let mut meta_state = bootstrapped();
    register(&mut meta_state, None, "n4");
    for (range, from, to) in [(9, 1, 4), (1, 4, 4), (1, 1, 2), (1, 1, 9)] {
        assert!(matches!(start_move(&mut meta_state, range, from, to), Reply::Refused(_)));
    }
    assert_eq!(start_move(&mut meta_state, 1, 3, 4), Reply::Operation { id: 1 });
    assert!(matches!(start_move(&mut meta_state, 1, 2, 4), Reply::Refused(_)), "one at a time");
    assert_eq!(start_move(&mut meta_state, 2, 3, 4), Reply::Operation { id: 2 });
    let undo = MoveCommand::Undo { id: 1, why: Undo::Cancelled };
    meta_state.apply_command(1, Command::Move(undo.clone()));
    let first = meta_state.moves().get(1).unwrap().clone();
    assert_eq!(first.state, OperationState::Undoing(Undo::Cancelled));
    assert_eq!((first.deadline_ms, first.added.get()), (105, 4));
    end(&mut meta_state, 1, OperationState::Cancelled);
    assert!(matches!(meta_state.apply_command(1, Command::Move(undo)), Reply::Refused(_)));
    // Replica id 4 is not used again, although it never was in the descriptor.
    assert_eq!(start_move(&mut meta_state, 1, 3, 4), Reply::Operation { id: 3 });
    assert_eq!(meta_state.moves().get(3).unwrap().added.get(), 5);
    let mut back = MetaState::default();
    back.restore(&meta_state.snapshot()).unwrap();
    assert_eq!(back, meta_state);
}

fn start_merge(meta_state: &mut MetaState, left: u64, right: u64) -> Reply {
    let (left, right) = (RangeId(left), RangeId(right));
    let command = MergeCommand::Begin { left, right, now_ms: 5, limit_ms: 100 };
    meta_state.apply_command(1, Command::Merge(command))
}

#[test]
fn only_adjacent_ranges_without_other_operations_are_merged() {
    let mut meta_state = bootstrapped();
    register(&mut meta_state, None, "n4");
    let last = meta_state.ranges().len() as u64;
    for (left, right) in [(1, 9), (9, 1), (2, 1), (1, 1), (last, 1)] {
        assert!(
            matches!(start_merge(&mut meta_state, left, right), Reply::Refused(_)),
            "{left} {right}"
        );
    }
    assert_eq!(start_move(&mut meta_state, 2, 3, 4), Reply::Operation { id: 1 });
    let Reply::Refused(why) = start_merge(&mut meta_state, 1, 2) else { panic!("r2 is moving") };
    assert!(why.contains("operation 1 moves a replica of r2"), "{why}");
    end(&mut meta_state, 1, OperationState::Cancelled);
    assert_eq!(start_merge(&mut meta_state, 1, 2), Reply::Operation { id: 2 });
    for range in [1, 2] {
        let Reply::Refused(why) = start_move(&mut meta_state, range, 3, 4) else {
            panic!("in a merge")
        };
        assert!(why.contains("operation 2 merges r2 into r1"), "{why}");
    }
    assert!(matches!(start_merge(&mut meta_state, 1, 2), Reply::Refused(_)), "once");
    let mut back = MetaState::default();
    back.restore(&meta_state.snapshot()).unwrap();
    assert_eq!(back, meta_state);
    let undo = MergeCommand::Undo { id: 2, why: Undo::TimedOut };
    assert_eq!(
        meta_state.apply_command(1, Command::Merge(undo.clone())),
        Reply::Operation { id: 2 }
    );
    let ended = MergeCommand::End { id: 2, state: OperationState::Cancelled, now_ms: 9 };
    meta_state.apply_command(1, Command::Merge(ended));
    assert!(matches!(meta_state.apply_command(1, Command::Merge(undo)), Reply::Refused(_)));
    assert!(meta_state.merges().running().next().is_none());
    assert_eq!(start_move(&mut meta_state, 1, 3, 4), Reply::Operation { id: 3 });
}

#[test]
fn ranges_on_different_nodes_are_not_merged() {
    let mut meta_state = bootstrapped();
    register(&mut meta_state, None, "n4");
    let mut moved = meta_state.ranges().get(RangeId(2)).unwrap().clone();
    moved.replicas[0].node = NodeId(4);
    moved.epoch.conf_ver += 1;
    meta_state.apply_command(1, Command::TakeDescriptors { changes: vec![vec![moved]] });
    let Reply::Refused(why) = start_merge(&mut meta_state, 1, 2) else {
        panic!("on different nodes")
    };
    assert!(why.contains("move their replicas to the same nodes first"), "{why}");
}

#[test]
fn replica_ids_are_kept_only_until_the_descriptor_is_above_them() {
    let mut meta_state = bootstrapped();
    register(&mut meta_state, None, "n4");
    start_move(&mut meta_state, 1, 3, 4);
    start_move(&mut meta_state, 2, 3, 4);
    // The first replica was created, the second was not.
    let mut moved = meta_state.ranges().get(RangeId(1)).unwrap().clone();
    moved.next_replica_id = isotherm_types::ReplicaId(5);
    moved.epoch.conf_ver += 1;
    meta_state.apply_command(1, Command::TakeDescriptors { changes: vec![vec![moved]] });
    end(&mut meta_state, 1, OperationState::Done);
    end(&mut meta_state, 2, OperationState::Failed("a test".into()));
    assert_eq!(meta_state.operations.moves.replica_ids_len(), 1);
    for (range, id) in [(1, 3), (2, 4)] {
        assert_eq!(start_move(&mut meta_state, range, 3, 4), Reply::Operation { id });
        assert_eq!(meta_state.moves().get(id).unwrap().added.get(), 5, "never used again");
        end(&mut meta_state, id, OperationState::Failed("a test".into()));
    }
    // Range 1 absorbs range 2.
    let wide = meta_state.ranges().get(RangeId(1)).unwrap().clone();
    let last = meta_state.ranges().get(RangeId(2)).unwrap().clone();
    let span = isotherm_types::KeyRange::new(wide.span.start().clone(), last.span.end().clone());
    let mut wide = RangeDescriptor { span: span.unwrap(), ..wide };
    wide.epoch.version = last.epoch.version + 1;
    meta_state.apply_command(1, Command::TakeDescriptors { changes: vec![vec![wide]] });
    assert_eq!(meta_state.ranges().get(RangeId(2)), None);
    start_move(&mut meta_state, 3, 3, 4);
    end(&mut meta_state, 5, OperationState::Failed("a test".into()));
    assert_eq!(meta_state.operations.moves.replica_ids_len(), 2, "of ranges 1 and 3");
}

#[test]
fn number_of_ended_operations_is_limited() {
    let mut meta_state = bootstrapped();
    register(&mut meta_state, None, "n4");
    start_move(&mut meta_state, 2, 1, 4);
    for id in 2..=1100 {
        assert_eq!(start_move(&mut meta_state, 1, 3, 4), Reply::Operation { id });
        end(&mut meta_state, id, OperationState::Failed("a test".into()));
    }
    assert_eq!(meta_state.moves().iter().count(), 1001);
    assert!(meta_state.moves().get(1).is_some(), "a running operation is kept");
    assert!(meta_state.moves().get(2).is_none());
}

/// The log holds commands by their number.
#[test]
fn numbers_of_commands_stay() {
    let node = NodeId(1);
    let commands = [
        (2, Command::SeedingDone),
        (3, Command::RegisterNode { node: None, details: NodeDetails::default() }),
        (5, Command::AllocateIds { count: 1 }),
        (7, Command::SetSetting { name: String::new(), value: String::new() }),
        (9, Command::RaiseSafePoint { to: Timestamp::ZERO }),
        (10, Command::SetIntent { node, intent: NodeIntent::Draining }),
        (12, Command::RaiseVersion { to: ClusterVersion::FIRST, starts: 0 }),
        (13, Command::NoteLogPositions { positions: Vec::new() }),
        (14, Command::Catalog(CatalogCommand::DropUser { user: String::new() })),
    ];
    for (number, command) in commands {
        // Behind the version of the codec.
        assert_eq!(command.encode()[1], number, "{command:?}");
    }
}
