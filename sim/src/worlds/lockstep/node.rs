//! Implements [`Machine`] for the core's node.

use std::collections::BTreeSet;

use quorate_core::Node;
use quorate_core::api::v2::read;
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::time::Now;
use quorate_core::interface::progress::PromotionBlocker;
use quorate_core::interface::{Input, Output, Response, View};
use quorate_core::node::Inspection;
use quorate_core::raft::{Entry, Log};
use quorate_core::state::v2::store::{Command, StoreImage};
use quorate_core::state::v3::keyspace;

use crate::environment::machine::{Machine, RaftStatus, ReadResponse};

fn log(node: &Node) -> Option<&Log> {
    node.inspect().map(|Inspection { raft, .. }| raft.log())
}

impl Machine for Node {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        self.handle(now, input, out);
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
