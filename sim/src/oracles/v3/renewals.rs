//! The `renewals` oracle: a lease renewal survives a leader change. A member refuses it only after
//! being leaderless for longer than an election takes, and forwards it to a new leader at once.

use std::collections::BTreeMap;

use quorate_core::base::id::{CallId, ClientId};
use quorate_core::interface::v3::NodeResponse;
use quorate_core::interface::{Response, View};

use super::Violation;
use crate::report::Subject;
use crate::report::time::Seconds;

const NAME: &str = "renewals";

/// The shortest request timeout, in nanoseconds. An older renewal may have timed out although it
/// still seems pending, because a member publishes its view before it sends that response.
const MIN_REQUEST_TIMEOUT: u64 = 5_000_000_000;

/// The leader state and the pending renewals of each member.
#[derive(Debug)]
pub(crate) struct Renewals {
    members: Vec<RenewalState>,
    /// The longest time without a leader that counts as an election, in nanoseconds.
    max_election_time: u64,
}

#[derive(Clone, Debug, Default)]
struct RenewalState {
    /// Since when the member's views show no leader; `None` while they show one.
    leaderless_since: Option<u64>,
    /// The renewals that the member has received and not responded to.
    pending: BTreeMap<ClientId, Renewal>,
}

#[derive(Clone, Copy, Debug)]
struct Renewal {
    lease: i64,
    arrived: u64,
    /// The pending forwarded call for the lease, and the member's term when it was made.
    forwarded: Option<(CallId, u64)>,
}

impl Renewals {
    pub(super) fn new(members: usize) -> Self {
        Self { members: vec![RenewalState::default(); members], max_election_time: 0 }
    }

    pub(super) const fn set_election_timeout(&mut self, nanos: u64) {
        self.max_election_time = 2 * nanos;
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.members[node] = RenewalState { leaderless_since: Some(0), ..RenewalState::default() };
    }

    /// Records that a client's renewal reaches a member.
    pub(crate) fn on_renewal(&mut self, node: usize, id: ClientId, lease: i64, now: u64) {
        self.members[node].pending.insert(id, Renewal { lease, arrived: now, forwarded: None });
    }

    /// Records that the client of a booting member is gone. That member drops the request without a
    /// response, whereas a running member completes it.
    pub(crate) fn on_gone_during_boot(&mut self, node: usize, id: ClientId) {
        self.members[node].pending.remove(&id);
    }

    /// Records that a member forwards a renewal in `term`.
    pub(crate) fn on_forward(&mut self, node: usize, lease: i64, call: CallId, term: u64) {
        for renewal in self.members[node].pending.values_mut().filter(|it| it.lease == lease) {
            renewal.forwarded = Some((call, term));
        }
    }

    pub(crate) fn on_call_end(&mut self, node: usize, call: CallId) {
        for renewal in self.members[node].pending.values_mut() {
            renewal.forwarded.take_if(|(open, _)| *open == call);
        }
    }

    /// Checks a member's response to a client, which may be gone.
    ///
    /// # Errors
    /// If it refuses a renewal merely because of a leader change.
    pub(crate) fn on_reply(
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
                if since.is_none_or(|at| now < at + self.max_election_time) =>
            {
                let (arrived, since) = (Seconds(renewal.arrived), since.map(Seconds));
                let detail = format!(
                    "refuses the renewal from {arrived} with '{why}'; leaderless since {since:?}"
                );
                Err(Violation::safety(NAME, node, detail).about(Subject::Lease(renewal.lease)))
            }
            _ => Ok(()),
        }
    }

    /// Checks a view that a member publishes.
    ///
    /// # Errors
    /// If the view has a new leader, to which a pending renewal was not forwarded.
    pub(crate) fn on_publish(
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
            for renewal in member.pending.values_mut() {
                renewal.forwarded = None;
            }
        }
        let is_stale = |renewal: &&Renewal| {
            now < renewal.arrived + MIN_REQUEST_TIMEOUT
                && renewal.forwarded.is_some_and(|(_, term)| term < view.term)
        };
        let Some(renewal) = member.pending.values().find(is_stale) else { return Ok(()) };
        let (term, arrived) = (view.term, Seconds(renewal.arrived));
        let detail =
            format!("knows the leader of term {term}, but the renewal from {arrived} waits");
        Err(Violation::safety(NAME, node, detail).about(Subject::Lease(renewal.lease)))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::base::id::MemberId;
    use quorate_core::base::member::Member;

    use super::*;

    /// The view of a follower in `term`.
    fn view(term: u64) -> View {
        let (name, peer_urls, client_urls) = Default::default();
        let leader = Member { id: MemberId(2), name, peer_urls, client_urls, learner: false };
        let mut view = View::new([leader]);
        (view.member, view.leader, view.term) = (Some(MemberId(1)), Some(MemberId(2)), term);
        view
    }

    #[test]
    fn renewal_must_reach_a_new_leader_unless_the_boot_dropped_it() {
        let mut renewals = Renewals::new(1);
        renewals.on_renewal(0, ClientId(1), 6, 0);
        renewals.on_forward(0, 6, CallId(1), 3);
        assert!(renewals.on_publish(0, &view(3), 1).is_ok());
        assert!(renewals.on_publish(0, &view(4), 2).is_err());
        renewals.on_gone_during_boot(0, ClientId(1));
        assert!(renewals.on_publish(0, &view(4), 2).is_ok());
    }
}
