//! Replaces a member that has lost its data (`quorate join -replace`).
//!
//! The member cannot come back under its old ID: its promises were lost with its data. So it is
//! removed, and this one is added as a new member. A removed member never comes back. So this start
//! first checks whether the old one is running after all, on another directory.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;

use super::member_list::{ListedMember, list_members, members_request};
use super::{EnrollStep, Enrollment, MAX_ATTEMPTS};
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::secret::redact;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::interface::{Effects, Output};
use crate::node::boot::StageResult;
use crate::state::cluster::list::InitialCluster;

/// How long a running member may take to answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

impl Enrollment {
    /// Checks whether the member that is listed at these URLs is running.
    pub(super) fn probe(
        mut self: Box<Self>,
        old: ListedMember,
        fx: &mut Effects<'_>,
    ) -> StageResult<Box<Self>, InitialCluster> {
        let url = self.urls.first().map(|url| format!("{url}/members")).unwrap_or_default();
        self.call = fx.next_call();
        fx.out.push(Output::Http {
            call: self.call,
            request: Call::get(url, TlsRole::Peer, PROBE_TIMEOUT),
        });
        self.step = EnrollStep::Probing(old);
        StageResult::Waiting(self)
    }

    /// The check has ended. Any answer means that the member is running.
    pub(super) fn handle_probe(
        mut self: Box<Self>,
        old: ListedMember,
        result: &Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, InitialCluster>, Refusal> {
        if result.is_ok() {
            return Err(Refusal::new(format!(
                "member {} is running: it answers at {}",
                old.id,
                redact(&old.peer_urls.join(","))
            ))
            .hint("only a member that has stopped can be replaced; nothing was changed")
            .hint("check whether another process on this machine uses these URLs"));
        }
        self.attempts += 1;
        let path = format!("/{}", old.id);
        let request = Call { method: Method::Delete, ..members_request(&self.endpoint, &path) };
        self.call = fx.next_call();
        fx.out.push(Output::Http { call: self.call, request });
        self.step = EnrollStep::Removing(old);
        Ok(StageResult::Waiting(self))
    }

    /// The request to remove the lost member has ended. Without a clear answer it may still take
    /// effect, so the members are asked for again.
    pub(super) fn handle_remove(
        mut self: Box<Self>,
        old: &ListedMember,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, InitialCluster>, Refusal> {
        let cause = match result {
            Ok(response) if [204, 404, 410].contains(&response.status) => {
                self.attempts = 0;
                None
            }
            Ok(response) if (400..500).contains(&response.status) && response.status != 408 => {
                return Err(self.request_refusal(&format!("remove member {}", old.id), &response));
            }
            Ok(response) => Some(format!("it answered with {}", response.outline())),
            Err(cause) => Some(cause),
        };
        if let Some(cause) = cause
            && self.attempts >= MAX_ATTEMPTS
        {
            return self.try_next_endpoint(&cause, fx);
        }
        self.call = list_members(&self.endpoint, fx);
        Ok(StageResult::Waiting(self))
    }
}
