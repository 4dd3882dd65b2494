//! Raises the open file limit, and divides it among the members in this process.

use quorate_core::Config;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::{info, warn};

/// Raises the soft limit as far as `members` such members need, and gives this one its share.
///
/// Services start with a soft limit of 1024, for the sake of programs that use `select`. Any
/// program may raise it up to the hard limit.
pub(crate) fn raise_and_share(config: &mut Config, members: usize) {
    let members = members as u64;
    let limit = raise_limit(config.limits.descriptors().saturating_mul(members));
    let before = config.limits;
    config.limits.fit_to_descriptors(limit / members);
    info!(event = "connection_limit", "{}", config.limits.describe(limit, &before));
}

/// Raises the soft limit towards `wanted`, and returns the resulting limit.
fn raise_limit(wanted: u64) -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let soft = current.unwrap_or(u64::MAX);
    let target = wanted.min(maximum.unwrap_or(u64::MAX));
    if soft >= target {
        return soft;
    }
    match setrlimit(Resource::Nofile, Rlimit { current: Some(target), maximum }) {
        Ok(()) => target,
        Err(error) => {
            warn!(
                event = "fd_limit_unchanged",
                "cannot raise the file descriptor limit from {soft} to {target}: {error}"
            );
            soft
        }
    }
}
