//! Collects the state of all parts into the [`View`] from which the shell serves reads and reports.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::ToString as _;
use alloc::sync::Arc;

use super::Replica;
use super::participation::log_comparison;
use crate::base::fitness::Restriction;
use crate::base::status::{MemberStatus, PendingMove};
use crate::base::url::Url;
use crate::interface::{Effects, Output, PeerMessage, View};

impl Replica {
    pub(super) fn may_publish_view(&self) -> bool {
        // A connection sends this member's record of the peer only once, from the view. So no view
        // is published before the records are loaded.
        let is_loaded = self.peers.is_loaded()
            && self.data_loss.durable_boots().is_some()
            && self.corruption.is_loaded();
        plant!(PublishWhileRefusing, return is_loaded);
        // A member that exits before it is ready may be running on another member's directory.
        is_loaded && (self.cx.ready || self.cx.exit.is_none())
    }

    pub(super) fn publish_view(&mut self, fx: &mut Effects<'_>) {
        self.cx.fitness = self.assess_fitness();
        self.cx.update_status(self.snapshots.is_rewriting());
        let has_lost_data = self.data_loss.has_lost_data();
        self.log_comparison.refresh_summary(&mut self.cx, has_lost_data);
        self.cx.view_dirty |= self.peers.current_refusals.update(self.cx.now);
        if !self.may_publish_view() || !core::mem::take(&mut self.cx.view_dirty) {
            return;
        }
        let cx = &self.cx;
        let ready = !cx.fitness.imposes(Restriction::NoService);
        let timers = self.sessions.update_timers(cx, ready, self.expiry.clock.at(cx.now));
        let users = cx.state.users.image().with_timers(timers);
        self.space.observe(cx, self.snapshots.unsaved_bytes());
        let status = MemberStatus {
            applied: core::mem::take(&mut self.journal),
            last_entry: Some(cx.raft.log().last_durable()),
            // The log of a detached member exists only in its memory, and it cannot lead.
            log: (!self.directory.is_lost()).then(|| log_comparison::summarize(cx, has_lost_data)),
            links: (!self.directory.is_lost()).then(|| cx.links.status.clone()),
            url_choice: cx.links.url_choice.clone(),
            refusals: Some(self.peers.current_refusals.causes()),
            rejected_by: self.peers.rejected_by(cx),
            is_new_leader: cx.is_new_leader(),
            is_electing: cx.leadership.is_electing,
            leader_priority: Some(cx.config.role.leader_priority),
            learner_serves: cx.config.role.learner_serves,
            election_timeout_ms: cx.config.election_timeout.as_millis() as u64,
            lacks_own_addition: !cx.state.cluster.members.contains_key(&cx.owner.member),
            has_force_flag: cx.config.role.force_new_cluster,
            // Until the member is ready, it may not have applied the addition of its peers.
            stray_flags: self
                .stray_flags
                .clone()
                .filter(|_| ready && cx.state.cluster.has_had_one_member()),
            shared_settings: Arc::clone(&self.shared_settings),
            pending_move: cx.unlisted_peer_urls().map(|urls| PendingMove {
                urls: urls.iter().map(Url::to_string).collect(),
                is_automatic: cx.config.auto_join_token().is_some(),
                obstacle: self.move_request.obstacle.clone(),
            }),
            runs_old_release: cx.other_members().any(|it| self.peers.lacks_safeguards(it.id)),
            lone_start: self.lone_start.clone().filter(|_| !cx.ready),
            nearer_limit: self.space.nearer_limit(cx),
            extended_quota: self.space.extended_quota,
            transfers: self.snapshots.transfers().unwrap_or_default(),
            activity: cx.activity,
            fitness: cx.visible_fitness,
            corruption: self.corruption.status(),
            migration: cx.migration_status(self.corruption.comparison.last_match()),
            is_survivor: cx.is_survivor(),
            peer_secret: self.secret.status.clone(),
            raise_wait: cx.raise_wait().cloned(),
            offered_entries: self.repair.entry_offer.entries.clone(),
            ..MemberStatus::default()
        };
        let view = View {
            member: Some(cx.owner.member),
            cluster_id: Some(cx.owner.cluster),
            personality: self.versions.profile(cx),
            said: self.introduction(),
            peers: self.peers.known().clone(),
            formed: true,
            unlisted: BTreeSet::new(),
            ready,
            cluster: cx.members().clone(),
            auth: cx.state.auth.clone(),
            store: cx.state.store.image(),
            keys: cx.state.keys.image(),
            users: users.with_provisional(!self.lifecycle.knows_auth(cx)),
            alarms: cx.state.alarms.clone(),
            has_v3: cx.state.mode().has_v3(),
            tally: self.clients.counters,
            clock: self.expiry.clock,
            stamp: cx.index_stamp(),
            applied: cx.raft.applied_index(),
            term: cx.raft.term(),
            leader: cx.raft.leader(),
            status,
        };
        let view = Arc::new(view);
        fx.out.push(Output::Publish(Arc::clone(&view)));
        for order in self.snapshots.etcd_uploads.take_orders() {
            // A snapshot has the state of the view, so any other order times out and is repeated.
            if order.last.index == view.applied && !view.is_out_of_service() {
                fx.out.push(Output::Send(PeerMessage::EtcdSnapshot(Box::new(
                    view.snapshot_for_etcd(order),
                ))));
            }
        }
        self.lifecycle.start.announce(&view, fx);
    }
}
