//! Stops this process if the cluster has moved its member to another one, with `-auto-join`.
//!
//! A start [looks for such a process](crate::node::boot) too, but may reach no peer, or precede the move.
//! Two processes of one member would vote twice, so each side of a partition could have a quorum.

use alloc::format;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::error::Refusal;
use crate::base::failure::FailureKind;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::CallId;
use crate::base::owner::Owner;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::{Effects, Exit};
use crate::node::replica::context::Context;
use crate::peer::join::{JOIN_PATH, STATUS_OWN_REQUEST, process_id};
use crate::peer::members::OWN_URL_QUERY;
use crate::peer::members::report::MembersReport;
use crate::peer::poll::PeerPoll;

const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DuplicateCheck {
    /// This member's URLs in the cluster, when they were last compared.
    listed: Option<Vec<Url>>,
    /// Those that have changed since the start, until they are known to lead to this process.
    poll: PeerPoll<Url, (), Question>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Question {
    IsThisProcess,
    IsThisMember,
}

impl Default for DuplicateCheck {
    fn default() -> Self {
        Self { listed: None, poll: PeerPoll::new(INTERVAL, []) }
    }
}

impl DuplicateCheck {
    /// This needs no timer, because each heartbeat or election wakes the member.
    pub(crate) fn advance(&mut self, cx: &Context, fx: &mut Effects<'_>) {
        let Some(own) = cx.members().members.get(&cx.owner.member) else { return };
        if self.listed.as_ref() != Some(&own.peer_urls) {
            self.poll.retain(|_, ()| false);
            let has_changed = self.listed.replace(own.peer_urls.clone()).is_some();
            if has_changed && cx.config.auto_join_token().is_some() {
                own.peer_urls.iter().for_each(|url| self.poll.add_due(url.clone(), (), cx.now));
            }
        }
        for url in self.poll.take_due(cx.now) {
            self.ask(cx, url, Question::IsThisProcess, fx);
        }
    }

    fn ask(&mut self, cx: &Context, url: Url, question: Question, fx: &mut Effects<'_>) {
        let target = match question {
            Question::IsThisProcess => {
                format!("{url}{JOIN_PATH}?process={}", process_id(&cx.config.entropy))
            }
            Question::IsThisMember => format!("{url}/members?{OWN_URL_QUERY}"),
        };
        let call = fx.http_for(Owner::DuplicateCheck, Call::get(target, TlsRole::Peer, INTERVAL));
        self.poll.track(call, url, question);
    }

    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        let finished =
            self.poll.finish(call).filter(|(url, _)| self.poll.peers().contains_key(url));
        let Some((url, question)) = finished else { return };
        let member = cx.owner.member;
        let is_member = || {
            let report = MembersReport::of(result);
            report.running_in(cx.cluster_key()).is_some_and(|info| info.responder == Some(member))
        };
        match (question, result.as_ref().map(|response| response.status)) {
            (Question::IsThisProcess, Ok(STATUS_OWN_REQUEST)) => self.poll.retain(|_, ()| false),
            // A member refuses a request without the token. A proxy that fails has another status.
            (Question::IsThisProcess, Ok(403)) => self.ask(cx, url, Question::IsThisMember, fx),
            (Question::IsThisMember, _) if is_member() => {
                let dir = &cx.config.data_dir;
                let refusal = Refusal::new(format!("member {member} is already running at {url}"))
                    .hint(format!("the cluster has moved it there, so {dir} is an old copy"))
                    .hint("to add this machine, give it an empty directory, and its own -name");
                cx.exit = Some(Exit::refused_as(refusal, FailureKind::SwappedDirectory));
            }
            _ => self.poll.retry(url, cx.now),
        }
    }
}
