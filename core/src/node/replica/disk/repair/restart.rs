//! Asks the driver for a restart, if only a start can repair this member: its state has diverged, its
//! newest log file is gone, or it needs a damaged value that its peers no longer have.
//!
//! The memory may be the last copy of the data, and the others may need this member's vote. So a
//! majority of the voters must first confirm that it runs.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::damage::DamagedValue;
use crate::base::disk::{OpOutput, OpResult, Ticket};
use crate::base::fitness::Impairment;
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::CallId;
use crate::base::note::{Note, RestartCause};
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::interface::Effects;
use crate::node::repair_calls::{QuorumPoll, RETRY_INTERVAL};
use crate::node::replica::context::Context;
use crate::peer::members::report::ConfirmedBy;
use crate::storage::disk_state::{DIVERGED, IDENTITY, ROOT, find_file};
use crate::storage::roster;

/// The delay if the last start has not repaired the member.
const REPEAT_DELAY: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RestartCheck {
    has_served: bool,
    /// The value for which a task has waited too long.
    pub(crate) blocking_value: Option<DamagedValue>,
    step: RestartStep,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
enum RestartStep {
    #[default]
    Unneeded,
    Listing(Ticket),
    /// The listing has failed, and is repeated at this time.
    Pausing(Instant),
    Polling(Box<QuorumPoll>),
    Done,
}

impl RestartCheck {
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        match &self.step {
            RestartStep::Polling(poll) => poll.deadline(),
            RestartStep::Pausing(until) => Some(*until),
            _ => None,
        }
    }

    pub(crate) fn advance(&mut self, cx: &Context, is_needed: bool, fx: &mut Effects<'_>) {
        match &mut self.step {
            _ if !is_needed => {
                self.has_served |= cx.ready;
                self.step = RestartStep::Unneeded;
            }
            RestartStep::Pausing(until) if cx.now < *until => {}
            RestartStep::Unneeded | RestartStep::Pausing(_) => {
                self.step = RestartStep::Listing(fx.ops.list_for(Owner::RestartCheck, ROOT));
            }
            RestartStep::Polling(poll) => {
                fx.with_owner(Owner::RestartCheck, |fx| poll.advance(cx.now, fx));
            }
            RestartStep::Listing(_) | RestartStep::Done => {}
        }
    }

    /// Continues if the directory has what a repair needs.
    pub(crate) fn handle_listing(&mut self, cx: &Context, done: &OpResult) {
        if !matches!(self.step, RestartStep::Listing(ticket) if ticket == done.ticket) {
            return;
        }

        self.step = if done.result.is_ok() {
            RestartStep::Done
        } else {
            RestartStep::Pausing(cx.now + RETRY_INTERVAL)
        };
        if let (Ok(OpOutput::Entries(root)), Some(nonce)) = (&done.result, cx.state.cluster.nonce)
            && [IDENTITY, roster::PATH].iter().all(|path| find_file(root, path).is_some())
            && (cx.fitness.has(Impairment::DirectoryLost)
                || self.blocking_value.is_some()
                || find_file(root, DIVERGED).is_none())
        {
            let members = Vec::from_iter(cx.members().iter().cloned());
            let due = cx.now + if self.has_served { RETRY_INTERVAL } else { REPEAT_DELAY };
            self.step =
                RestartStep::Polling(Box::new(QuorumPoll::new(cx.owner, nonce, &members, due)));
        }
    }

    pub(crate) fn handle_response(
        &mut self,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        let RestartStep::Polling(poll) = &mut self.step else { return };
        let info = poll.handle_response(call, result);
        let Some(info) = info.filter(|it| it.confirmed_by == ConfirmedBy::Quorum) else { return };
        // This member applies no more entries, so it has missed the latest membership changes.
        poll.add_members(&info.members);
        if info.has_majority(|voter| poll.has_confirmed(voter)) {
            self.step = RestartStep::Done;
            let cause = self
                .blocking_value
                .map_or(RestartCause::PeersCanRestore, RestartCause::DamagedValue);
            fx.log(Note::Restart(cause));
        }
    }
}
