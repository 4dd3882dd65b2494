//! Raises the open file limit, and divides it among the members in this process.

use quorate_core::Config;
use quorate_core::config::{ClientLimits, ProxyMode};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::{info, warn};

/// Raises the soft limit as far as `members` such members need, and gives this one its share.
///
/// Services start with a soft limit of 1024, for the sake of programs that use `select`. Any
/// program may raise it up to the hard limit.
pub(crate) fn raise_and_share(config: &mut Config, members: usize) {
    let forwards = config.proxying.mode != ProxyMode::Off;
    fit_limits(&mut config.limits, members as u64, forwards);
}

/// Like [`raise_and_share`], for a gateway.
pub(crate) fn raise_for_gateway(limits: &mut ClientLimits) {
    fit_limits(limits, 1, true);
}

/// A process that `forwards` needs a second connection for each client, and so admits fewer.
fn fit_limits(limits: &mut ClientLimits, members: u64, forwards: bool) {
    let (limit, before) = (raise_limit(limits.descriptors().saturating_mul(members)), *limits);
    limits.fit_to_descriptors(limit / members);
    let connections = if forwards { limits.forwarded } else { limits.connections };
    let admitted = ClientLimits { connections, ..*limits };
    info!(event = "connection_limit", "{}", admitted.describe(limit, &before));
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
