//! Whether a cluster survives the loss of a zone.

use isotherm_proto::internal as pb;

/// What the loss of one zone does to the ranges, or to the meta service.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ZoneSurvival {
    /// Whether every quorum is kept, whichever zone is lost; `None` if that depends on processes of an unknown zone.
    pub survives: Option<bool>,
    /// Up to eight zones whose loss costs a quorum.
    pub critical: Vec<String>,
}

/// What the loss of one zone does to a cluster now. Only processes that run count.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Zones {
    /// For all ranges.
    pub ranges: ZoneSurvival,
    /// For the meta service.
    pub meta: ZoneSurvival,
}

pub(super) fn zones_of(zones: pb::Zones) -> Zones {
    let survival = |message: Option<pb::ZoneSurvival>| {
        let pb::ZoneSurvival { survives, critical } = message.unwrap_or_default();
        ZoneSurvival { survives, critical }
    };
    Zones { ranges: survival(zones.ranges), meta: survival(zones.meta) }
}
