//! Recognizes a member that has formed a cluster alone, but whose flags now describe another one.
//!
//! A package may start a member before it is configured. The member ignores its later bootstrap flags,
//! and serves a store of its own. Unless a listed peer [stops it](crate::node::boot::survey::lone), it
//! keeps serving, and its status reports the mistake.

use alloc::format;
use alloc::string::String;

use crate::config::Config;
use crate::state::cluster::list::{InitialCluster, ResolvedHosts};
use crate::storage::origin::{ClusterOrigin, OriginKind};

/// Whether the member formed its cluster from a list of one. A restore, an import and a forced start
/// leave a member alone on purpose.
pub(crate) fn has_formed_alone(origin: &ClusterOrigin) -> bool {
    origin.kind == OriginKind::Formed { founders: 1 }
}

/// Says how the flags describe a cluster with other members, if they do.
///
/// A discovery service or DNS may name only this member, and a restart asks neither. So those flags
/// count only if they `are_new`: the first start had none.
pub(crate) fn describe_flags(config: &Config, are_new: bool) -> Option<String> {
    let list = config.given_initial_cluster().and_then(|list| InitialCluster::parse(list).ok());
    if let Some(list) = list.filter(|list| lists_others(list, config)) {
        return Some(format!("its -initial-cluster lists {list}"));
    }
    let flag = config.flags_to_save().discovery_flag().filter(|_| are_new)?;
    Some(format!("it now has -{flag}"))
}

fn lists_others(list: &InitialCluster, config: &Config) -> bool {
    let Some((name, _)) = list.iter().next() else { return false };
    // A list of one may still have the name that this member had before. Without a DNS lookup, any
    // host name may be its own.
    let is_elsewhere = |own: &[_]| {
        list.advertised_matches(name, own, &ResolvedHosts::new()).is_err()
            && list.hosts_to_resolve(name, own).is_empty()
    };
    list.len() > 1
        || name != config.name
            && config.given_peer_urls().is_some()
            && config.bootstrap().is_ok_and(|it| is_elsewhere(&it.advertise_peer_urls))
}
