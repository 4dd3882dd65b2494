//! Reports the running members that refuse or cannot reach each other.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::FindingList;
use crate::api::diagnosis::report::{Finding, MemberReport};
use crate::api::diagnosis::responses::Responses;
use crate::api::health::HealthProblem;
use crate::base::secret::redact;
use crate::base::time::WallTime;

/// Reports the members that a peer knows with another data directory.
pub(super) fn check_rejections(
    members: &[(&MemberReport, &Responses)],
    has_quorum: bool,
    found: &mut FindingList,
) {
    let otherwise = if has_quorum { "replace the member" } else { "follow the first remedy" };
    for (member, own) in members {
        for (peer, _) in members.iter().filter(|(peer, _)| own.is_rejected_by(&peer.id)) {
            let (name, peer) = (member.label(), peer.label());
            found.warn(
                format!("{peer} refuses a peer: {name} had another data directory before"),
                format!("if that one has its real data, start {name} on it. Otherwise {otherwise}"),
            );
        }
    }
}

/// Reports the missing links whose cause no other finding names.
pub(super) fn check(
    members: &[(&MemberReport, &Responses)],
    now: WallTime,
    found: &mut FindingList,
) {
    for (target, its) in members {
        if its.verdict().has(HealthProblem::PeerUrlUnlisted) {
            continue;
        }
        // Both sides must report the link. A target that has just started does not do so yet.
        let callers = members.iter().filter(|(caller, own)| {
            its.vars.health.links.contains_key(&caller.id)
                && own.vars.health.links.get(&target.id).is_some_and(|link| !link.outgoing)
                && !own.is_rejected_by(&target.id)
                && !own.is_in_other_cluster_than(its)
                && !own.has_expired_peer_certificate(now)
                && !its.has_expired_peer_certificate(now)
        });
        let callers = Vec::from_iter(callers.map(|(caller, _)| caller.label()));
        if callers.is_empty() {
            continue;
        }
        let (name, urls, callers) =
            (target.label(), target.peer_urls.join(","), callers.join(" and "));
        found.warn(
            format!("{name} is running, but {callers} cannot reach it at its peer URL {urls}"),
            format!(
                "check DNS, firewalls and certificates; the log of {callers} has the cause. If the \
                 URL is wrong, run quorate member update {} --peer-urls URL",
                target.id
            ),
        );
    }
}

/// Reports the peer URLs that have failed more often than another URL of the same member. So a peer has
/// reached that member, but not at this URL.
pub(in crate::api::diagnosis) fn dead_urls(
    members: &[MemberReport],
    failures: &BTreeMap<String, usize>,
) -> Vec<Finding> {
    let mut found = FindingList::default();
    for member in members {
        let fewest = member.peer_urls.iter().map(|url| failures.get(url)).min().flatten();
        for url in member.peer_urls.iter().filter(|url| failures.get(*url) > fewest) {
            let (name, url) = (member.label(), redact(url));
            found.warn(
                format!("{name} does not respond at its peer URL {url}, so its peers use another one"),
                format!(
                    "check that network, its DNS and its firewalls. If the URL is wrong, run quorate \
                     member update {} --peer-urls URLS",
                    member.id
                ),
            );
        }
    }
    found.findings
}
