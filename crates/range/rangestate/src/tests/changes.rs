//! Several consumers of row changes, and none.

use super::ranges::{Ranges, step};
use super::{RULES, show};
use crate::state::ChangeConsumer;
use isotherm_types::{Key, RangeId, RowChange, Timestamp};

/// The number of changes in each delivery.
struct Parts(Vec<usize>);

impl ChangeConsumer for Parts {
    fn consume(&mut self, changes: &[RowChange]) {
        self.0.push(changes.len());
    }
}

#[test]
fn every_consumer_gets_each_change_once_in_parts_of_whole_entries() {
    for (bytes_max, expected) in [(0, vec![2, 1]), (1 << 20, vec![3])] {
        let mut ranges = Ranges::new(Vec::new());
        let entries = ["write put a 1 , incr a 1", "write delete b", "write delete a"];
        let entries = entries.map(|line| ranges.next_entry(line.split(' ').collect()).1);
        let (state, rows) = ranges.replicas.get_mut(&RangeId(1)).unwrap();
        let steps = (1..).zip(entries).map(|(ahead, entry)| step(state, ahead, entry)).collect();
        let (mut all, mut parts) = (Vec::<RowChange>::new(), Parts(Vec::new()));
        let mut consumers: [&mut dyn ChangeConsumer; 2] = [&mut all, &mut parts];
        state.apply(rows, steps, None, RULES, bytes_max, &mut consumers).unwrap();
        let all: Vec<String> = all.iter().map(show::change).collect();
        assert_eq!(all, ["  a: - -> 1 @1", "  a: 1 -> 2 @1", "  a: 2 -> - @3"]);
        assert_eq!(parts.0, expected);
    }
}

#[test]
fn changes_are_not_recorded_after_the_last_consumer_is_gone() {
    let mut ranges = Ranges::new(Vec::new());
    ranges.run(&["write", "put", "a", "1"]);
    let (range, entry) = ranges.next_entry(vec!["write", "put", "a", "2"]);
    let (state, rows) = ranges.replicas.get_mut(&range).unwrap();
    let steps = vec![step(state, 1, entry)];
    state.apply(rows, steps, None, RULES, 1 << 20, &mut []).unwrap();
    // Apply takes what it has recorded, so only a further change shows whether recording is on.
    let (overlay, _) = rows.parts();
    overlay.set(&Key::from("a"), None, Timestamp::from_physical_ms(3), 0).unwrap();
    assert!(overlay.take_changes().is_empty());
}
