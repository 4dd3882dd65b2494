//! Finishes a migration from etcd, and keeps it safe until then.

use alloc::format;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::base::id::{ClientId, MemberId};
use crate::base::time::Instant;
use crate::interface::migration::Implementation;
use crate::interface::{Exit, MembershipConfirmation, Response};
use crate::node::replica::context::Context;
use crate::raft::{Body, Message};
use crate::state::cluster::identity::{Introduction, Nonce};
use crate::state::cluster::mode::ClusterMode;
use crate::state::cluster::record::NONCE_PATH;
use crate::state::v2::store::{Command, Verb};

/// The clients that wait for the migration to finish.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct FinishRequests {
    /// Each client, with the time of its request.
    waiting: Vec<(ClientId, Instant)>,
    /// When to propose the nonce. Only the first nonce counts, so retries are safe.
    propose_at: Instant,
}

impl FinishRequests {
    /// Adds a request. The applied membership must be at least as recent as the request.
    pub(crate) fn add(&mut self, client: ClientId, since: Instant) {
        self.waiting.push((client, since));
    }

    /// When a request next times out, or the nonce is proposed again.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let oldest = self.waiting.iter().map(|(_, since)| *since).min()?;
        Some(self.propose_at.min(oldest + cx.request_timeout()))
    }

    pub(crate) fn take_clients(&mut self) -> impl Iterator<Item = ClientId> {
        self.waiting.drain(..).map(|(client, _)| client)
    }

    /// Responds to the clients if the outcome is known. Otherwise proposes the nonce.
    pub(crate) fn advance(&mut self, cx: &mut Context) {
        if self.waiting.is_empty() {
            return;
        }
        if !cx.is_migrating() || !cx.all_run_quorate() {
            let outcome = match cx.state.cluster.nonce {
                Some(_) => MembershipConfirmation::Quorum,
                None => MembershipConfirmation::Mixed,
            };
            return self.take_clients().for_each(|id| cx.reply(id, Response::Confirmed(outcome)));
        }
        let (now, timeout) = (cx.now, cx.request_timeout());
        for (client, since) in self.waiting.extract_if(.., |(_, since)| *since + timeout <= now) {
            cx.time_out(client, since);
        }
        if !self.waiting.is_empty() && self.propose_at <= now {
            self.propose_at = now + cx.config.election_timeout / 2;
            let value = format!("{}", Nonce::new(&cx.config.entropy)).into();
            cx.propose(Command { value, ..Command::new(Verb::Quorate, NONCE_PATH) });
        }
    }
}

/// Exits the process if a cluster with etcd 3.4 members has got v3 data. Their rules differ, so
/// this member could diverge unnoticed.
pub(crate) fn refuse_old_cluster(cx: &mut Context) {
    if !cx.is_migrating_before_3_5() {
        return;
    }
    let unsupported = cx.implementations().find_map(|(id, runs)| match runs {
        Implementation::Etcd(version) => Some((id, version.migration_incompatibility()?)),
        _ => None,
    });
    let Some((member, cause)) = unsupported else { return };
    let refusal = Refusal::new("the log holds a request of the v3 API")
        .hint(format!("member {}: {cause}", cx.state.cluster.display_name(member)));
    cx.exit.get_or_insert(Exit::Fault(refusal));
}

/// Exits the process if an imported member meets etcd before it has a leader. It has acknowledged
/// nothing to etcd, so etcd's directory is still valid.
pub(crate) fn refuse_partial_import(cx: &mut Context, peer: MemberId, intro: Introduction) {
    // Only Quorate has an incarnation.
    if intro.incarnation.is_some() {
        return;
    }
    let Some(version) = intro.server else { return };
    if cx.mode() != ClusterMode::Restored || !cx.state.cluster.members.contains_key(&peer) {
        return;
    }
    if !cx.ready && cx.raft.leader().is_none() {
        let name = cx.state.cluster.display_name(peer);
        let dirs = [&cx.config.data_dir].into_iter().chain(&cx.config.storage.wal_dir);
        let dirs: Vec<_> = dirs.map(|dir| quote(dir.trim_end_matches('/'))).collect();
        let refusal = Refusal::new(format!(
            "this member was imported, but member {name} runs etcd {version}"
        ))
        .hint(
            "if most members run etcd, start with -migrate-from-etcd on etcd's directory, which \
                 the import has not changed",
        )
        .hint(format!(
            "to put that directory back first: for d in {}; do if [ -d \"$d.etcd\" ]; then mv -T \
                 \"$d\" \"$d.unused\" && mv -T \"$d.etcd\" \"$d\"; fi; done",
            dirs.join(" ")
        ))
        .hint("otherwise, stop etcd on the other members, import them too, and start again");
        cx.exit.get_or_insert_with(|| Exit::refused(refusal));
    }
}

/// Rewrites a message that etcd would misread.
///
/// etcd takes [`Body::Held`] for an ordinary acknowledgement, and would count a member that has
/// lost data towards a commit. An acknowledgement of committed entries cannot commit anything, but
/// still lets the leader send the next entries.
pub(crate) fn translate_for_etcd(cx: &Context, message: &mut Message) {
    if let Body::Held { index } = message.body
        && cx.is_migrating()
        && cx.implementation(message.to) != Implementation::Quorate
    {
        message.body = Body::Appended { index: index.min(cx.raft.commit()) };
    }
}

#[cfg(test)]
mod tests;
