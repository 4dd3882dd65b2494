//! Takes a member through its [phases](crate::base::phase), from its start to its exit.
//!
//! A member publishes its name and client URLs through the log. Once it has applied that entry, it
//! has applied everything that was committed before its start, and has *caught up*.

mod advertised;
mod auth_index;
mod auth_setup;
mod root_reset;
mod stale_flags;
mod start;
mod stop;
pub(crate) mod swapped_directory;

use serde::{Deserialize, Serialize};

use super::data_loss::DataLossDetector;
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::config::Config;
use crate::interface::Effects;
use crate::node::replica::context::{Context, Start};
use crate::raft::{Integrity, Log};
use crate::state::cluster::entry::ClusterEntry;
use crate::state::cluster::json::Attributes;
use crate::state::machine::ClusterRecord;
pub(crate) use auth_setup::AuthSetup;
use root_reset::RootReset;
use stale_flags::FlagCheck;
use start::StartProgress;
use stop::StopState;
use swapped_directory::refuse_swapped_directory;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Lifecycle {
    /// The request ID and the term of the latest proposal of this member's attributes.
    publication: Option<(u64, u64)>,
    /// When to propose the attributes again. `None` once they are applied.
    publish_due: Option<Instant>,
    /// The applied index from which the state shows whether authentication is enabled.
    auth_known_at: u64,
    /// The last index in the log at a restart. An earlier run has logged the events up to it.
    replayed_index: u64,
    flag_check: FlagCheck,
    pub(crate) auth_setup: AuthSetup,
    pub(crate) root_reset: RootReset,
    pub(crate) start: StartProgress,
    pub(crate) stop: StopState,
}

impl Lifecycle {
    pub(crate) fn new(config: &Config, now: Instant, start: Start, log: &Log, commit: u64) -> Self {
        let (replayed_index, flag_check) = match start {
            Start::First => (0, FlagCheck::Done),
            Start::Restart => (log.last().index, FlagCheck::Pending),
        };
        Self {
            publication: None,
            publish_due: Some(now),
            auth_known_at: auth_index::auth_known_at(log, commit),
            replayed_index,
            flag_check,
            auth_setup: AuthSetup::default(),
            root_reset: RootReset::default(),
            start: StartProgress::new(config, now),
            stop: StopState::default(),
        }
    }

    /// Whether the applied state shows if authentication is enabled.
    pub(crate) fn knows_auth(&self, cx: &Context) -> bool {
        cx.raft.applied_index() >= self.auth_known_at && !self.auth_setup.is_pending(cx)
    }

    /// Whether an earlier run had the last applied entry, and so has logged its events.
    pub(crate) const fn is_replaying(&self, cx: &Context) -> bool {
        cx.raft.applied_index() <= self.replayed_index
    }

    /// Logs an event of the last applied entry, unless an earlier run has logged it.
    pub(crate) fn note_unless_replayed(&self, cx: &Context, note: Note, fx: &mut Effects<'_>) {
        if !self.is_replaying(cx) {
            fx.log(note);
        }
    }

    /// Logs the missing voters while there is no leader, and the return of a leader.
    pub(crate) fn check_quorum(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        let Some(note) = cx.check_quorum() else { return };
        let is_lost = matches!(note, Note::NoQuorum { .. });
        fx.log(note);
        if is_lost {
            self.flag_check.run_without_quorum(cx, fx);
        }
    }

    /// When to propose the attributes, if that is possible at all.
    pub(crate) fn publish_deadline(
        &self,
        cx: &Context,
        data_loss: &DataLossDetector,
    ) -> Option<Instant> {
        // The entry tells peers that this member has data, so its start must be durable first.
        let may_publish = cx.raft.leader().is_some()
            && data_loss.may_send()
            && cx.state.cluster.members.contains_key(&cx.owner.member);
        if may_publish { self.publish_due } else { None }
    }

    /// Proposes this member's name and client URLs, if that is due or the term has changed.
    pub(crate) fn publish_attributes(&mut self, cx: &mut Context, data_loss: &DataLossDetector) {
        let Some(due) = self.publish_deadline(cx, data_loss) else { return };
        let term = cx.raft.term();
        if cx.now < due && self.publication.is_none_or(|(_, proposed_in)| proposed_in == term) {
            return;
        }
        refuse_swapped_directory(cx);
        if cx.exit.is_some() {
            return;
        }
        let urls = cx.config.advertise_client_urls.iter().map(|url| url.as_str().into());
        let attributes = Attributes { name: cx.config.name.clone(), client_urls: urls.collect() };
        let Some(id) = cx.propose_record(ClusterEntry::Attributes(cx.owner.member, attributes))
        else {
            return self.publish_due = Some(cx.now + cx.config.heartbeat_interval);
        };
        let timeout = match cx.raft.integrity() {
            // After data loss the member needs this entry to vote again, and peers may drop it.
            Integrity::Behind => cx.config.election_timeout * 2,
            Integrity::Sound | Integrity::Unsure => cx.request_timeout(),
        };
        self.publication = Some((id, term));
        self.publish_due = Some(cx.now + timeout);
    }

    /// Retries a pending publication at once, because a snapshot may have skipped its entry.
    pub(crate) fn retry_publish(&mut self, now: Instant) {
        self.publish_due = self.publish_due.map(|_| now);
    }

    /// Starts over after data loss, because clients may have read more than this member now has.
    pub(crate) const fn restart_publish(&mut self, cx: &mut Context) {
        cx.ready = false;
        cx.view_dirty = true;
        self.publication = None;
        self.publish_due = Some(cx.now);
    }

    /// Handles a record that request `id` has written. The latest publication ends the catch-up.
    pub(crate) fn handle_record(
        &mut self,
        cx: &mut Context,
        data_loss: &mut DataLossDetector,
        id: u64,
        record: ClusterRecord,
        fx: &mut Effects<'_>,
    ) {
        let member = match record {
            ClusterRecord::Attributes(member) => member,
            ClusterRecord::ClusterVersion(version) => {
                return self.note_unless_replayed(cx, Note::ClusterVersion { version }, fx);
            }
        };
        let name = cx.state.cluster.members.get(&member).map(|member| member.name.clone());
        self.note_unless_replayed(
            cx,
            Note::Published { member, name: name.unwrap_or_default() },
            fx,
        );
        let Some((latest, _)) = self.publication else { return };
        plant!(CountOldPublication, let latest = id);
        if id != latest {
            return;
        }
        self.publish_due = None;
        if !core::mem::replace(&mut cx.ready, true) {
            advertised::check(cx, fx);
            self.flag_check.run_with_quorum(cx, fx);
        }
        data_loss.mark_recovered(cx, fx);
    }
}
