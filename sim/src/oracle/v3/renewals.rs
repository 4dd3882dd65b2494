//! A renewal follows the leadership. It is refused only by a member that has had no leader
//! for longer than an election takes. It goes to a new leader as soon as its member knows of one.

use std::collections::BTreeMap;

use quorate_core::base::id::{CallId, ClientId};
use quorate_core::interface::v3::NodeResponse;
use quorate_core::interface::{Response, View};

use super::Violation;

const NAME: &str = "renewals";

/// No request times out sooner, in nanoseconds. The response to one that does follows the view.
const MIN_REQUEST_TIMEOUT: u64 = 5_000_000_000;

/// What each member knows of the leader, and has sent to it.
#[derive(Debug)]
pub(super) struct Renewals {
    members: Vec<RenewalState>,
    /// The longest time without a leader that counts as an election, in nanoseconds.
    election: u64,
}

#[derive(Clone, Debug, Default)]
struct RenewalState {
    /// Since when its views show no leader; `None` while they show one.
    leaderless_since: Option<u64>,
    /// The renewals that it has taken from clients and not responded to.
    pending: BTreeMap<ClientId, Renewal>,
}

#[derive(Clone, Copy, Debug)]
struct Renewal {
    lease: i64,
    arrived: u64,
    /// The last call for its lease, unless that has ended, and the member's term at that time.
    forwarded: Option<(CallId, u64)>,
}

impl Renewals {
    pub(super) fn new(members: usize) -> Self {
        Self { members: vec![RenewalState::default(); members], election: 0 }
    }

    pub(super) const fn set_election_timeout(&mut self, nanos: u64) {
        self.election = 2 * nanos;
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.members[node] = RenewalState { leaderless_since: Some(0), ..RenewalState::default() };
    }

    /// A client's renewal reaches a member.
    pub(super) fn on_renewal(&mut self, node: usize, id: ClientId, lease: i64, now: u64) {
        self.members[node].pending.insert(id, Renewal { lease, arrived: now, forwarded: None });
    }

    /// A member forwards a renewal in `term`.
    pub(super) fn on_forward(&mut self, node: usize, lease: i64, call: CallId, term: u64) {
        for renewal in self.members[node].pending.values_mut().filter(|it| it.lease == lease) {
            renewal.forwarded = Some((call, term));
        }
    }

    pub(super) fn on_call_end(&mut self, node: usize, call: CallId) {
        for renewal in self.members[node].pending.values_mut() {
            renewal.forwarded.take_if(|(open, _)| *open == call);
        }
    }

    /// A member responds to a client.
    ///
    /// # Errors
    /// If it refuses a renewal because of a mere change of the leader.
    pub(super) fn on_reply(
        &mut self,
        node: usize,
        id: ClientId,
        response: &Response,
        now: u64,
    ) -> Result<(), Violation> {
        let member = &mut self.members[node];
        let Some(renewal) = member.pending.remove(&id) else { return Ok(()) };
        let since = member.leaderless_since;
        match response {
            Response::V3(NodeResponse::Refused(why))
                if since.is_none_or(|at| now < at + self.election) =>
            {
                let detail =
                    format!("refuses {renewal:?} with '{why}'; leaderless since {since:?}");
                Err(Violation::safety(NAME, node, detail))
            }
            _ => Ok(()),
        }
    }

    /// A member publishes a view.
    ///
    /// # Errors
    /// If it shows a new leader, to which a waiting renewal was not sent.
    pub(super) fn on_publish(
        &mut self,
        node: usize,
        view: &View,
        now: u64,
    ) -> Result<(), Violation> {
        let member = &mut self.members[node];
        let Some(leader) = view.leader else {
            member.leaderless_since.get_or_insert(now);
            return Ok(());
        };
        member.leaderless_since = None;
        // A leader serves its own clients, and one without a known URL cannot be called.
        if view.member == Some(leader) || !view.cluster.members.contains_key(&leader) {
            member.pending.values_mut().for_each(|renewal| renewal.forwarded = None);
        }
        let is_stale = |renewal: &&Renewal| {
            now < renewal.arrived + MIN_REQUEST_TIMEOUT
                && renewal.forwarded.is_some_and(|(_, term)| term < view.term)
        };
        member.pending.values().find(is_stale).map_or(Ok(()), |renewal| {
            let detail = format!("knows the leader of term {}, but {renewal:?} waits", view.term);
            Err(Violation::safety(NAME, node, detail))
        })
    }
}
