//! A [`Machine`] that runs a node inside a wrapper, which observes its inputs and outputs.

use std::cell::Cell;
use std::collections::BTreeSet;

use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::config::{BoundsReached, Config};
use quorate_core::interface::{Input, Output, Response, View};
use quorate_core::node::Node;
use quorate_core::raft::{Entry, Message};
use quorate_core::state::v2::store::{Command, StoreImage};
use quorate_core::state::v3::keyspace;
use quorate_core::storage::dump::StateSnapshot;
use sim::machine::{Machine, PeerReply, RaftStatus, ReadResponse};
use sim::report::Report;
use sim::runner::run;
use sim::scenario::Scenario;

/// Intercepts the inputs of a node.
pub(super) trait NodeWrapper {
    /// Passes an input to the node.
    fn handle(&mut self, node: &mut Node, now: Now, input: Input, out: &mut Vec<Output>);
}

type NewWrapper = fn() -> Box<dyn NodeWrapper>;

thread_local! {
    /// Creates the wrappers of this thread's run.
    static NEW_WRAPPER: Cell<Option<NewWrapper>> = const { Cell::new(None) };
}

/// Runs a scenario with each node inside a `W`.
pub(super) fn run_wrapped<W: NodeWrapper + Default + 'static>(scenario: &Scenario) -> Report {
    NEW_WRAPPER.set(Some(|| Box::new(W::default())));
    run::<WrappedNode>(scenario, false)
}

/// A node and its wrapper. Not generic, because the whole simulator is compiled for each machine.
struct WrappedNode(Node, Box<dyn NodeWrapper>);

impl WrappedNode {
    fn wrap(node: Node) -> Self {
        Self(node, NEW_WRAPPER.get().expect("run_wrapped has chosen a wrapper")())
    }
}

impl Machine for WrappedNode {
    fn new(config: Config, seed: [u8; 32], now: Now) -> Self {
        Self::wrap(Node::new(config, seed, now))
    }

    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let Self(node, wrapper) = self;
        wrapper.handle(node, now, input, out);
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.0.deadline()
    }

    fn read(&self, view: Option<&View>, request: &Command) -> Option<ReadResponse> {
        self.0.read(view, request)
    }

    fn serve(view: &View, call: &Call) -> Option<PeerReply> {
        <Node as Machine>::serve(view, call)
    }

    fn serve_confirmed(view: &View, response: &Response) -> CallResponse {
        <Node as Machine>::serve_confirmed(view, response)
    }

    fn recode(message: Message) -> Message {
        <Node as Machine>::recode(message)
    }

    fn has_log(&self) -> bool {
        self.0.has_log()
    }

    fn base(&self) -> LogId {
        self.0.base()
    }

    fn last(&self) -> LogId {
        self.0.last()
    }

    fn entry(&self, index: u64) -> Option<&Entry> {
        self.0.entry(index)
    }

    fn raft_status(&self) -> Option<RaftStatus> {
        self.0.raft_status()
    }

    fn with_state(&self, change: &dyn Fn(StateSnapshot) -> StateSnapshot) -> Option<Self> {
        // A recording cannot explain the change, so the wrapper starts over.
        self.0.with_state(change).map(Self::wrap)
    }

    fn limits_reached(&self) -> BoundsReached {
        self.0.limits_reached()
    }

    fn voters(&self) -> Option<&BTreeSet<MemberId>> {
        self.0.voters()
    }

    fn promotion_blocker(&self, learner: MemberId) -> Option<String> {
        self.0.promotion_blocker(learner)
    }

    fn image(&self) -> Option<&StoreImage> {
        self.0.image()
    }

    fn keys(&self) -> Option<&keyspace::KeyspaceImage> {
        self.0.keys()
    }
}
