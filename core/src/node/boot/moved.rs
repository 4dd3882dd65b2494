//! Holds back a directory that may be a clone.
//!
//! A clone would act under the ID of its original, and the two would take each other out of the quorum.
//! It has another name and other peer URLs than its directory records. So has a member that was renamed
//! and has moved, but its cluster lists the new URLs. Until a peer does, the process only asks.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::members_response::ClusterInfo;
use super::peer_poll::PeerPoll;
use super::repair_calls::{REPORT_INTERVAL, RETRY_INTERVAL, peer_urls};
use crate::base::http::{Call, CallResponse};
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::Config;
use crate::internal::Effects;
use crate::storage::roster::Roster;

const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The wait for a peer that lists this member at its new URLs.
#[derive(Debug)]
pub(super) struct MoveCheck {
    roster: Roster,
    new_urls: Vec<Url>,
    poll: PeerPoll<String, ()>,
    report: Note,
    report_at: Instant,
}

impl MoveCheck {
    /// Returns `None` unless both the name and the peer URLs differ from those in the `roster`.
    pub(super) fn begin(config: &Config, roster: &Roster, now: Instant) -> Option<Self> {
        let (id, name, members) = (roster.owner.member, &config.name, roster.members());
        let recorded = members.iter().find(|member| member.id == id)?;
        let new_urls = Url::parse_list(config.given_peer_urls()?).ok()?;
        // With a name that is, or may be, a peer's, the directory was swapped. That start is refused.
        let may_have_name = |member: &Member| member.name == *name || member.client_urls.is_empty();
        if members.iter().any(may_have_name) || has_any(recorded, &new_urls) || planted!(StartClone)
        {
            return None;
        }
        let mut poll = PeerPoll::new(RETRY_INTERVAL, peer_urls(&members, id).map(|it| (it.0, ())));
        poll.schedule_round_at(now);
        let (owner, dir) = (&recorded.name, &config.data_dir);
        let urls = Vec::from_iter(new_urls.iter().map(Url::to_string)).join(",");
        let cause = format!(
            "{dir} belongs to member {owner} ({id}), but has another -name and other peer URLs, so \
             it may be a clone. If it is, start it with an empty directory. If {owner} has moved \
             and no longer runs, run 'quorate member update {id} --peer-urls {urls}', or start it \
             with -name {owner}"
        );
        let report = Note::WaitingToJoin { missing: Vec::from([(name.clone(), cause)]) };
        Some(Self {
            roster: roster.clone(),
            new_urls,
            poll,
            report,
            report_at: now + RETRY_INTERVAL,
        })
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.poll.next_round()
    }

    pub(super) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if !self.poll.take_due_round(now) {
            return;
        }
        self.poll.schedule_round(now);
        self.poll.ask_idle(|url, ()| {
            fx.http(Call::get(format!("{url}/members"), TlsRole::Peer, CALL_TIMEOUT))
        });
        if now >= self.report_at {
            self.report_at = now + REPORT_INTERVAL;
            fx.log(self.report.clone());
        }
    }

    /// Returns whether the start may continue: the cluster expects this member at its new URLs, or has
    /// removed it, so that its ID is of no use any more.
    pub(super) fn handle_response(
        &mut self,
        call: CallId,
        result: &Result<CallResponse, String>,
    ) -> bool {
        let Roster { owner, nonce, .. } = self.roster;
        let info = self.poll.finish(call).and_then(|_| ClusterInfo::of(owner.cluster, result));
        let Some(info) = info.filter(|info| info.nonce == Some(nonce)) else { return false };
        let listed = info.members.iter().find(|member| member.id == owner.member);
        listed.is_none_or(|member| has_any(member, &self.new_urls))
    }
}

/// Whether the flags have the name that the `roster` has for this member, and move it nowhere else.
pub(super) fn is_in_place(config: &Config, roster: &Roster, has_new_urls: bool) -> bool {
    let urls =
        config.given_peer_urls().filter(|_| has_new_urls).and_then(|it| Url::parse_list(it).ok());
    let own = roster.members().into_iter().find(|member| member.id == roster.owner.member);
    own.is_some_and(|own| own.name == config.name && urls.is_none_or(|urls| has_any(&own, &urls)))
}

fn has_any(member: &Member, urls: &[Url]) -> bool {
    member.peer_urls.iter().any(|own| urls.iter().any(|url| url.canonical() == own.canonical()))
}
