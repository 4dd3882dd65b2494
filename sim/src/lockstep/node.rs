//! Implements [`Machine`] for the core's node.

use std::collections::BTreeSet;

use quorate_core::api::peer;
use quorate_core::api::v2::read;
use quorate_core::base::http::{Answer, Call, Head, Reply};
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::time::{Instant, Now, Wall};
use quorate_core::base::timer::Timer;
use quorate_core::config::Reached;
use quorate_core::interface::progress::Hurdle;
use quorate_core::interface::{Input, Output, Response, View};
use quorate_core::keyspace;
use quorate_core::node::Inspection;
use quorate_core::raft::{Entry, Log, Message};
use quorate_core::store::{Command, Image};
use quorate_core::wire::message::{Received, decode_message, encode_message};
use quorate_core::{Config, Node};

use crate::machine::{Machine, RaftStatus, Served, Shown};

fn log(node: &Node) -> Option<&Log> {
    node.inspect().map(|Inspection { raft, .. }| raft.log())
}

/// A reply as the client of a call sees it.
pub(super) fn answer(reply: Reply) -> Answer {
    let headers = reply.headers.into_iter();
    let headers = headers.map(|(name, value)| (name.to_ascii_lowercase(), value));
    Answer { status: reply.status, headers: headers.collect(), body: reply.body }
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

    fn read(&self, view: Option<&View>, request: &Command) -> Option<Shown> {
        let view = view.filter(|view| read::admit(view))?;
        let read =
            quorate_core::api::Read { path: request.path.clone(), recursive: request.recursive };
        match read.answer(view) {
            Response::Keys { result, stamp } => Some(Shown { result, stamp }),
            other => unreachable!("a read is answered with a node or an error, not {other:?}"),
        }
    }

    fn serve(view: &View, call: &Call) -> Option<Served> {
        let (_, rest) = call.url.split_once("://")?;
        let (_, target) = rest.split_once('/')?;
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let headers = call.headers.iter().map(|(name, value)| (name.to_lowercase(), value.clone()));
        let head = Head {
            method: call.method,
            path: format!("/{path}"),
            query: query.to_owned(),
            headers: headers.collect(),
        };
        if peer::wants_confirmation(&head, view) {
            return Some(Served::Confirm);
        }
        peer::answer(&head, view, Wall::default()).map(|reply| Served::Answer(answer(reply)))
    }

    fn confirmed(view: &View, answered: &Response) -> Answer {
        answer(peer::confirmed(view, answered))
    }

    fn recode(message: Message) -> Message {
        match decode_message(encode_message(&message)) {
            Ok(Received::Message(decoded)) => decoded,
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

    fn standing(&self) -> Option<RaftStatus> {
        self.inspect().map(|Inspection { raft, .. }| RaftStatus {
            term: raft.term(),
            vote: raft.hard_state().vote,
            leads: raft.leads(),
            durable: raft.log().durable(),
            commit: raft.commit(),
            applied: raft.applied_index(),
        })
    }

    fn reached(&self) -> Reached {
        self.inspect().map(|inside| inside.reached).unwrap_or_default()
    }

    fn voters(&self) -> Option<&BTreeSet<MemberId>> {
        self.inspect().map(|Inspection { raft, .. }| &raft.conf().voters)
    }

    fn why_learner(&self, learner: MemberId) -> Option<String> {
        let members = self.progress()?.members;
        let member = members.into_iter().find(|member| member.id == learner)?;
        let behind = member.followed.map_or(0, |followed| followed.behind);
        let hurdle = member.hurdle.map_or("nothing is in its way", Hurdle::words);
        Some(format!("{behind} entries behind; {hurdle}"))
    }

    fn image(&self) -> Option<&Image> {
        self.inspect().map(|inside| inside.store)
    }

    fn keys(&self) -> Option<&keyspace::Image> {
        self.inspect().map(|inside| inside.keys)
    }
}
