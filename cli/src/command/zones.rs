//! Zones in the output of `status`, `node` and `meta`.

use crate::failure::Failure;
use crate::output;
use crate::text::Encoding;
use isotherm_client::{MetaMember, ZoneSurvival, Zones};
use isotherm_types::labels::ZoneRisk;

/// The name of a zone, without characters that a terminal would interpret.
pub fn shown(zone: &str) -> String {
    Encoding::Text.show(zone.as_bytes())
}

/// Prints a table of processes. If any of them has a zone, the zones are its last column.
pub fn table(header: &[&str], rows: Vec<(Vec<String>, Option<&str>)>) -> Result<(), Failure> {
    let has_zones = rows.iter().any(|(_, zone)| zone.is_some());
    let header: Vec<_> = header.iter().copied().chain(has_zones.then_some("ZONE")).collect();
    let rows = rows.into_iter().map(|(mut row, zone)| {
        row.extend(has_zones.then(|| shown(zone.unwrap_or("unknown"))));
        row
    });
    output::table(&header, rows.collect())
}

/// The line of `status`. Its warnings name the zones and the remedies.
pub fn survival_line(zones: &Zones) -> String {
    let word = |survival: &ZoneSurvival| match survival.survives {
        Some(true) => "yes",
        Some(false) => "NO",
        None => "unknown",
    };
    format!(
        "survives the loss of any zone: ranges {}, meta service {}",
        word(&zones.ranges),
        word(&zones.meta)
    )
}

/// Warns if the `members` that stay depend on one zone. That is not refused, because every way from three members in three
/// zones to five, and back, leads through four that do.
pub fn warn_of_members(members: &[MetaMember]) {
    let zones: Vec<_> =
        members.iter().filter(|m| !m.is_leaving).map(|m| m.zone.as_deref()).collect();
    let mut risk = ZoneRisk::default();
    risk.add(zones.len(), &zones);
    let critical: Vec<_> = risk.critical.into_iter().map(shown).collect();
    if !critical.is_empty() {
        output::stderr_line(&format!(
            "warning: with these members the meta service does not survive the loss of zone {}: add or replace \
             members until each zone has fewer than half of them",
            critical.join(" or ")
        ));
    }
}
