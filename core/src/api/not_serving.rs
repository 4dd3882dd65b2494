//! Why a member refuses a call because of its phase, and how an HTTP reply says that the call has had
//! no effect. `v3/unapplied.rs` has the forms of the v3 API.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::http::Reply;
use crate::base::status::WaitReport;
use crate::interface::View;

/// The start of each refusal. The cause follows.
pub(crate) const PREFIX: &str = "etcdserver: not serving: ";

/// The most peers that a cause names. The log names all of them.
const MAX_NAMED_MEMBERS: usize = 5;

/// Why a member that is starting, draining or out of service does not serve.
pub fn not_serving_cause(view: &View) -> String {
    if view.phase().is_draining() {
        return "this member is stopping".into();
    }
    if view.is_out_of_service() {
        return "this member is out of service; see its log".into();
    }
    if let Some(cause) = view.status.raise_wait.clone() {
        return cause;
    }
    if view.store.safeguards().is_raise_pending && view.leader.is_some() {
        return "the leader has yet to raise the revisions; see quorate status".into();
    }
    if view.ready {
        return "this member has caught up, and waits for its promotion to a voter; see quorate \
                status for what is missing"
            .into();
    }
    let cause = boot_wait(view).map(|wait| format!(": it waits for {}", wait.text));
    if view.member.is_none() {
        return format!(
            "this member is still starting{}",
            cause.as_deref().unwrap_or("; see its log")
        );
    }
    let others = view.cluster.iter().filter(|member| Some(member.id) != view.member);
    let names = others.map(|member| &*member.name).filter(|name| !name.is_empty());
    let peers = match &*Vec::from_iter(names.take(MAX_NAMED_MEMBERS)).join(", ") {
        "" => String::new(),
        names => format!(" with {names}"),
    };
    let wait = match (view.formed, view.leader) {
        (false, _) if boot_wait(view).is_some_and(|wait| wait.is_joining) => {
            "is still waiting to join a cluster"
        }
        (false, _) => "is still waiting to form a cluster",
        (true, None) => "has not yet reached a quorum",
        (true, Some(_)) => "is catching up",
    };
    let cause = cause.as_deref().unwrap_or("; see its log for what is missing");
    format!("this member {wait}{peers}{cause}")
}

/// What a member without a cluster waits for, and the remedy, as in its log.
pub(crate) fn boot_wait(view: &View) -> Option<&WaitReport> {
    view.status.boot_wait.as_ref()
}

/// Adds the headers of such a refusal to its HTTP reply. Closing the connection lets a load balancer
/// choose another member.
pub(super) fn with_headers(mut reply: Reply) -> Reply {
    reply.headers.extend([("Retry-After", "1".into()), ("Connection", "close".into())]);
    reply
}

/// Whether a member has refused an HTTP request unapplied.
pub const fn is_unapplied_reply(status: u16, has_retry_after: bool) -> bool {
    matches!(status, 500 | 503) && has_retry_after
}
