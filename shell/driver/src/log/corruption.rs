//! The log lines of corruption checks.

use quorate_core::base::corruption::{CheckEvent, DISPUTE_REMEDY, REMEDY, Verdict};
use tracing::{debug, error, info, warn};

use super::names::MemberNames;

pub(super) fn log(event: &CheckEvent, names: MemberNames<'_>) {
    match event {
        CheckEvent::Hashed { index, duration } => {
            debug!(
                event = "state_hashed",
                index, "corruption check: hashed the state in {duration:.1?}"
            );
        }
        CheckEvent::Matched { index } => {
            debug!(event = "hash_matched", index, "corruption check: the digests match");
        }
        CheckEvent::Outvoted { member, verdict: Verdict { index, parts, .. } } => error!(
            event = "member_corrupt",
            %member,
            "corruption check: the {parts} of member {} differ from those of the majority at log \
             index {index}, so it goes out of service; {REMEDY}",
            names.label(*member)
        ),
        CheckEvent::Disputed { members, verdict: Verdict { index, parts, .. } } => {
            let members: Vec<String> = members.iter().map(|member| names.label(*member)).collect();
            warn!(
                event = "hash_disputed",
                "corruption check: the {parts} of the members {} do not all match at log index \
                 {index}. All stay in service, unless a majority reports equal digests; \
                 {DISPUTE_REMEDY}",
                members.join(", ")
            );
        }
        CheckEvent::OutOfService { cause } => error!(
            event = "out_of_service",
            cause,
            "corruption check: this member is out of service: {cause}. It still votes, but refuses \
             clients and does not lead; {REMEDY}"
        ),
        CheckEvent::BackInService { reason } => {
            info!(
                event = "back_in_service",
                "corruption check: this member is back in service, because {reason}"
            );
        }
        CheckEvent::Resolved => {
            info!(event = "hash_mismatch_resolved", "corruption check: the mismatch is resolved");
        }
        CheckEvent::HashMatched { matched, is_first } => {
            let (revision, peer) = (matched.revision, names.label(matched.member));
            let line = format!("the hashes of this member and {peer} match at revision {revision}");
            if *is_first {
                info!(event = "hash_matched", "corruption check: {line}");
            } else {
                debug!(event = "hash_matched", "corruption check: {line}");
            }
        }
        CheckEvent::HashDiffers { revision, members, equal } => {
            let members: Vec<String> = members.iter().map(|member| names.label(*member)).collect();
            let members = members.join(", ");
            match equal.map(|member| names.label(member)) {
                Some(equal) => error!(
                    event = "hash_disputed",
                    "corruption check: the other members differ among themselves at revision \
                     {revision}: this member has the hash of {equal}, but not that of {members}. It \
                     stays in service; see docs/operate/corruption.md"
                ),
                None => error!(
                    event = "hash_mismatch",
                    "corruption check: the hash of this member differs from that of {members} at \
                     revision {revision}; see docs/operate/corruption.md"
                ),
            }
        }
        CheckEvent::NotCompared { causes } => {
            let cause =
                |(member, cause): &(_, String)| format!("{}: {cause:?}", names.label(*member));
            warn!(
                event = "hash_not_compared",
                "corruption check: this member cannot compare its hash, and keeps trying: {}",
                causes.iter().map(cause).collect::<Vec<_>>().join("; ")
            );
        }
        CheckEvent::Promotable { is_automatic: true, .. } => {
            info!(
                event = "learner_promotable",
                "this learner's hash has matched, so it asks for its promotion"
            );
        }
        CheckEvent::Promotable { member, .. } => info!(
            event = "learner_promotable",
            "this learner's hash has matched, so it can become a voter: run 'etcdctl member promote \
             {member}'"
        ),
        CheckEvent::Repair(event) => super::repair::log(event),
        _ => info!(event = "corruption_check", "corruption check: {event:?}"),
    }
}
