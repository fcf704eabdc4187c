//! The findings as sentences for operators.
//!
//! What is broken is a problem, because it costs redundancy. What is only slow is a warning: a distant zone can be intended.

use super::comparison::BROKEN;
use super::view::HealthView;
use isotherm_types::NodeId;
use isotherm_types::health::Impairment;

/// Most processes and links that are named, of each kind.
const NAMED_MAX: usize = 8;
const SEE: &str = "`isotherm health` shows all links and disks";

/// The processes of a view.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Nodes,
    Members,
}

impl Kind {
    pub(crate) fn name(self, id: NodeId) -> String {
        match self {
            Self::Nodes => format!("node {id}"),
            Self::Members => format!("meta member {}", id.get()),
        }
    }
}

impl HealthView {
    pub(crate) fn problems(&self, kind: Kind) -> Vec<String> {
        let unreachable =
            self.lasting.impaired.iter().filter(|(_, cause)| **cause == Impairment::Unreachable);
        let unreachable = unreachable.map(|(id, cause)| {
            format!(
                "{} {cause}; check its advertised address and its network. {SEE}",
                kind.name(*id)
            )
        });
        let broken = self.lasting.links.iter().filter(|(_, trip)| **trip == BROKEN).map(|((a, b), _)| {
            let (a, b) = (kind.name(*a), kind.name(*b));
            format!("the link between {a} and {b} is broken, lossy or far too slow, so leaders move to where both reach them; check the network. {SEE}")
        });
        unreachable.chain(broken).take(NAMED_MAX).collect()
    }

    pub(crate) fn warnings(&self, kind: Kind) -> Vec<String> {
        let impaired = self.lasting.impaired.iter();
        let slow = impaired.filter(|(_, cause)| {
            matches!(cause, Impairment::SlowDisk(_) | Impairment::SlowLinks(_))
        });
        let slow = slow
            .map(|(id, cause)| format!("{} {cause}, so others lead in its place", kind.name(*id)));
        let links =
            self.lasting.links.iter().filter(|(_, trip)| **trip != BROKEN).map(|((a, b), trip)| {
                let (a, b, ms) = (kind.name(*a), kind.name(*b), trip.as_millis());
                format!("the link between {a} and {b} is slow: a round trip takes {ms} ms")
            });
        let advised = |what| format!("{what}; if that is intended, raise health.slow_above. {SEE}");
        slow.chain(links).take(NAMED_MAX).map(advised).collect()
    }
}
