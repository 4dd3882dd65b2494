//! Replaces a member that has lost its data (`quorate join -replace`).
//!
//! The member cannot come back under its old ID: its promises were lost with its data. So it is
//! removed, and this one is added as a new member. A removed member never comes back. So this start
//! first checks whether the old one is running after all, on another directory.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;

use super::listed::{Listed, ask, request};
use super::{Enroll, Step, TRIES};
use crate::base::error::Refusal;
use crate::base::http::{Answer, Call, Method};
use crate::base::secret::redact;
use crate::base::time::Duration;
use crate::base::tls::Role;
use crate::boot::Part;
use crate::cluster::list::InitialCluster;
use crate::interface::{Effects, Output};

/// How long a running member may take to answer.
const LOOK: Duration = Duration::from_secs(2);

impl Enroll {
    /// Checks whether the member that is listed at these URLs is running.
    pub(super) fn look(
        mut self: Box<Self>,
        own: Listed,
        fx: &mut Effects<'_>,
    ) -> Part<Box<Self>, InitialCluster> {
        let url = self.urls.first().map(|url| format!("{url}/members")).unwrap_or_default();
        self.call = fx.call();
        fx.out.push(Output::Http { call: self.call, request: Call::get(url, Role::Peer, LOOK) });
        self.step = Step::Looking(own);
        Part::Waiting(self)
    }

    /// The check has ended. Any answer means that the member is running.
    pub(super) fn looked(
        mut self: Box<Self>,
        own: Listed,
        result: &Result<Answer, String>,
        fx: &mut Effects<'_>,
    ) -> Result<Part<Box<Self>, InitialCluster>, Refusal> {
        if result.is_ok() {
            return Err(Refusal::new(format!(
                "member {} is running: it answers at {}",
                own.id,
                redact(&own.peer_urls.join(","))
            ))
            .hint("only a member that has stopped can be replaced; nothing was changed")
            .hint("check whether another process on this machine uses these URLs"));
        }
        self.tries += 1;
        let path = format!("/{}", own.id);
        let request = Call { method: Method::Delete, ..request(&self.endpoint, &path) };
        self.call = fx.call();
        fx.out.push(Output::Http { call: self.call, request });
        self.step = Step::Removing(own);
        Ok(Part::Waiting(self))
    }

    /// The request to remove the lost member has ended. Without a clear answer it may still take
    /// effect, so the members are asked for again.
    pub(super) fn removed(
        mut self: Box<Self>,
        own: &Listed,
        result: Result<Answer, String>,
        fx: &mut Effects<'_>,
    ) -> Result<Part<Box<Self>, InitialCluster>, Refusal> {
        let cause = match result {
            Ok(answer) if [204, 404, 410].contains(&answer.status) => {
                self.tries = 0;
                None
            }
            Ok(answer) if (400..500).contains(&answer.status) && answer.status != 408 => {
                return Err(self.declined(&format!("remove member {}", own.id), &answer));
            }
            Ok(answer) => Some(format!("it answered with {}", answer.outline())),
            Err(cause) => Some(cause),
        };
        if let Some(cause) = cause
            && self.tries >= TRIES
        {
            return self.ask_another(&cause, fx);
        }
        self.call = ask(&self.endpoint, fx);
        Ok(Part::Waiting(self))
    }
}
