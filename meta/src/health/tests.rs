//! Verdicts about clusters in which each letter is a process, and names its zone.

use super::{HealthView, Kind};
use isotherm_types::NodeId;
use isotherm_types::health::{HealthReport, Impairment};
use std::time::{Duration, Instant};

const MS: Duration = Duration::from_millis(1);

struct Cluster {
    zones: &'static str,
    view: HealthView,
    now: Instant,
    /// Changes the report of a process in a zone.
    edit: fn(char, &mut HealthReport),
}

impl Cluster {
    fn new(zones: &'static str) -> Self {
        Self { zones, view: HealthView::default(), now: Instant::now(), edit: |_, _| {} }
    }

    /// The verdicts after `seconds` with these milliseconds between two zones, which are given in alphabetical order.
    fn after(&mut self, seconds: u32, trip: impl Fn(char, char) -> Option<u32>) -> String {
        let all = || (1..).map(NodeId).zip(self.zones.chars());
        for _ in 0..seconds * 4 {
            self.now += MS * 250;
            for (id, zone) in all() {
                let time = |other: char| {
                    if zone == other { Some(0) } else { trip(zone.min(other), zone.max(other)) }
                };
                let links = all().map(|(peer, other)| (peer, time(other).map(|ms| MS * ms)));
                let mut report = HealthReport {
                    links: links.filter(|(peer, _)| *peer != id).collect(),
                    sync: MS,
                    lag: MS,
                    ..HealthReport::default()
                };
                (self.edit)(zone, &mut report);
                self.view.note_report(id, report, self.now);
            }
            self.view.update(
                all().map(|(id, zone)| (id, Some(zone.to_string()))).collect(),
                MS * 50,
                self.now,
            );
        }
        all()
            .map(|(id, _)| self.view.impairment(id).map_or("-", Impairment::word))
            .collect::<Vec<_>>()
            .join(" ")
    }
}

fn slow_zone_a(ms: u32, others_ms: u32) -> impl Fn(char, char) -> Option<u32> {
    move |first, _| Some(if first == 'a' { ms } else { others_ms })
}

#[test]
fn slow_zone_is_impaired_even_if_it_has_most_nodes() {
    assert_eq!(Cluster::new("abc").after(5, slow_zone_a(100, 1)), "slow-links - -");
    assert_eq!(
        Cluster::new("aaabc").after(5, slow_zone_a(300, 80)),
        "slow-links slow-links slow-links - -"
    );
}

#[test]
fn nothing_is_impaired_if_all_are_equally_slow() {
    for zones in ["ab", "abc", "aaabc", "aabbcc"] {
        let mut cluster = Cluster::new(zones);
        cluster.edit = |_, report| report.sync = MS * 400;
        cluster.after(5, |_, _| Some(80));
        assert_eq!(
            (cluster.view.impaired(), cluster.view.warnings(Kind::Nodes)),
            (0, Vec::new()),
            "{zones}"
        );
    }
}

#[test]
fn busy_node_is_not_impaired_but_one_with_a_slow_disk_is() {
    let mut cluster = Cluster::new("abc");
    cluster.edit = |zone, report| match zone {
        'a' => report.lag = MS * 150,
        'b' => report.sync = MS * 400,
        _ => {}
    };
    assert_eq!(cluster.after(5, slow_zone_a(100, 1)), "- slow-disk -");
}

#[test]
fn both_ends_of_a_broken_link_are_impaired_and_a_slow_link_is_only_named() {
    let between = |trip| move |a, b| if (a, b) == ('a', 'b') { trip } else { Some(1) };
    let mut cluster = Cluster::new("abc");
    assert_eq!(cluster.after(5, between(Some(100))), "- - -");
    assert!(
        cluster.view.warnings(Kind::Members)[0].contains("meta member 1 and meta member 2 is slow")
    );
    assert_eq!(cluster.after(5, between(None)), "broken-link broken-link -");
    assert!(cluster.view.problems(Kind::Nodes)[0].contains("node n1 and node n2 is broken"));
}

#[test]
fn wrong_address_is_held_only_against_its_owner() {
    let mut cluster = Cluster::new("abca");
    cluster.edit =
        |_, report| report.links.get_mut(&NodeId(4)).into_iter().for_each(|trip| *trip = None);
    cluster.view.note_start(NodeId(4), cluster.now);
    assert_eq!(cluster.after(3, |_, _| Some(1)), "- - - -");
    assert!(!cluster.view.is_reached(NodeId(4)) && cluster.view.is_reached(NodeId(1)));
    assert_eq!(cluster.after(3, |_, _| Some(1)), "- - - unreachable");
}

#[test]
fn short_faults_do_not_count_and_each_relapse_doubles_the_probation() {
    let mut cluster = Cluster::new("abc");
    assert_eq!(cluster.after(1, slow_zone_a(100, 1)), "- - -");
    for seconds in [10, 20, 40] {
        cluster.after(3, slow_zone_a(100, 1));
        assert_eq!(cluster.after(seconds - 1, |_, _| Some(1)), "recovering - -");
        assert_eq!(cluster.after(2, |_, _| Some(1)), "- - -");
    }
}

#[test]
fn lossy_link_counts_as_broken() {
    let mut cluster = Cluster::new("abc");
    cluster.edit = |zone, report| report.suspects.extend((zone == 'a').then_some(NodeId(2)));
    assert_eq!(cluster.after(5, |_, _| Some(1)), "broken-link broken-link -");
}

#[test]
fn distant_zone_is_prompt_but_not_a_node_with_a_long_sync() {
    let mut cluster = Cluster::new("abc");
    cluster.after(5, slow_zone_a(100, 1));
    cluster.view.note_sync_wait(NodeId(2), MS * 300, cluster.now);
    assert_eq!([1, 2].map(|id| cluster.view.is_prompt(NodeId(id))), [true, false]);
    cluster.after(5, slow_zone_a(300, 1));
    assert_eq!([1, 2].map(|id| cluster.view.is_prompt(NodeId(id))), [false, true]);
}
