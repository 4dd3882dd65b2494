//! Corrects a follower's time for the reply to a v2 write.

use super::render::{NANOS_PER_SECOND, is_write};
use crate::base::time::WallTime;
use crate::interface::Response;
use crate::state::v2::store::Expiry;

/// The time from which the reply to a write with this `expiry` computes remaining TTLs.
///
/// A follower sets its clock when the leader's entries arrive, so after a stall `now` lags. The write
/// itself shows a later time of the leader, and with that no TTL exceeds the requested one.
pub fn time_after_write(response: &Response, expiry: Expiry, now: WallTime) -> WallTime {
    let written_at = || {
        let Response::Keys { result: Ok(event), .. } = response else { return None };
        is_write(event).then_some(())?;
        let ttl = i64::try_from(i128::from(expiry.seconds()?) * NANOS_PER_SECOND).ok()?;
        event.node.expiration?.checked_sub(ttl).filter(|at| *at >= 0)
    };
    written_at().map_or(now, |at| now.max(WallTime::from_unix_nanos(at)))
}
