//! The v2 watch workload: clients watch keys and directories, for one event or as a stream, from
//! the next event or a past one. The `watch` oracle checks the events.

use quorate_core::state::v2::store::{StoreEvent, Watch};

use super::{Outcome, V2Op, Workload};
use crate::options::Options;
use crate::report::Violation;
use crate::rng::SimRng;

/// The watched paths, and whether each watch is recursive.
const WATCH_PATHS: [(&str, bool); 7] = [
    ("/1", true),
    ("/1", true),
    ("/1/queue", true),
    ("/1/lease", true),
    ("/1/lease/dir/key", false),
    ("/1/register0", false),
    ("/1/counter", false),
];

/// The paths that are also watched in runs with wide clients.
const WIDE_PATHS: [(&str, bool); 8] = [
    ("/1/wide", true),
    ("/1/wide", true),
    ("/1/wide/a", true),
    ("/1/wide/a", false),
    ("/1/wide/a/a", false),
    ("/1/wide/a/b", true),
    ("/1/wide/_h", true),
    ("/1/wide/a/_h", false),
];

#[derive(Debug)]
pub(super) struct Watchers {
    paths: Vec<(&'static str, bool)>,
    clients: Vec<Client>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Client {
    path_index: usize,
    /// The lowest index that its next event may have; 0 to start at the next event.
    next: u64,
}

impl Watchers {
    pub(super) fn new(options: &Options) -> Self {
        let wide = if options.v2_wide > 0 { &WIDE_PATHS[..] } else { &[] };
        let clients = vec![Client::default(); options.watchers as usize];
        Self { paths: [wide, &WATCH_PATHS].concat(), clients }
    }
}

impl Workload for Watchers {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V2Op {
        let state = &mut self.clients[client];
        match rng.below(10) {
            0..2 => {
                state.path_index = rng.index(self.paths.len());
                state.next = state.next.saturating_sub(rng.below(50));
            }
            // After a short time, this is further back than the history reaches.
            2 => state.next = state.next.saturating_sub(rng.below(4000)).max(1),
            _ => {}
        }
        let (path, recursive) = self.paths[state.path_index];
        let path = path.to_owned();
        V2Op::Watch(Watch { path, recursive, stream: rng.coin(), since: state.next })
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        if let Outcome::Answered { result: Err(_), .. } = outcome {
            // The history does not reach back that far, so the client continues from now.
            self.clients[client].next = 0;
        }
        Ok(())
    }

    fn on_event(&mut self, client: usize, event: &StoreEvent) -> Result<(), Violation> {
        self.clients[client].next = event.node.modified_index + 1;
        Ok(())
    }
}
