//! Describes what a member is waiting for, for the log and for the service manager.

use quorate_core::base::member::{Member, display_name};
use quorate_core::base::note::Note;

/// Describes what a member is waiting for. Returns `None` if the log event is not about waiting.
#[expect(clippy::wildcard_enum_match_arm, reason = "`note_with_names` logs the other notes")]
pub(crate) fn describe_wait(note: &Note) -> Option<String> {
    Some(match note {
        Note::Discovered { registered, missing: missing @ 1.. } => {
            let found = registered.len();
            let names = if found == 0 { "none".to_owned() } else { registered.join(", ") };
            format!(
                "discovery: found {found} peer(s), waiting for {missing} more; registered: {names}"
            )
        }
        Note::DiscoveryFailed { service, cause, pause } => {
            let seconds = pause.as_secs_f32();
            format!(
                "discovery: waiting for the service {service}, retrying in {seconds:.1}s: {cause}"
            )
        }
        Note::WaitingForRecords { missing, .. } => {
            format!("waiting for the list of members in DNS: {}", missing.join("; "))
        }
        Note::WaitingToForm { missing, remedy } => {
            format!("{}; {remedy}", describe_forming(missing))
        }
        Note::FormingBlocked { missing } => describe_forming(missing),
        Note::WaitingToComeLate { missing } => format!(
            "the cluster was formed without this member. Before it joins, every voter must confirm \
             that it has never seen this member: waiting for {}; start those voters, or remove \
             them from the cluster",
            format_causes(missing)
        ),
        Note::WaitingToJoin { missing } => {
            format!("waiting to join the cluster: {}", format_causes(missing))
        }
        Note::ProxyEndpoints { found } if found.is_empty() => {
            "proxy: waiting for a member that serves clients".to_owned()
        }
        // No member returned a member list.
        Note::ProxySilence { cause } => {
            format!("proxy: could not retrieve cluster information from any member: {cause}")
        }
        // The advertised client URLs do not reach the members.
        Note::ProxyMisled { cause } => format!("proxy: cannot forward requests: {cause}"),
        Note::NoQuorum { missing, voters, .. } if missing.is_empty() => format!(
            "no leader: a majority of the {voters} members is reachable, but no election succeeds; \
             see their logs"
        ),
        Note::NoQuorum { missing, voters, .. } => {
            let up = voters.saturating_sub(missing.len());
            let missing: Vec<String> = missing.iter().map(format_member).collect();
            format!(
                "no quorum: {up} of {voters} members are up, {} are needed; waiting for {}",
                voters / 2 + 1,
                missing.join(", ")
            )
        }
        _ => return None,
    })
}

fn describe_forming(missing: &[(String, String)]) -> String {
    format!("waiting to form the cluster: {}", format_causes(missing))
}

/// Lists members, each with the reason why it is missing.
fn format_causes(missing: &[(String, String)]) -> String {
    let missing: Vec<_> = missing.iter().map(|(name, cause)| format!("{name} ({cause})")).collect();
    missing.join(", ")
}

/// Formats a member's name, ID and peer URLs.
fn format_member(member: &Member) -> String {
    let urls = super::join_urls(&member.peer_urls, ", ");
    format!("{} at {urls}", display_name(&member.name, member.id))
}
