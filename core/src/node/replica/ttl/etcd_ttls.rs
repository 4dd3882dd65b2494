//! The TTLs that each member of a migrating cluster decides for itself, as members of etcd do.
//!
//! They depend on this member's clock and flags, so they are not part of `State::apply`. None of
//! them decides whether an entry takes effect.

use crate::base::time::ExpiryClock;
use crate::interface::v3::{NodeResponse, WriteOutcome};
use crate::node::replica::context::Context;
use crate::proto::log::SessionsRequest;
use crate::state::machine::V3Change;
use crate::state::v3::auth::login_index;

/// Completes a request that was just applied.
pub(crate) fn complete(cx: &mut Context, clock: &ExpiryClock, change: &V3Change) {
    if !cx.state.is_migrating() {
        return;
    }
    match change {
        V3Change::LeaseGrant { lease, .. } => {
            cx.state.raise_short_ttl(*lease, cx.config.election_timeout);
        }
        // The entry has no time, so the session begins as expired. It stays so if this member is
        // still catching up, because the login may be of any age.
        V3Change::Authenticate(response) => {
            let login = login_index(&response.token).filter(|_| cx.ready);
            renew(cx, clock, login);
        }
        _ => {}
    }
}

/// Renews sessions at this member only: etcd has no entry for that.
pub(crate) fn renew_sessions(
    cx: &mut Context,
    clock: &ExpiryClock,
    request: SessionsRequest,
) -> NodeResponse {
    renew(cx, clock, request.logins);
    let revision = cx.state.keys.as_image().revision();
    NodeResponse::Written { outcome: WriteOutcome::Done, revision }
}

fn renew(cx: &mut Context, clock: &ExpiryClock, logins: impl IntoIterator<Item = u64>) {
    let now = cx.state.users.as_image().next_timestamp(clock.at(cx.now));
    cx.state.users.renew_sessions(logins, now);
    cx.view_dirty = true;
}
