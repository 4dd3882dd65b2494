//! The log lines of corruption checks.

use quorate_core::base::corruption::{CheckEvent, DISPUTE_REMEDY, REMEDY, Verdict};
use tracing::{debug, error, info, warn};

use super::names::MemberNames;

pub(super) fn log(event: &CheckEvent, names: MemberNames<'_>) {
    match event {
        CheckEvent::Hashed { index, duration } => {
            debug!(index, "corruption check: hashed the state in {duration:.1?}");
        }
        CheckEvent::Matched { index } => debug!(index, "corruption check: the digests match"),
        CheckEvent::Outvoted { member, verdict: Verdict { index, parts, .. } } => error!(
            %member,
            "corruption check: the {parts} of member {} differ from those of the majority at log \
             index {index}, so it goes out of service; {REMEDY}",
            names.label(*member)
        ),
        CheckEvent::Disputed { members, verdict: Verdict { index, parts, .. } } => {
            let members: Vec<String> = members.iter().map(|member| names.label(*member)).collect();
            warn!(
                "corruption check: the {parts} of the members {} do not all match at log index \
                 {index}. All stay in service, unless a majority reports equal digests; \
                 {DISPUTE_REMEDY}",
                members.join(", ")
            );
        }
        CheckEvent::OutOfService { cause } => error!(
            cause,
            "corruption check: this member is out of service: {cause}. It still votes, but refuses \
             clients and does not lead; {REMEDY}"
        ),
        CheckEvent::BackInService { reason } => {
            info!("corruption check: this member is back in service, because {reason}");
        }
        CheckEvent::Resolved => info!("corruption check: the mismatch is resolved"),
        CheckEvent::HashMatched { matched, is_first } => {
            let (revision, peer) = (matched.revision, names.label(matched.member));
            let line = format!("the hashes of this member and {peer} match at revision {revision}");
            if *is_first {
                info!("corruption check: {line}");
            } else {
                debug!("corruption check: {line}");
            }
        }
        CheckEvent::HashDiffers { revision, members, equal } => {
            let members: Vec<String> = members.iter().map(|member| names.label(*member)).collect();
            let members = members.join(", ");
            match equal.map(|member| names.label(member)) {
                Some(equal) => error!(
                    "corruption check: the other members differ among themselves at revision \
                     {revision}: this member has the hash of {equal}, but not that of {members}. It \
                     stays in service; see docs/operate/corruption.md"
                ),
                None => error!(
                    "corruption check: the hash of this member differs from that of {members} at \
                     revision {revision}; see docs/operate/corruption.md"
                ),
            }
        }
        CheckEvent::NotCompared { causes } => {
            let cause =
                |(member, cause): &(_, String)| format!("{}: {cause:?}", names.label(*member));
            warn!(
                "corruption check: this member cannot compare its hash, and keeps trying: {}",
                causes.iter().map(cause).collect::<Vec<_>>().join("; ")
            );
        }
        CheckEvent::Promotable { is_automatic: true, .. } => {
            info!("this learner's hash has matched, so it asks for its promotion");
        }
        CheckEvent::Promotable { member, .. } => info!(
            "this learner's hash has matched, so it can become a voter: run 'etcdctl member promote \
             {member}'"
        ),
        CheckEvent::Repair(event) => super::repair::log(event),
        _ => info!("corruption check: {event:?}"),
    }
}
