//! The file that holds what a member remembers of its peers.

use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use super::WRITE_DELAY;
use crate::base::disk::{AtomicWrite, DiskErrorKind, DiskOps, Op, OpOutput, OpResult, Ticket};
use crate::base::time::Instant;
use crate::interface::{Effects, Exit};
use crate::node::replica::Replica;
use crate::storage::disk_state::PEERS;
use crate::storage::peers as peers_file;
use crate::storage::peers::PeerRecords;

/// The state of the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum PeersFile {
    Reading(Ticket),
    Idle,
    Writing(AtomicWrite, PeerRecords),
}

impl PeersFile {
    pub(super) fn read(ops: &mut DiskOps) -> Self {
        let ticket = ops.ticket();
        ops.push(Op::Read { path: PEERS.into(), ticket });
        Self::Reading(ticket)
    }

    pub(super) fn write(peers: PeerRecords, ops: &mut DiskOps) -> Self {
        Self::Writing(peers_file::write(&peers, ops), peers)
    }
}

impl Replica {
    /// Handles the result of a disk operation. Returns whether it was about the file of the peers.
    pub(in crate::node::replica) fn handle_peers_io(
        &mut self,
        now: Instant,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> bool {
        let (handled, changed) = self.advance_peers_file(now, done, fx);
        if changed {
            self.view_dirty = true;
            for (message, intro) in core::mem::take(&mut self.known_peers.held) {
                self.handle_message(now, message, intro, fx);
            }
        }
        handled
    }

    /// Returns whether the operation was about the file, and whether more is known now.
    fn advance_peers_file(
        &mut self,
        now: Instant,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> (bool, bool) {
        match core::mem::replace(&mut self.known_peers.file, PeersFile::Idle) {
            PeersFile::Reading(ticket) if ticket == done.ticket => {
                match &done.result {
                    Ok(OpOutput::Bytes(file)) => match peers_file::decode(file) {
                        Ok(known) => {
                            self.known_peers.known = Arc::new(known);
                        }
                        Err(refusal) => self.exit = Some(Exit::Refused(refusal)),
                    },
                    Err(error) if error.kind != DiskErrorKind::NotFound => {
                        self.exit_on_disk_error("reading the peers file failed", error);
                    }
                    _ => {}
                }
                (true, true)
            }
            PeersFile::Writing(mut replace, content) => {
                let handled = replace.owns(done.ticket);
                match &done.result {
                    Err(error) if handled && error.kind.is_lack() => {
                        // New peers are met again with their next message.
                        self.known_peers.pending.clear();
                        self.known_peers.write_due = Some(now + WRITE_DELAY);
                    }
                    Err(error) if handled => {
                        self.exit_on_disk_error("writing the peers file failed", error)
                    }
                    _ if replace.done(done.ticket, fx.ops) => {
                        return (true, self.known_peers.mark_durable(&content));
                    }
                    _ => self.known_peers.file = PeersFile::Writing(replace, content),
                }
                (handled, false)
            }
            file => {
                self.known_peers.file = file;
                (false, false)
            }
        }
    }

    /// Writes what this member remembers of its peers, if it is time: new peers at once, other
    /// changes later.
    pub(in crate::node::replica) fn write_peers(&mut self, now: Instant, fx: &mut Effects<'_>) {
        self.known_peers.write(now, &self.state.cluster.removed, fx.ops);
    }
}
