//! The wide v2 workload: requests of every shape on a small tree of files and directories. The
//! `store_model` oracle checks the responses.

use bytes::Bytes;
use quorate_core::state::v2::store::{Command, Expiry, NodeView, Verb};

use super::{Outcome, V2Op, Workload};
use crate::models::requests::Random as _;
use crate::report::Violation;
use crate::rng::SimRng;

/// Some names are hidden, are prefixes of others, or sort around the slash.
const NAMES: [&str; 9] = ["a", "a", "a", "b", "b", "ab", "a.b", "_h", "ü"];

const VALUES: [&str; 5] = ["", "x", "y", "<y>\n\"\\ +&=%", "é\u{2028}\u{1}"];

/// How many nodes the clients remember.
const MEMORY: usize = 8;

#[derive(Debug, Default)]
pub(super) struct WideClients {
    /// Nodes from recent responses, without their children.
    seen: Vec<NodeView>,
}

impl WideClients {
    /// The path of a request, and the node that a client has seen there.
    fn target(&self, rng: &mut SimRng) -> (String, Option<&NodeView>) {
        if let Some(node) = self.seen.get(rng.index(3 * MEMORY)) {
            return (node.path.clone(), Some(node));
        }
        // Nodes below `old` seldom change, so they live in snapshots for long.
        let top = if rng.one_in(30) { "/1/old" } else { "/1/wide" };
        let depth = rng.pick(&[0, 1, 1, 1, 2, 2, 2, 2, 2, 3, 3, 3]);
        ((0..depth).fold(top.to_owned(), |path, _| path + "/" + rng.pick(&NAMES)), None)
    }

    fn write(&self, verb: Verb, rng: &mut SimRng) -> Command {
        let (path, seen) = self.target(rng);
        let path = if verb != Verb::Post && rng.one_in(100) { "/1".to_owned() } else { path };
        let mut command = Command::new(verb, path);
        let odds = if seen.is_some() { 3 } else { 16 };
        if rng.one_in(odds) {
            let value = seen.and_then(|node| node.value.clone()).filter(|_| !rng.one_in(4));
            command.prev_value = value.unwrap_or_else(|| rng.pick(&VALUES).into());
        }
        if rng.one_in(odds) {
            let index = seen.map_or(1, |node| node.modified_index);
            command.prev_index = index.saturating_add_signed(rng.pick(&[-1, 0, 0, 0, 1]));
        }
        command.prev_exist = rng.pick(&[None, None, None, None, Some(true), Some(false)]);
        command.dir = rng.one_in(if verb == Verb::Delete { 2 } else { 4 });
        command.recursive = rng.one_in(3);
        if verb != Verb::Delete && rng.one_in(3) {
            command.expiry = Expiry::After(rng.pick(&[1, 1, 2, 3, 5, 10, 1000]));
            command.refresh = rng.pick(&[None, None, Some(true), Some(false)]);
        }
        // An HTTP client sends no value in the other cases.
        if verb != Verb::Delete && !command.dir && command.refresh != Some(true) {
            let long = rng.one_in(20).then(|| Bytes::from("v".repeat(rng.index(300))));
            command.value = long.unwrap_or_else(|| rng.pick(&VALUES).into());
        }
        command
    }

    fn read(&self, rng: &mut SimRng) -> Command {
        let (recursive, sorted) = (rng.coin(), rng.coin());
        // A recursive read of the root would list the keys of all other clients.
        let path = if !recursive && rng.one_in(30) { "/1".to_owned() } else { self.target(rng).0 };
        Command { recursive, sorted, ..Command::new(Verb::Get, path) }
    }
}

impl Workload for WideClients {
    fn next(&mut self, _client: usize, rng: &mut SimRng) -> V2Op {
        match rng.below(20) {
            0..2 => V2Op::Read(self.read(rng)),
            2..4 => V2Op::Keys(self.read(rng)),
            4..8 => V2Op::Keys(self.write(Verb::Delete, rng)),
            8 => V2Op::Keys(self.write(Verb::Post, rng)),
            _ => V2Op::Keys(self.write(Verb::Put, rng)),
        }
    }

    fn allows_bursts(&self) -> bool {
        true
    }

    fn on_outcome(&mut self, _: usize, _: u64, _: u64, outcome: &Outcome) -> Result<(), Violation> {
        if let Outcome::Answered { result: Ok(event), .. } = outcome
            && event.node.path.starts_with("/1/wide/")
            && (event.node.value.is_some() || event.node.dir)
        {
            if self.seen.len() == MEMORY {
                self.seen.remove(0);
            }
            self.seen.push(NodeView { nodes: Vec::new(), ..event.node.clone() });
        }
        Ok(())
    }
}
