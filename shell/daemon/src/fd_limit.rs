//! Raises the open file limit, and divides it among the members in this process.

use quorate_core::Config;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::{info, warn};

/// Raises the soft limit as far as the members need, and gives each an equal share.
///
/// Services start with a soft limit of 1024, for the sake of programs that use `select`. Any
/// program may raise it up to the hard limit.
pub(crate) fn raise_and_assign<'a>(configs: impl IntoIterator<Item = &'a mut Config>) {
    let mut configs: Vec<&mut Config> = configs.into_iter().collect();
    let wanted = configs.iter().map(|config| config.limits.descriptors()).sum();
    let limit = raise_limit(wanted);
    let members = configs.len() as u64;
    for config in &mut configs {
        let before = config.limits;
        config.limits.fit_to_descriptors(limit / members);
        info!(event = "connection_limit", "{}", config.limits.describe(limit, &before));
    }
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
