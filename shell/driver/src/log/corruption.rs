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
        _ => info!("corruption check: {event:?}"),
    }
}
