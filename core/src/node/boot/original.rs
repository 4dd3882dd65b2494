//! Asks at this member's own peer URLs whether another process already runs as this member.
//!
//! A clone that has kept its flags can dial out under the ID of its original, and the two would take
//! each other out of the quorum. But the peer URLs still lead to the original.

use alloc::format;
use alloc::string::String;

use super::members_response::ClusterInfo;
use super::peer_poll::PeerPoll;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, LogOwner};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::Config;
use crate::internal::Effects;
use crate::state::cluster::identity::Nonce;
use crate::storage::roster::Roster;

#[derive(Debug)]
pub(super) struct OriginalCheck {
    owner: LogOwner,
    nonce: Nonce,
    poll: PeerPoll<Url, ()>,
}

impl OriginalCheck {
    /// Asks each URL once. Returns `None` for a member without peers, whose copy disturbs no cluster.
    pub(super) fn begin(config: &Config, roster: &Roster, fx: &mut Effects<'_>) -> Option<Self> {
        if planted!(StartClone) {
            return None;
        }
        let members = roster.members();
        let own = members.iter().find(|it| it.id == roster.owner.member && members.len() > 1)?;
        let mut poll = PeerPoll::once(own.peer_urls.iter().map(|url| (url.clone(), ())));
        // A URL may still lead to a machine that is gone, and the start then waits for the timeout.
        poll.ask_idle(|url, ()| {
            fx.http(Call::get(
                format!("{url}/members?own-url"),
                TlsRole::Peer,
                config.election_timeout - config.peer_slack(),
            ))
        });
        poll.is_waiting().then_some(Self { owner: roster.owner, nonce: roster.nonce, poll })
    }

    /// Returns whether the check has ended. This process lists no members yet, so it cannot take its
    /// own response for another's.
    ///
    /// # Errors
    /// A running member has responded with this member's ID and nonce.
    pub(super) fn handle_response(
        &mut self,
        config: &Config,
        call: CallId,
        result: &Result<CallResponse, String>,
    ) -> Result<bool, Refusal> {
        let LogOwner { member, cluster } = self.owner;
        if let Some((url, ())) = self.poll.finish(call)
            && let Some(info) = ClusterInfo::of(cluster, result)
            && (info.responder, info.nonce) == (Some(member), Some(self.nonce))
        {
            let dir = &config.data_dir;
            return Err(Refusal::new(format!("member {member} is already running at {url}"))
                .hint(format!("{dir} belongs to that member too, so one of the two is a clone"))
                .hint("to add this machine, give it an empty directory, and its own -name and URLs")
                .hint(
                    "to move the member, stop the other process, and then copy its directory again",
                ));
        }
        Ok(!self.poll.is_waiting())
    }
}
