//! Implements [`Machine`] for the core's node.

use std::collections::BTreeSet;

use quorate_core::api::peer;
use quorate_core::api::v2::read;
use quorate_core::base::http::{Call, CallResponse, Reply, RequestHead};
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::base::timer::Timer;
use quorate_core::config::BoundsReached;
use quorate_core::interface::progress::PromotionBlocker;
use quorate_core::interface::{Input, Output, Response, View};
use quorate_core::node::{Inspection, MemberCopy};
use quorate_core::peer::message::{PeerFrame, decode_message, encode_message};
use quorate_core::raft::{Entry, Log, Message};
use quorate_core::state::v2::store::{Command, StoreImage};
use quorate_core::state::v3::keyspace;
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::{Config, Node};

use crate::machine::{Machine, PeerReply, RaftStatus, ReadResponse};

fn log(node: &Node) -> Option<&Log> {
    node.inspect().map(|Inspection { raft, .. }| raft.log())
}

/// Converts a reply to the form in which the caller receives it.
pub(crate) fn to_response(reply: Reply) -> CallResponse {
    let headers = reply.headers.into_iter();
    let headers = headers.map(|(name, value)| (name.to_ascii_lowercase(), value));
    CallResponse { status: reply.status, headers: headers.collect(), body: reply.body }
}

impl Machine for Node {
    fn new(config: Config, seed: [u8; 32], now: Now) -> Self {
        Self::new(config, seed, now)
    }

    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        self.handle(now, input, out);
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.deadline()
    }

    fn read(&self, view: Option<&View>, request: &Command) -> Option<ReadResponse> {
        let view = view.filter(|view| read::admit(view))?;
        let read = quorate_core::api::LocalRead {
            path: request.path.clone(),
            recursive: request.recursive,
        };
        match read.execute(view) {
            Response::Keys { result, stamp } => Some(ReadResponse { result, stamp }),
            other => unreachable!("a read returns a node or an error, not {other:?}"),
        }
    }

    fn serve(view: &View, call: &Call) -> Option<PeerReply> {
        let (_, rest) = call.url.split_once("://")?;
        let (_, target) = rest.split_once('/')?;
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let headers = call.headers.iter().map(|(name, value)| (name.to_lowercase(), value.clone()));
        let head = RequestHead {
            method: call.method,
            path: format!("/{path}"),
            query: query.to_owned(),
            headers: headers.collect(),
        };
        // The caller wants a member list that a quorum has confirmed, so the view is not enough.
        if peer::requests_quorum_check(&head, view) {
            return Some(PeerReply::Deferred);
        }
        peer::handle(&head, view, WallTime::default())
            .map(|reply| PeerReply::Ready(to_response(reply)))
    }

    /// Serves the member list, once the node has tried to confirm it with a quorum.
    fn serve_confirmed(view: &View, response: &Response) -> CallResponse {
        to_response(peer::quorum_check_reply(view, response))
    }

    fn recode(message: Message) -> Message {
        match decode_message(encode_message(&message)) {
            Ok(PeerFrame::Message(decoded)) => decoded,
            other => panic!("the wire format turns {message:?} into {other:?}"),
        }
    }

    fn has_log(&self) -> bool {
        self.inspect().is_some()
    }

    fn base(&self) -> LogId {
        log(self).map(Log::base).unwrap_or_default()
    }

    fn last(&self) -> LogId {
        log(self).map(Log::last).unwrap_or_default()
    }

    fn entry(&self, index: u64) -> Option<&Entry> {
        log(self)?.get(index)
    }

    fn raft_status(&self) -> Option<RaftStatus> {
        self.inspect().map(|Inspection { raft, .. }| RaftStatus {
            term: raft.term(),
            vote: raft.hard_state().vote,
            is_leader: raft.leads(),
            durable: raft.log().durable(),
            commit: raft.commit(),
            applied: raft.applied_index(),
        })
    }

    fn as_node(&self) -> Option<&Self> {
        Some(self)
    }

    fn fork(&self) -> Option<Self> {
        self.copy().map(Self::from)
    }

    fn with_state(&self, change: &dyn Fn(StateSnapshot) -> StateSnapshot) -> Option<Self> {
        let copy = self.copy()?;
        MemberCopy::decode(&copy.encode(), change(copy.state())).ok().map(Self::from)
    }

    fn limits_reached(&self) -> BoundsReached {
        self.inspect().map(|inspection| inspection.reached).unwrap_or_default()
    }

    fn voters(&self) -> Option<&BTreeSet<MemberId>> {
        self.inspect().map(|Inspection { raft, .. }| &raft.conf().voters)
    }

    fn promotion_blocker(&self, learner: MemberId) -> Option<String> {
        let members = self.progress()?.members;
        let member = members.into_iter().find(|member| member.id == learner)?;
        let replication = member.followed;
        let lag = replication.map_or(0, |status| status.behind);
        let blocker = member.hurdle;
        let blocker = blocker.map_or("nothing blocks promotion", PromotionBlocker::description);
        Some(format!("{lag} entries behind; {blocker}"))
    }

    fn image(&self) -> Option<&StoreImage> {
        self.inspect().map(|inspection| inspection.store)
    }

    fn keys(&self) -> Option<&keyspace::KeyspaceImage> {
        self.inspect().map(|inspection| inspection.keys)
    }
}
