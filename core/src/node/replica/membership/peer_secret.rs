//! Keeps this member's copy of the [peer secret](crate::base::peer_secret), and decides when callers
//! must show it. The leader's part is the [`rollout`].

mod rollout;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::peers::KnownPeers;
use crate::base::disk::{DiskOps, OpResult};
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::migration::Implementation;
use crate::base::note::Note;
use crate::base::peer_secret::{
    PeerSecret, SecretHash, SecretObstacle, SecretReport, SecretStatus,
};
use crate::base::release::RELEASE;
use crate::base::retry::Retry;
use crate::base::time::Instant;
use crate::interface::{Effects, Response};
use crate::node::boot::BootSecret;
use crate::node::replica::context::Context;
use crate::node::replica::durable_file::{DurableFile, DurableFileKind, WriteEvent};
use crate::storage::peer_secret;
use rollout::Rollout;

/// The election timeouts within which a rollout among running members is done.
const ROLLOUT_TIMEOUTS: u32 = 3;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SecretKeeper {
    pub(crate) status: SecretStatus,
    /// The driver's report: a secret that this member may draw, and whether its port admits strangers.
    port: Option<(PeerSecret, bool)>,
    /// The hash that the roster requires. It stands in for the state until this member has caught up.
    roster_hash: Option<SecretHash>,
    /// Whether the start has found a roster that lists this member.
    pub(crate) has_roster: bool,
    file: DurableFile,
    /// The secret in the file.
    saved: Option<PeerSecret>,
    /// The same for the write in flight.
    written: Option<PeerSecret>,
    pub(crate) rollout: Rollout,
    /// When to log the current obstacle, unless that is done.
    report_at: Option<Instant>,
    /// When the rollout that follows this member's first start should be done. One that takes longer
    /// waits for a member that is down or old, and must not block repairs.
    first_rollout_ends: Instant,
    #[serde(skip)]
    delayed: Option<DelayedResponse>,
}

/// The response to the request that has enabled auth. Its client takes it for the end of all open access.
#[derive(Clone, Debug)]
struct DelayedResponse {
    request: u64,
    response: Response,
    term: u64,
    until: Instant,
}

impl SecretKeeper {
    pub(crate) fn new(booted: BootSecret) -> Self {
        Self {
            status: SecretStatus { withholds_records: true, ..booted.status() },
            port: None,
            roster_hash: booted.roster_hash,
            has_roster: false,
            file: DurableFile::new(DurableFileKind::PeerSecret, Retry::default()),
            saved: booted.saved,
            written: None,
            rollout: Rollout::default(),
            report_at: None,
            first_rollout_ends: Instant::default(),
            delayed: None,
        }
    }

    pub(crate) const fn set_port(&mut self, spare: PeerSecret, admits_strangers: bool) {
        self.port = Some((spare, admits_strangers));
    }

    fn admits_strangers(&self) -> bool {
        self.port.is_some_and(|(_, admits_strangers)| admits_strangers)
    }

    pub(crate) fn borrow(&mut self, cx: &mut Context, loan: PeerSecret) {
        if loan.replaces(self.status.held, cx.secret_record(), cx.ready) {
            self.status.held = Some(loan);
            cx.view_dirty = true;
        }
    }

    /// Whether this member holds the secret of the applied record.
    fn holds_current(&self, cx: &Context) -> bool {
        cx.secret_record()
            .zip(self.status.held)
            .is_some_and(|(record, held)| record.hash == held.hash())
    }

    /// Follows the applied state. `knows_auth` says whether that shows if auth is on.
    pub(crate) fn advance(
        &mut self,
        cx: &mut Context,
        peers: &KnownPeers,
        knows_auth: bool,
        fx: &mut Effects<'_>,
    ) {
        let record = cx.secret_record();
        let drawn = self.port.map(|(spare, _)| spare);
        // A wrong loan may have displaced the saved secret while the record could still be outdated.
        let is_final = cx.ready || record.is_some_and(|it| it.is_enforced);
        let saved = self.saved.filter(|_| is_final);
        // The commit index on disk lags, so only the roster may show that the saved secret is enforced.
        // Members that all require it, but hold a loan, would refuse each other until a restart.
        let in_roster = self.saved.filter(|it| !is_final && self.roster_hash == Some(it.hash()));
        let is_recorded = |it: &PeerSecret| record.is_some_and(|record| record.hash == it.hash());
        let held =
            drawn.into_iter().chain(saved).find(is_recorded).or(in_roster).or(self.status.held);
        cx.view_dirty |= core::mem::replace(&mut self.status.held, held) != held;
        // An unchecked loan must not replace the file.
        let current = held.filter(|_| self.holds_current(cx));
        match current {
            Some(secret) if self.saved != Some(secret) => self.save(cx.now, secret, fx.ops),
            _ => self.file.mark_clean(),
        }
        let saved = self.saved.as_ref().map(PeerSecret::hash);
        let report =
            self.port.map(|(_, admits_strangers)| SecretReport { admits_strangers, saved });
        if let Some(report) = report {
            self.rollout.advance(cx, drawn, current.is_some(), report, fx);
        }
        let required = self.required(cx, knows_auth);
        if required.is_some() && self.status.required.is_none() && cx.ready {
            fx.log(Note::PeerSecretRequired);
        }
        let rollout_ends = cx.now + cx.config.election_timeout * ROLLOUT_TIMEOUTS;
        let local = cx.state.cluster.members.get(&cx.owner.member);
        if !local.is_some_and(Member::has_started) {
            self.first_rollout_ends = rollout_ends;
        }
        // A joiner replays keys before the entries that protect them, and before its own addition.
        // A member that has lost its commit index applies nothing either, but its roster knows the secret,
        // and there may be no leader until it has repaired its peers.
        let is_joiner = local.is_none() && (!self.has_roster || cx.raft.leader().is_some());
        let withholds_records =
            is_joiner || cx.restricts_clients() && cx.now < self.first_rollout_ends;
        let obstacle = self.obstacle(cx, peers);
        let status = SecretStatus { held, required, withholds_records, report, obstacle };
        if status.obstacle != self.status.obstacle {
            self.report_at = Some(rollout_ends);
        }
        cx.view_dirty |= status != self.status;
        self.status = status;
        // The directory check wakes a member each second, so this needs no timer.
        if self.report_at.take_if(|at| *at <= cx.now).is_some()
            && let Some(SecretObstacle { problem, remedy }) = self.status.obstacle.clone()
        {
            fx.log(Note::PeerSecretObstacle { problem, remedy });
        }
    }

    fn save(&mut self, now: Instant, secret: PeerSecret, ops: &mut DiskOps) {
        if self.file.is_saved() {
            self.file.mark_dirty();
        }
        if self.file.is_due(now) {
            self.written = Some(secret);
            self.file.begin(ops, |ops| peer_secret::write(secret, ops));
        }
    }

    pub(crate) fn handle_disk(&mut self, cx: &mut Context, done: &OpResult, ops: &mut DiskOps) {
        match self.file.handle_disk(cx, done, ops) {
            WriteEvent::Progress => {}
            WriteEvent::Durable => self.saved = self.written,
            WriteEvent::Failed => self.saved = None,
        }
    }

    /// The hash of the secret that callers must show.
    fn required(&self, cx: &Context, knows_auth: bool) -> Option<SecretHash> {
        // A new member replays records from before its time. It would refuse its leader for those.
        let is_listed = cx.state.cluster.members.contains_key(&cx.owner.member);
        let may_restrict = cx.restricts_clients() || !cx.ready && !knows_auth;
        let applies = may_restrict && (is_listed || self.holds_current(cx));
        let record = cx.secret_record().filter(|record| record.is_enforced && applies);
        record.map(|record| record.hash).or_else(|| self.roster_hash.filter(|_| !cx.ready))
    }

    fn obstacle(&self, cx: &Context, peers: &KnownPeers) -> Option<SecretObstacle> {
        if !cx.ready || !cx.restricts_clients() {
            return None;
        }
        let obstacle =
            |problem: String, remedy: &str| Some(SecretObstacle { problem, remedy: remedy.into() });
        if let Some(record) = cx.secret_record().filter(|record| record.is_enforced) {
            if self.holds_current(cx) || record.hash == SecretHash::REVOKED || !cx.raft.leads() {
                return None;
            }
            let problem = "has lost the peer secret, so it can give it to no new member";
            return obstacle(
                problem.into(),
                "start the other members, which have it, or remove them",
            );
        }
        let open = |cause| {
            format!(
                "restricts its clients, but a peer port gives all keys to any caller, because {cause}"
            )
        };
        let unshown = self.rollout.awaited(cx);
        if unshown.is_empty() && !self.admits_strangers() {
            return None;
        }
        let runs_etcd =
            cx.implementations().filter(|(_, it)| matches!(it, Implementation::Etcd(_)));
        let etcd = Vec::from_iter(runs_etcd.map(|(id, _)| id));
        let old = Vec::from_iter(
            cx.other_members().map(|it| it.id).filter(|id| peers.lacks_safeguards(*id)),
        );
        let names = |ids: &[MemberId]| {
            Vec::from_iter(ids.iter().map(|id| cx.members().display_name(*id))).join(", ")
        };
        let private = "keep the peer ports in a private network until";
        if !etcd.is_empty() {
            obstacle(
                open(format!("etcd runs on {}", names(&etcd))),
                &format!("{private} all members run Quorate"),
            )
        } else if cx.is_migrating() {
            obstacle(
                open("the way back to etcd is open".into()),
                &format!("{private} you run quorate migrate finish"),
            )
        } else if !old.is_empty() {
            let cause = format!("an earlier release runs on {}", names(&old));
            obstacle(open(cause), &format!("upgrade all members to Quorate {RELEASE}"))
        } else if !unshown.is_empty() {
            let cause = format!("the peer secret has not reached {}", names(&unshown));
            obstacle(
                open(cause),
                "start each such member where the leader can reach it, or remove it",
            )
        } else {
            None
        }
    }

    /// Passes a response on, unless its request has just enabled auth, and the peer port is still open.
    pub(crate) fn delay(
        &mut self,
        cx: &Context,
        request: u64,
        response: Response,
    ) -> Option<Response> {
        let is_enforced = cx.secret_record().is_some_and(|record| record.is_enforced);
        if is_enforced || !self.admits_strangers() || !cx.mode().is_pure() || self.delayed.is_some()
        {
            return Some(response);
        }
        let until = cx.now + cx.config.election_timeout;
        self.delayed = Some(DelayedResponse { request, response, term: cx.state.term, until });
        None
    }

    /// Returns the delayed response and its request, once the port is closed or the wait is over. In a
    /// new term, the request would count as lost, and be proposed again.
    pub(crate) fn release(&mut self, cx: &Context) -> Option<(u64, Response)> {
        let is_enforced = cx.secret_record().is_some_and(|record| record.is_enforced);
        let is_over = |it: &mut DelayedResponse| {
            is_enforced || it.term != cx.state.term || it.until <= cx.now
        };
        let DelayedResponse { request, mut response, .. } = self.delayed.take_if(is_over)?;
        if let Response::Keys { stamp, .. } = &mut response {
            stamp.raft_index = cx.raft.commit();
        }
        Some((request, response))
    }

    pub(crate) const fn is_delaying(&self) -> bool {
        self.delayed.is_some()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let delayed = self.delayed.as_ref().map(|it| it.until);
        [self.file.deadline(), self.rollout.deadline(), delayed].into_iter().flatten().min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::peer_secret::SecretRecord;
    use crate::base::safeguards::Safeguards;
    use crate::config::Settings;
    use crate::node::replica::context::fixture::joiner;

    /// A stranger could otherwise make all members of a restarting cluster forget the secret.
    #[test]
    fn saved_secret_returns_after_a_wrong_loan() {
        let [right, wrong] = [1, 2].map(|byte| PeerSecret::new([byte; 32]));
        let mut cx = joiner(Settings::new(), None);
        let mut keeper = SecretKeeper::new(BootSecret::stored(Some(right), None));
        keeper.borrow(&mut cx, wrong);
        for (is_enforced, held) in [(false, wrong), (true, right)] {
            let peer_secret = Some(SecretRecord { hash: right.hash(), is_enforced });
            cx.state.store.set_safeguards(Safeguards { peer_secret, ..Safeguards::default() });
            let (mut ops, mut calls, mut out) = (DiskOps::default(), 0, Vec::new());
            let fx = &mut Effects::new(&mut ops, &mut calls, &mut out);
            keeper.advance(&mut cx, &KnownPeers::default(), true, fx);
            assert_eq!(keeper.status.held, Some(held));
        }
    }

    #[test]
    fn secret_that_the_roster_requires_returns_before_its_record_is_applied() {
        let [right, wrong] = [1, 2].map(|byte| PeerSecret::new([byte; 32]));
        let mut cx = joiner(Settings::new(), None);
        let mut keeper = SecretKeeper::new(BootSecret::stored(Some(right), Some(right.hash())));
        for peer_secret in [None, Some(SecretRecord { hash: right.hash(), is_enforced: false })] {
            cx.state.store.set_safeguards(Safeguards { peer_secret, ..Safeguards::default() });
            keeper.borrow(&mut cx, wrong);
            let (mut ops, mut calls, mut out) = (DiskOps::default(), 0, Vec::new());
            let fx = &mut Effects::new(&mut ops, &mut calls, &mut out);
            keeper.advance(&mut cx, &KnownPeers::default(), true, fx);
            assert_eq!(keeper.status.held, Some(right));
        }
    }
}
