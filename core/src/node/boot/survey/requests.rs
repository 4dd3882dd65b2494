//! The calls of the survey, with their pauses and timeouts.

use alloc::format;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::applicant::{Applicant, ApplicationStage};
use super::observations::{BootQuery, Target};
use super::{BootSurvey, Role, TICK};
use crate::base::http::{Call, Method};
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::Effects;
use crate::peer::join::JOIN_PATH;
use crate::peer::members::{CONFIRM_QUERY, OWN_URL_QUERY};

/// Covers two membership changes.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(15);

impl BootSurvey {
    /// Starts the calls that are due through `send`.
    pub(crate) fn ask(&mut self, now: Instant, mut send: impl FnMut(Call) -> CallId) {
        for target in self.poll.take_due(now) {
            let call = send(self.request(&target));
            self.poll.track(call, target, ());
        }
    }

    fn request(&self, target @ (query, url): &Target) -> Call {
        if let (BootQuery::Dial, Role::Forcer(forcer)) = (query, &self.role) {
            return forcer.dial(url, self.timeout(target));
        }
        let url = match (query, self.applicant()) {
            (BootQuery::Dial, _) => unreachable!("only a forced start dials"),
            (BootQuery::Members, _) => format!("{url}/members"),
            (BootQuery::Identity, _) => format!("{url}/members?{OWN_URL_QUERY}"),
            (BootQuery::Place, Some(Applicant { request, token: Some(token), .. })) => {
                format!("{url}{JOIN_PATH}?{}", request.encode(token))
            }
            (BootQuery::Confirmed | BootQuery::Place, _) => {
                format!("{url}/members?{CONFIRM_QUERY}")
            }
        };
        plant!(
            JoinUnconfirmed if matches!(self.role, Role::Joiner(_)),
            let url = url.replace(CONFIRM_QUERY, "")
        );
        Call::get(url, TlsRole::Peer, self.timeout(target))
    }

    /// The node adds the slack for distant peers to each of these.
    fn timeout(&self, (query, url): &Target) -> Duration {
        match (query, &self.role) {
            // These two are short, because an own URL may still lead to a machine that is gone.
            (BootQuery::Identity, _) => self.settings.election_timeout - self.settings.slack,
            // A restart must not wait long for peers that are gone.
            (_, Role::Restarter(it)) if it.moved_to().is_none() => Duration::from_secs(1),
            (BootQuery::Place, Role::Applicant(it, _)) if it.is_own(url) => Duration::from_secs(1),
            (_, Role::Forcer(_)) => TICK * self.forced_ticks_left().max(1),
            // As in etcd.
            (BootQuery::Confirmed, _) => Duration::from_secs(10),
            (BootQuery::Place, _) | (_, Role::Restarter(_)) => Duration::from_secs(5),
            // This leaves time for one lost SYN.
            (BootQuery::Members | BootQuery::Dial, _) => Duration::from_secs(2),
        }
    }

    /// The pause between the end of a call and the next one. `None` if its end starts no other.
    pub(super) fn pause_after(&self, query: BootQuery) -> Option<Duration> {
        match (query, &self.role) {
            // As often as a running member dials, because a founder listens only briefly.
            (BootQuery::Dial, _) => Some(Duration::from_millis(100)),
            (BootQuery::Identity, _) | (_, Role::Forcer(_) | Role::Alone(_)) => None,
            (_, Role::Applicant(it, _)) if it.token.is_none() => None,
            (_, Role::Restarter(_)) => Some(Duration::from_secs(1)),
            (BootQuery::Confirmed, _) => Some(Duration::from_millis(500)),
            (BootQuery::Place, _) => Some(Duration::from_millis(250)),
            // Short, because all founders wait for the last one.
            (BootQuery::Members, _) => Some(Duration::from_millis(100)),
        }
    }

    /// Silence lets a forced start proceed, so it asks at each tick, even while a call hangs.
    pub(super) fn repeat_forced_calls(&mut self, now: Instant) {
        if matches!(self.role, Role::Forcer(_)) {
            for target in
                self.seen.reports.keys().filter(|(query, _)| *query != BootQuery::Identity)
            {
                self.poll.retry_at(target.clone(), now);
            }
        }
    }

    /// Asks the leader that has made this offer to admit the process.
    pub(crate) fn apply(&mut self, offer: usize, fx: &mut Effects<'_>) {
        let Role::Applicant(applicant, _) = &mut self.role else {
            unreachable!("no other role applies")
        };
        let (leader, info) =
            applicant.offers(&self.seen).nth(offer).expect("a decision names an offer");
        let (leader, cluster): (Url, _) = (leader.clone(), info.key());
        let listed = info.member_at(&applicant.request.urls).map(|member| member.id);
        let replaces = listed.or(applicant.request.replaces);
        if matches!(applicant.admission, ApplicationStage::None)
            || applicant.request.replaces != replaces
        {
            let old = info.predecessor.or(replaces);
            let place = old.map(|old| format!(", in place of member {old}")).unwrap_or_default();
            let cause = format!("it is the leader, and agrees to add a learner{place}");
            fx.log(Note::WaitingToJoin { missing: Vec::from([(leader.to_string(), cause)]) });
        }
        applicant.request.replaces = replaces;
        applicant.request.is_standby |= info.offers_standby;

        let target = (BootQuery::Place, leader);
        let call = fx.http(Call {
            method: Method::Post,
            timeout: ADMISSION_TIMEOUT,
            ..self.request(&target)
        });
        self.poll.track(call, target, ());
        if let Role::Applicant(applicant, _) = &mut self.role {
            applicant.admission = ApplicationStage::Pending(call, cluster);
        }
    }
}
