//! The `way_back` oracle: etcd can return until the operator finishes the migration.
//!
//! Until then, the cluster version stays, and Quorate uses none of its own entries or messages, not
//! even those that etcd would survive. The migration ends only on request, and only if all members
//! run Quorate.

use std::collections::BTreeSet;

use quorate_core::base::id::MemberId;
use quorate_core::proto::log::Proposal;
use quorate_core::raft::{Body, Entry, EntryKind};
use quorate_core::state::cluster::Cluster;
use quorate_core::state::cluster::record::NONCE_PATH;
use quorate_core::state::v2::store::Verb;

use crate::environment::etcd::{Implementation, LoggedRequest, decode_entry};
use crate::report::Violation;

const NAME: &str = "way_back";

#[derive(Debug, Default)]
pub(super) struct WayBack {
    quorate_members: BTreeSet<MemberId>,
    is_finish_requested: bool,
    is_closed: bool,
}

impl WayBack {
    pub(super) const fn is_closed(&self) -> bool {
        self.is_closed
    }

    pub(super) fn on_install(&mut self, member: MemberId, implementation: Implementation) {
        if implementation == Implementation::Quorate {
            self.quorate_members.insert(member);
        } else {
            self.quorate_members.remove(&member);
        }
    }

    pub(super) const fn on_finish_request(&mut self) {
        self.is_finish_requested = true;
    }

    pub(super) fn on_finish_response(&self, node: usize, is_ok: bool) -> Result<(), Violation> {
        if is_ok && !self.is_closed {
            let detail = "reports that the migration has finished, but it has not".to_owned();
            return Err(Violation::safety(NAME, node, detail));
        }
        Ok(())
    }

    /// Checks a committed entry. `cluster` is the membership before it.
    pub(super) fn on_commit(
        &mut self,
        node: usize,
        entry: &Entry,
        cluster: &Cluster,
    ) -> Result<(), Violation> {
        let has_request = entry.kind == EntryKind::Normal && !entry.data.is_empty();
        // `etcd_survives` reports an entry that cannot be decoded.
        let Some(Ok((_, request))) = has_request.then(|| decode_entry(&entry.data)) else {
            return Ok(());
        };
        let detail = match request {
            LoggedRequest::V2(command) if command.verb == Verb::Quorate => {
                let etcd = cluster.iter().find(|member| !self.quorate_members.contains(&member.id));
                match etcd {
                    _ if command.path != NONCE_PATH => format!("a private entry: {}", command.path),
                    _ if !self.is_finish_requested => "the migration finishes unasked".to_owned(),
                    Some(etcd) => format!("the migration finishes, but {} runs etcd", etcd.id),
                    None => {
                        self.is_closed = true;
                        return Ok(());
                    }
                }
            }
            LoggedRequest::V3(Proposal::LeaseCheckpoint(_)) => {
                "a lease checkpoint, which an etcd leader would never clear".to_owned()
            }
            LoggedRequest::Version(new)
                if cluster.version.as_ref().is_some_and(|it| *it != new) =>
            {
                format!("the cluster version becomes {new}")
            }
            _ => return Ok(()),
        };
        Err(Violation::safety(NAME, node, detail).at(entry.index))
    }
}

/// Checks a message to a member of etcd.
pub(super) fn check_message(node: usize, body: &Body) -> Result<(), Violation> {
    match body {
        // etcd would take it for an acknowledgement, and count it towards a commit.
        Body::Held { .. } => Err(Violation::safety(NAME, node, format!("sends {body:?} to etcd"))),
        _ => Ok(()),
    }
}
