//! The graph of which transaction must precede which. A history is strictly serializable if it has no cycle.

use petgraph::algo::{astar, kosaraju_scc};
use petgraph::graph::{DiGraph, NodeIndex};

use super::reading::describe;
use crate::operation::Operation;

const REAL_TIME: &str = "real time";

/// The first nodes are the operations. The others are their completions, chained in the order of time, so that real
/// time needs a linear number of edges.
pub(super) struct Dependencies<'a> {
    operations: &'a [Operation],
    graph: DiGraph<(), &'static str>,
}

impl<'a> Dependencies<'a> {
    /// Begins with the order in real time.
    pub(super) fn new(operations: &'a [Operation]) -> Self {
        let count = operations.len();
        let mut all = Self { operations, graph: DiGraph::new() };
        for _ in 0..2 * count {
            all.graph.add_node(());
        }
        let mut by_end: Vec<usize> = (0..count).collect();
        by_end.sort_by_key(|n| operations[*n].completed);
        for (place, &n) in by_end.iter().enumerate() {
            all.add(n, count + place, REAL_TIME);
            all.add(count + place.saturating_sub(1), count + place, REAL_TIME);
            let ended =
                by_end.partition_point(|o| operations[*o].completed < operations[n].invoked);
            if ended > 0 {
                all.add(count + ended - 1, n, REAL_TIME);
            }
        }
        all
    }

    /// Notes that the operation number `from` precedes `to`, unless they are the same.
    pub(super) fn add(&mut self, from: usize, to: usize, why: &'static str) {
        if from != to {
            self.graph.add_edge(NodeIndex::new(from), NodeIndex::new(to), why);
        }
    }

    /// Fails with a short cycle, if there is any.
    pub(super) fn check(&self) -> Result<(), String> {
        let graph = &self.graph;
        let cyclic = kosaraju_scc(graph).into_iter().filter(|nodes| nodes.len() > 1);
        let Some(start) = cyclic.flatten().min() else { return Ok(()) };
        let found = astar(graph, start, |n| graph.contains_edge(n, start), |_| 1_u32, |_| 0_u32);
        let mut path = found.map(|(_, path)| path).unwrap_or_default();
        path.push(start);
        let step = |two: &[NodeIndex]| {
            let operation = self.operations.get(two[0].index())?;
            let why = graph[graph.find_edge(two[0], two[1])?];
            Some(format!("{} precedes by {why}", describe(operation)))
        };
        let steps: Vec<String> = path.windows(2).filter_map(step).collect();
        Err(format!("a cycle of transactions: {} the first one", steps.join(" ")))
    }
}
