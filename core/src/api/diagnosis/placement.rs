//! The leader priorities of the members, and the round trips between them.

use alloc::collections::BTreeMap;
use alloc::string::String;

use serde::Serialize;

use super::report::MemberReport;
use super::responses::Responses;
use crate::peer::candidacy::DEFAULT_PRIORITY;

/// The round trip from which two members count as being at different sites, in milliseconds.
const MIN_SITE_ROUND_TRIP_MS: f64 = 5.0;

/// What decides where the leader should run, for one member.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Placement {
    /// Its `-leader-priority`.
    pub priority: u64,
    /// Its last round trip to each peer that it reaches, by the peer's ID, in milliseconds.
    pub round_trips_ms: BTreeMap<String, f64>,
}

/// Returns the placement of each member that reports one, by its ID. Returns none for one site with
/// default priorities, where every member is as good a leader as any other.
pub(super) fn placements(members: &[(&MemberReport, &Responses)]) -> BTreeMap<String, Placement> {
    let all = BTreeMap::from_iter(members.iter().filter_map(|(member, own)| {
        let health = &own.vars.health;
        let round_trips = health.round_trips_us.iter();
        let round_trips_ms =
            round_trips.map(|(peer, us)| (peer.clone(), *us as f64 / 1000.0)).collect();
        Some((member.id.clone(), Placement { priority: health.leader_priority?, round_trips_ms }))
    }));
    // One slow probe is no distance, so both members must have measured it.
    let is_far = |from: &String, to: &String| {
        all.get(from).and_then(|it| it.round_trips_ms.get(to)) >= Some(&MIN_SITE_ROUND_TRIP_MS)
    };
    let matters = all.iter().any(|(id, it)| {
        it.priority != DEFAULT_PRIORITY
            || all.keys().any(|peer| is_far(id, peer) && is_far(peer, id))
    });
    if matters { all } else { BTreeMap::new() }
}
