//! The v2 TTL workload. Clients write, refresh, extend and remove keys and directories with a TTL,
//! and make them permanent, so that expiries interleave with all other requests. The `ttl` oracle
//! checks that they do not expire early. This module checks that they expire at all.

use bytes::Bytes;
use quorate_core::state::v2::store::{Command, Expiry, NodeView, Verb};

use super::{Outcome, ReadFn, V2Op, Workload, request};
use crate::report::Violation;
use crate::rng::SimRng;

/// The directory whose keys must expire in time.
pub(crate) const DIR: &str = "/1/lease";

/// How long after its expiry a key may still exist, in nanoseconds of the leader's clock: two
/// sweeps, and the time to commit an entry. This is the deadline itself and no excuse, because only a
/// committed sweep removes a key.
const EXPIRY_SLACK: i64 = 3_000_000_000;

/// The maximum TTL of a key, in seconds.
const MAX_TTL_S: u64 = 10;

#[derive(Debug, Default)]
pub(super) struct TtlKeys {
    last_value: u64,
}

impl TtlKeys {
    fn next_value(&mut self) -> Bytes {
        self.last_value += 1;
        Bytes::from(self.last_value.to_string())
    }
}

impl Workload for TtlKeys {
    fn next(&mut self, _client: usize, rng: &mut SimRng) -> V2Op {
        let key = request(Verb::Put, &format!("{DIR}/{}", rng.below(20)), "");
        let dir = request(Verb::Put, &format!("{DIR}/dir"), "");
        let expiry = Expiry::After(rng.between(1, MAX_TTL_S));
        V2Op::Keys(match rng.below(20) {
            0..8 => Command { expiry, value: self.next_value(), ..key },
            8..11 => Command { expiry, refresh: Some(true), prev_exist: Some(true), ..key },
            11..13 => Command { expiry, prev_exist: Some(true), value: self.next_value(), ..key },
            13 => Command { value: self.next_value(), ..key },
            14 => Command { verb: Verb::Delete, ..key },
            15 => return V2Op::Read(Command { verb: Verb::Get, ..key }),
            16 => Command { expiry, dir: true, prev_exist: Some(false), ..dir },
            17 => Command { expiry, dir: true, prev_exist: Some(true), ..dir },
            _ => {
                let value = self.next_value();
                Command { value, ..request(Verb::Put, &format!("{DIR}/dir/key"), "") }
            }
        })
    }

    fn on_outcome(&mut self, _: usize, _: u64, _: u64, _: &Outcome) -> Result<(), Violation> {
        Ok(())
    }

    fn overdue(&self, now: i64, read: ReadFn<'_>) -> Option<String> {
        let list = Command { recursive: true, ..request(Verb::Get, DIR, "") };
        let root = read(&list)?.result.ok()?.node;
        let latest = now + EXPIRY_SLACK + MAX_TTL_S as i64 * 1_000_000_000;
        let wrong = find_wrong(&root, &|expiry| !(now - EXPIRY_SLACK..latest).contains(&expiry))?;
        let expiry = wrong.expiration?;
        let why = if expiry < now { "should have expired" } else { "expires too late" };
        Some(format!("{} {why}: its expiry is {expiry}, and the time is {now}", wrong.path))
    }
}

/// Finds a node at or below this one with a wrong expiry.
fn find_wrong<'a>(node: &'a NodeView, is_wrong: &dyn Fn(i64) -> bool) -> Option<&'a NodeView> {
    if node.expiration.is_some_and(is_wrong) {
        return Some(node);
    }
    node.nodes.iter().find_map(|node| find_wrong(node, is_wrong))
}
