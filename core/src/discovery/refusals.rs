//! The fatal errors of discovery, worded as in etcd and its clustering guide.

use alloc::format;
use alloc::string::{String, ToString as _};

use super::registration::Registrant;
use super::response::join_values;
use super::{DiscoveryEntry, DiscoveryToken, Registration};
use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::base::secret::redact;

const NEW_TOKEN_HINT: &str = "a token forms only one cluster: create a new token for this cluster, and \
                         use it on all its members";

/// The URL or the v3 key of the cluster's size.
fn size_location(token: &DiscoveryToken) -> String {
    match token.v3_options() {
        None => token.url("_config/size"),
        Some(_) => token.key("_config/size"),
    }
}

/// The URL or the v3 key of a registration.
fn entry_location(token: &DiscoveryToken, entry: &DiscoveryEntry) -> String {
    match token.v3_options() {
        None => token.url(&entry.key),
        Some(_) => token.key(&format!("members/{}", entry.key.escape_debug())),
    }
}

fn etcdctl(token: &DiscoveryToken) -> String {
    format!("etcdctl --endpoints {}", quote(&token.server().to_string()))
}

pub(super) fn set_size_command(token: &DiscoveryToken) -> String {
    let location = quote(&size_location(token));
    match token.v3_options() {
        None => format!("curl -X PUT {location} -d value=3"),
        Some(_) => format!("{} put {location} 3", etcdctl(token)),
    }
}

fn list_command(token: &DiscoveryToken) -> String {
    match token.v3_options() {
        None => format!("curl {}", quote(&token.url(""))),
        Some(_) => format!("{} get --prefix {}", etcdctl(token), quote(&token.key("members"))),
    }
}

/// The size key of a v2 token is missing. `cause` is the path that the service did not find.
pub(super) fn no_size(token: &DiscoveryToken, cause: &str) -> Refusal {
    let config_url = token.url("_config");
    let refusal = Refusal::new(format!(
        "the cluster doesn't have a size configuration value in {config_url}"
    ));
    let is_config_path = ["/_config", "/_config/size"].iter().any(|end| cause.ends_with(end));
    if is_config_path {
        refusal
            .hint("the service knows the token, but not the size of its cluster")
            .hint(format!("set the size: {}", set_size_command(token)))
    } else {
        refusal
            .hint(format!("the service {} does not know this token", token.server()))
            .hint("compare -discovery with the created URL; the service may have deleted the token")
            .hint(NEW_TOKEN_HINT)
    }
}

pub(super) fn bad_size(token: &DiscoveryToken, value: &str) -> Refusal {
    let key = size_location(token);
    Refusal::new("discovery: size key is bad")
        .hint(format!("{key} is {value:?}, but must be a whole number, 1 or more"))
        .hint(format!("correct it: {}", set_size_command(token)))
}

pub(super) fn bad_endpoint(token: &DiscoveryToken, url: &str, cause: &str) -> Refusal {
    let refusal = Refusal::new("discovery: bad discovery endpoint")
        .hint(format!("{url} does not respond like a discovery service: {cause}"));
    if token.url("").contains("/v2/keys/") {
        refusal.hint(format!("the server at {} does not have the v2 API of etcd", token.server()))
    } else {
        refusal.hint(
            "for a token in your own cluster, the URL must contain /v2/keys, as in \
             http://HOST:2379/v2/keys/discovery/TOKEN",
        )
    }
}

pub(super) fn denied(token: &DiscoveryToken, cause: &str) -> Refusal {
    Refusal::new(format!("discovery: the service {} has refused access: {cause}", token.server()))
        .hint("if it needs credentials, add them to the URL: http://USER:PASSWORD@HOST/TOKEN")
}

pub(super) fn bad_request(url: &str, cause: &str) -> Refusal {
    Refusal::new(format!("discovery: the service has refused the request: {cause}"))
        .hint(format!("the request was for {url}"))
}

pub(super) fn cluster_full(
    token: &DiscoveryToken,
    size: usize,
    members: &[DiscoveryEntry],
) -> Refusal {
    Refusal::new("discovery: cluster is full")
        .hint(format!(
            "its size is {size}, and that many members are registered: {}",
            redact(&join_values(members, ", "))
        ))
        .hint("with -discovery-fallback proxy, this process forwards requests to that cluster")
        .hint("to add a member to a running cluster, see -initial-cluster-state existing")
        .hint(format!("{token} is used up. {NEW_TOKEN_HINT}"))
}

/// This member's key exists, but the data directory has no record of creating it.
pub(super) fn already_registered(
    local: &Registrant,
    token: &DiscoveryToken,
    data_dir: &str,
) -> Refusal {
    Refusal::new(format!(
        "member {:?} has previously registered with discovery service token ({token}).",
        local.name
    ))
    .hint(format!(
        "{} is registered under {}, but the data directory {data_dir} has neither a log nor a \
         record of the registration",
        redact(&local.registration.value),
        local.registration.key
    ))
    .hint("if its data is in another directory, start it with that -data-dir")
    .hint(
        "if it is lost, and the other members have a quorum, run 'quorate join -replace -endpoints \
         CLIENT_URL' with this member's usual flags. Without a quorum, follow 'quorate status'",
    )
    .hint("only if the cluster has never formed, use a new discovery token for all members")
}

/// This member's key belongs to a member with the same peer URLs and another name.
pub(super) fn id_taken(
    local: &Registrant,
    token: &DiscoveryToken,
    entry: &DiscoveryEntry,
) -> Refusal {
    let Registration { key, value, .. } = &local.registration;
    Refusal::new(format!(
        "member ID {key} is registered by another member with discovery service token ({token})."
    ))
    .hint(format!(
        "the registration is {}, but this member would register {}",
        redact(&entry.value),
        redact(value)
    ))
    .hint(
        "IDs are derived from the peer URLs: use different -initial-advertise-peer-urls for each \
         member, or start this one with its earlier -name",
    )
}

/// `-name` or the peer URLs have changed since the member in this data directory registered.
pub(super) fn flags_changed(
    local: &Registrant,
    token: &DiscoveryToken,
    recorded: &Registration,
) -> Refusal {
    Refusal::new(format!(
        "this data directory has registered another member with discovery service token ({token})."
    ))
    .hint(format!(
        "it registered {} under {}, but the flags now give {}",
        redact(&recorded.value),
        recorded.key,
        redact(&local.registration.value)
    ))
    .hint("start it with its earlier -name and -initial-advertise-peer-urls, and the same token")
    .hint("or start over with an empty -data-dir, and a new discovery token for all members")
}

pub(super) fn duplicate_name(token: &DiscoveryToken, name: &str, owners: &[&str]) -> Refusal {
    Refusal::new(format!(
        "member with duplicated name has registered with discovery service token({token})."
    ))
    .hint(format!("the name {name:?} is registered in {}", owners.join(" and in ")))
    .hint(format!("to see all registrations, run: {}", list_command(token)))
    .hint("use a different -name for each member, and a new discovery token for all of them")
}

pub(super) fn duplicate_url(token: &DiscoveryToken, list: &[DiscoveryEntry], url: &str) -> Refusal {
    Refusal::new(format!("discovery cluster {} has duplicate url", redact(&join_values(list, ","))))
        .hint(format!("more than one member has registered {} with {token}", redact(url)))
        .hint("use different peer URLs for each member, and a new discovery token for all of them")
}

pub(super) fn bad_value(token: &DiscoveryToken, entry: &DiscoveryEntry, cause: &str) -> Refusal {
    let what = if token.v3_options().is_some() { "peer URL" } else { "URL" };
    Refusal::new(format!("discovery: invalid {what}"))
        .hint(format!(
            "{} holds {:?}, which is not NAME=http://HOST:PORT: {cause}",
            entry_location(token, entry),
            redact(&entry.value)
        ))
        .hint(format!("it takes the place of a member. {NEW_TOKEN_HINT}"))
}
