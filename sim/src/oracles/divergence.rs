//! The `divergence` oracle: a member whose state has diverged goes out of service, and no other
//! member does. Without a majority of equal digests, all members stay and report the mismatch.
//!
//! A member that is out of service serves no reads, gives up leadership and sends no snapshot. It
//! is still out after a restart. It then takes the leader's state, and returns once that matches.
//!
//! A diverged leader may copy its damage to followers by snapshot. They must not outvote a healthy
//! member, and all must report the mismatch. Snapshots can also make all states equal before a check.

use std::collections::BTreeSet;

use quorate_core::base::corruption::Verdict;
use quorate_core::base::id::MemberId;
use quorate_core::interface::View;
use quorate_core::proto::auth::RoleAddRequest;
use quorate_core::proto::kv::{PutRequest, RangeRequest};
use quorate_core::proto::lease::LeaseGrantRequest;
use quorate_core::proto::log::Proposal;
use quorate_core::raft::{Body, Message};
use quorate_core::state::v2::store::{Command, Store, Verb};
use quorate_core::state::v3::auth::Users;
use quorate_core::state::v3::keyspace::{Keyspace, lease};
use quorate_core::storage::dump::StateSnapshot;

use super::Violation;

const NAME: &str = "divergence";

/// The key, role and lease that only the diverged member has.
const EXTRA_NAME: &str = "diverged";
const EXTRA_V2_KEY: &str = "/1/diverged";
const EXTRA_LEASE: i64 = -1;

/// The part of a member's state that is made to differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// An extra key in the v2 store.
    V2Key,
    /// An extra key in the v3 keyspace.
    V3Key,
    /// An extra lease.
    Lease,
    /// An extra role.
    Users,
}

impl Damage {
    /// All kinds, in the order of the option `divergence`.
    pub const ALL: [Self; 4] = [Self::V2Key, Self::V3Key, Self::Lease, Self::Users];

    /// Returns the damaged state.
    ///
    /// # Panics
    /// If the state is already damaged.
    pub fn apply(self, mut state: StateSnapshot) -> StateSnapshot {
        let Some(v3) = state.v3.as_mut().filter(|_| self != Self::V2Key) else {
            let mut store = Store::from_image(state.store);
            store.apply(&Command::new(Verb::Put, EXTRA_V2_KEY));
            return StateSnapshot { store: store.image(), ..state };
        };
        let mut keys = Keyspace::from_image(v3.keys.clone());
        let mut users = Users::from_image(v3.users.clone());
        let is_applied = match self {
            Self::V2Key | Self::V3Key => {
                keys.put(&PutRequest { key: EXTRA_NAME.into(), ..PutRequest::default() }).is_ok()
            }
            Self::Lease => {
                keys.grant(&LeaseGrantRequest { id: EXTRA_LEASE, ttl: lease::MAX_TTL }).is_ok()
            }
            Self::Users => {
                let add = Proposal::RoleAdd(RoleAddRequest { name: EXTRA_NAME.into() });
                users.change(&add) == Some(Ok(()))
            }
        };
        assert!(is_applied, "no client uses that name");
        (v3.keys, v3.users) = (keys.image(), users.image());
        state
    }

    fn is_in(self, view: &View) -> bool {
        let range = RangeRequest { key: EXTRA_NAME.into(), ..RangeRequest::default() };
        match self {
            Self::V2Key => view.store.read(EXTRA_V2_KEY, false).is_ok(),
            Self::V3Key => view.keys.range(&range).is_ok_and(|found| found.count > 0),
            Self::Lease => view.keys.lease(EXTRA_LEASE).is_some(),
            Self::Users => view.users.role_records().any(|(name, _)| name == EXTRA_NAME.as_bytes()),
        }
    }

    /// Whether a verdict names this part, and no other.
    const fn is_named_by(self, Verdict { parts, .. }: Verdict) -> bool {
        matches!(
            (self, parts.keys, parts.leases, parts.users),
            (Self::V2Key | Self::V3Key, true, false, false)
                | (Self::Lease, false, true, false)
                | (Self::Users, false, false, true)
        )
    }
}

/// A divergence that the simulator has injected, and what the members must make of it.
#[derive(Debug)]
pub struct Divergence {
    /// The host of the diverged member.
    pub host: usize,
    member: MemberId,
    damage: Damage,
    /// Whether the other reachable voters are a majority of at least two.
    pub has_majority: bool,
    /// Whether the member has restarted, and has not published a view since.
    is_restarting: bool,
    was_out: bool,
    is_repairing: bool,
    /// Whether its last view was out of service. A snapshot from the leader can repair it.
    is_out: bool,
    /// Whether it has installed a snapshot. Without one, it differs even if a client deletes the extra key.
    pub(crate) has_installed: bool,
    /// The members to which the damage was copied.
    copies: BTreeSet<MemberId>,
}

impl Divergence {
    /// Creates the oracle for the member that is about to get `damage`.
    pub const fn new(host: usize, member: MemberId, damage: Damage, has_majority: bool) -> Self {
        Self {
            host,
            member,
            damage,
            has_majority,
            is_restarting: false,
            was_out: false,
            is_repairing: false,
            is_out: false,
            has_installed: false,
            copies: BTreeSet::new(),
        }
    }

    /// Records that the diverged member restarts.
    pub const fn on_restart(&mut self) {
        self.is_restarting = true;
        self.is_repairing = true;
    }

    /// Checks a view that a member publishes.
    ///
    /// # Errors
    /// If the wrong member is accused, or the diverged one serves again.
    pub fn on_publish(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        let fail = |detail: String| Err(Violation::safety(NAME, node, detail));
        self.copies.extend(view.member.filter(|_| node != self.host && self.damage.is_in(view)));
        let is_diverged = |member| member == self.member || self.copies.contains(&member);
        for &(member, verdict) in &view.status.corruption.mismatches {
            let may_be_outvoted = self.has_majority && is_diverged(member);
            if verdict.is_outvoted() && !may_be_outvoted || !self.damage.is_named_by(verdict) {
                return fail(format!("{self:?}, but the verdict on {member} is {verdict:?}"));
            }
        }
        let is_out = view.is_out_of_service();
        if is_out && (view.ready || !view.member.is_some_and(is_diverged) || !self.has_majority) {
            return fail(format!("is out of service (ready: {}), but {self:?}", view.ready));
        }
        // A view without a store comes from a member that is still booting.
        if node != self.host || view.applied == 0 {
            return Ok(());
        }
        let stopped_while_out = std::mem::take(&mut self.is_restarting) && self.is_out;
        let must_be_out = stopped_while_out || self.damage.is_in(view);
        if self.was_out && must_be_out && !is_out {
            return fail("is back in service without a matching digest".to_owned());
        }
        self.was_out |= is_out;
        self.is_out = is_out;
        Ok(())
    }

    /// Checks a message that a member with this `view` sends.
    ///
    /// # Errors
    /// If it is out of service, and sends a snapshot or campaigns.
    pub fn on_send(node: usize, view: Option<&View>, message: &Message) -> Result<(), Violation> {
        let is_forbidden = matches!(message.body, Body::Snapshot(_) | Body::Vote { .. });
        if is_forbidden && view.is_some_and(View::is_out_of_service) {
            let detail = format!("is out of service, but sends {:?}", message.body);
            return Err(Violation::safety(NAME, node, detail));
        }
        Ok(())
    }

    /// Whether snapshots have led to an outcome other than the planned one, and the members report
    /// it correctly. `unconfirmed` is the number of other members with an unconfirmed snapshot.
    pub fn is_settled_by_snapshots(&self, views: &[(usize, &View)], unconfirmed: usize) -> bool {
        let damaged = views.iter().filter(|(_, view)| self.damage.is_in(view)).count();
        if damaged == views.len() || damaged == 0 && !self.was_out {
            return true;
        }
        let lacks_witnesses = unconfirmed > 0 && views.len() - 1 - unconfirmed < 2;
        (lacks_witnesses || !self.copies.is_empty())
            && views.iter().all(|(_, view)| view.status.corruption.has_mismatch())
    }

    /// Describes what the reachable members, given by their views, have yet to do.
    pub fn unmet_condition(&self, views: &[(usize, &View)]) -> Option<String> {
        let (_, own) = views.iter().find(|(host, _)| *host == self.host)?;
        if self.is_restarting {
            return Some("the member has not restarted".to_owned());
        }
        // The restart must repair the member.
        let has_damage = !self.has_installed || self.damage.is_in(own);
        let differs = !self.was_out || has_damage && !self.is_repairing;
        let is_out = differs && self.has_majority;
        if own.is_out_of_service() != is_out || own.ready == is_out {
            return Some(format!("the member differs: {differs}; it is ready: {}", own.ready));
        }
        views.iter().find_map(|(host, view)| {
            let mismatches = &view.status.corruption.mismatches;
            let verdict = mismatches.iter().find(|(member, _)| *member == self.member);
            if verdict.map(|(_, verdict)| verdict.is_outvoted()) != differs.then_some(is_out) {
                return Some(format!("node {host} knows of the mismatches {mismatches:?}"));
            }
            let has_leader = view.leader.is_some_and(|leader| !is_out || leader != self.member);
            (!has_leader).then(|| format!("node {host} has the leader {:?}", view.leader))
        })
    }

    /// The violation if that condition is not met in time.
    pub fn timeout_violation(&self, why: &str) -> Violation {
        Violation::liveness(NAME, format!("{self:?}: {why}"))
    }
}
