//! Converts the node's [`Note`]s (log events) into log lines.
//!
//! The core formats no log lines. It reports typed events, and this module gives each a message and
//! a level.

// A wildcard arm would let a new kind of note go unlogged.
#![deny(clippy::wildcard_enum_match_arm)]

mod changes;
mod corruption;
mod names;
mod repair;
mod waiting;

use quorate_core::base::id::MemberId;
use quorate_core::base::member::display_name;
use quorate_core::base::note::{Note, PeerUrlMismatch, RestartCause};
use quorate_core::base::secret::redact;
use quorate_core::base::transfer::{TransferDirection, TransferStatus};
use quorate_core::base::units::format_bytes;
use quorate_core::base::url::Url;
use tracing::{debug, error, info, trace, warn};

pub(crate) use changes::view_changes;
pub(crate) use names::MemberNames;
pub use names::OutputLogger;
pub(crate) use waiting::describe_wait;

const MEMORY_REMEDY: &str = "delete keys and compact, or give all members more memory";

/// Writes one note to the log, using `names` to label the members that it mentions.
pub(crate) fn note_with_names(note: &Note, names: MemberNames<'_>) {
    let description = describe_wait(note).unwrap_or_default();
    match note {
        // Flags that contradict the data directory. The first message is quoted from etcd's
        // Clustering Guide.
        Note::FlagIgnored { flag: flag @ ("discovery" | "discovery-token"), data_dir } => warn!(
            event = "flag_ignored",
            flag,
            "discovery token ignored since a cluster has already been initialized. Valid log \
             found at {data_dir}"
        ),
        Note::FlagIgnored { flag: flag @ "force-new-cluster", data_dir } => warn!(
            event = "flag_ignored",
            flag,
            "-{flag} is ignored, and no member is removed: the flag has been set ever since an \
             earlier start of {data_dir}. Remove it. To force again, first start once without it"
        ),
        Note::FlagIgnored { flag, data_dir } => {
            info!(
                event = "flag_ignored",
                flag, "-{flag} is ignored: the data directory {data_dir} already holds a member"
            );
        }
        Note::PeerUrlsDiffer(mismatch) => log_url_mismatch(mismatch),
        // A single-member cluster whose `-initial-cluster` names members that it never had.
        Note::AloneDespiteList { listed, data_dir } => warn!(
            event = "single_member_cluster",
            "this member is a single-member cluster: -initial-cluster also lists {}, which were \
             never members of it. It may have been started before it was configured. If its data \
             is in another directory, restart it with that -data-dir. Otherwise stop it, move \
             {data_dir} aside, and start it again, without its present keys. To keep those keys \
             instead, add the other machines with quorate join",
            listed.join(", ")
        ),
        Note::ListDiffers { listed, known, quorum } => {
            let line = format!(
                "-initial-cluster lists {}, but the cluster has no such member; its members are \
                 {known}",
                listed.join(", ")
            );
            if *quorum {
                info!(event = "initial_cluster_mismatch", "{line}");
            } else {
                warn!(event = "initial_cluster_mismatch", "{line}");
            }
        }
        Note::ForceDeclined { cause, .. } => warn!(
            event = "flag_ignored",
            flag = "force-new-cluster",
            "{cause}, so no member is removed, and this one starts as usual. Remove the flag. To \
             discard the other members, start once without it, and stop them before you set it again"
        ),
        Note::FoundersAbsent { founders, members } => warn!(
            event = "founders_absent",
            "no initial member is left, so this member keeps contacting {}, to stop them from \
             forming a second cluster. If this cluster is a copy, restart it with its own \
             -initial-cluster-token and -initial-cluster, and keep it out of the original's list. \
             If the initial members are gone for good, list the current ones: {members}",
            founders.join(", ")
        ),
        Note::BootstrapResumed { flags } => info!(
            event = "bootstrap_resumed",
            "the data directory has no cluster yet, so this start resumes an earlier one, with {}. To \
             replace those flags, pass the member list or the discovery flags. For a cluster of only \
             this member, empty the directory",
            Vec::from_iter(flags.iter().map(|(flag, value)| describe_flag(flag, value))).join(", ")
        ),
        Note::ProxyNotUsed { variable, url } => warn!(
            event = "http_proxy_ignored",
            variable,
            "{variable} is set, but members do not use it: they connect to {url} directly"
        ),

        // Startup, discovery and proxying.
        Note::BootDecided { member, cluster, restart: true } => {
            let label = names.self_label(*member);
            info!(
                event = "member_restarting",
                %member,
                %cluster,
                "restarting member {label} in cluster {cluster}"
            );
        }
        Note::BootDecided { member, cluster, restart: false } => {
            let label = names.self_label(*member);
            info!(
                event = "member_starting",
                %member,
                %cluster,
                "starting member {label} in cluster {cluster}"
            );
        }
        Note::TakingOver { members, revision, kept_as, .. } => info!(
            event = "takeover",
            revision,
            members = members.len(),
            "taking over etcd's data at revision {revision}: etcd's files are kept as {kept_as} in \
             the data directory, and as *.imported in any -wal-dir. Never start etcd on them; they \
             can be deleted once this member serves"
        ),
        Note::PlainPeers { url } => warn!(
            event = "peer_tls_off",
            "the peer port {url} has no TLS: anyone who can read its traffic can act as a member, \
             and so can any caller unless clients need a login or a certificate; see \
             -peer-cert-file, -peer-trusted-ca-file and -peer-client-cert-auth"
        ),
        Note::NameIsLoopback { url, address, flag } => warn!(
            event = "loopback_address",
            "{url} resolves to {address}, so no other machine can connect to it: use the machine's \
             own address in {flag}, or 0.0.0.0 for all addresses, or correct the name in /etc/hosts"
        ),
        Note::CertificateUnused { flag, url } => {
            warn!(
                event = "certificate_unused",
                flag, "{url} has no TLS: -{flag} has no effect there"
            );
        }
        Note::Discovered { registered, missing: 0 } => {
            info!(
                event = "discovery_complete",
                "discovery: found {} needed peer(s): {}",
                registered.len(),
                registered.join(", ")
            );
        }
        Note::Discovered { missing, .. } => {
            info!(event = "discovery_waiting", missing, "{description}");
        }
        Note::DiscoveryFailed { cause, .. } => {
            warn!(event = "discovery_failed", cause, "{description}");
        }
        Note::WaitingForRecords { domain, .. } => {
            info!(event = "dns_waiting", domain, "{description}");
        }
        Note::DiscoveryFull => {
            warn!(event = "discovery_full", "discovery cluster full, falling back to proxy");
        }
        // The data directory belongs to a proxy.
        Note::ProxyAgain { data_dir } => warn!(
            event = "proxy_restarting",
            "a proxy has used the data directory {data_dir} before: starting as a proxy. To make \
             it a member, run quorate member add. Then start it without -proxy, with the \
             -name, -initial-cluster and -initial-cluster-state existing that the command prints, \
             and with -listen-peer-urls, -initial-advertise-peer-urls and -advertise-client-urls"
        ),
        Note::ProxyPeers { peers } => {
            info!(event = "proxy_peers", "proxy: using peer urls {}", join_urls(peers, " "));
        }
        Note::ProxyEndpoints { found } => {
            info!(event = "proxy_endpoints", "proxy: endpoints found {}", join_urls(found, " "));
        }
        // No member returned a member list, or the advertised client URLs do not reach the members.
        Note::ProxySilence { cause } | Note::ProxyMisled { cause } => {
            warn!(event = "proxy_unavailable", cause, "{description}");
        }
        Note::ProxyMemberUsurped { url, cause } => warn!(
            event = "proxy_member_usurped",
            cause,
            "proxy: not forwarding to the member at {}: {cause}. If that member is gone for good, \
             run quorate member remove",
            redact(url.as_str())
        ),
        Note::ProxyClusterChanged { former, next } => warn!(
            event = "proxy_cluster_changed",
            former,
            next,
            "proxy: cluster {former} does not respond, so this proxy now serves cluster {next}. If \
             that is not its successor, stop the proxy, delete member/quorate.proxy in its data directory, \
             and correct its flags"
        ),
        Note::ProxyListUnsaved { path, cause } => warn!(
            event = "proxy_list_unsaved",
            cause,
            "proxy: cannot save the member list in {path}: {cause}. The proxy keeps serving, but \
             its next start would begin with the earlier list"
        ),
        // `WaitingToComeLate`: the other initial members formed the cluster without this one.
        Note::WaitingToForm { .. }
        | Note::FormingBlocked { .. }
        | Note::WaitingToComeLate { .. }
        | Note::WaitingToJoin { .. } => info!(event = "bootstrap_waiting", "{description}"),
        Note::RootChanged { enabled } => {
            let suffix = if *enabled { "" } else { "; auth is off, so clients need no password" };
            warn!(
                event = "root_password_reset",
                "the user root now has the password set with 'quorate reset-root'{suffix}"
            );
        }
        Note::RootUnchanged { cause } => {
            warn!(
                event = "root_password_reset_failed",
                cause,
                "the password of the user root was not changed: cannot read the new one: {cause}"
            );
        }
        Note::PeerSecretRequired => info!(
            event = "peer_secret_required",
            "clients need a login or a certificate, so callers of the peer port must now prove that \
             they are members"
        ),
        Note::PeerSecretObstacle { problem, remedy } => {
            warn!(event = "peer_port_open", "this member {problem}; {remedy}");
        }
        Note::AdvertisedLocally { urls } => warn!(
            event = "loopback_advertised",
            "clients and proxies on other machines cannot use {}, which this member advertises: \
             correct -advertise-client-urls",
            join_urls(urls, " ")
        ),
        Note::Formed => {
            info!(event = "cluster_formed", "all listed members are up: the cluster has formed");
        }
        Note::Joined => info!(event = "cluster_joined", "joining the cluster: waiting for its log"),
        Note::Forced { removed } => {
            let ids: Vec<_> = removed.iter().map(|id| names.label(*id)).collect();
            warn!(
                event = "cluster_forced",
                "forcing a new cluster with this member alone; removed members: {}",
                ids.join(", ")
            );
        }
        Note::Published { member, name } => {
            info!(
                event = "member_published",
                %member,
                name,
                "member {} has started",
                display_name(name, *member)
            );
        }
        Note::ClusterVersion { version } => info!(
            event = "peer_protocol",
            version,
            "among themselves, the members use etcd's peer protocol {version}. That is neither \
             Quorate's version nor the API version for clients, which /version reports"
        ),
        Note::AllQuorate => info!(
            event = "all_members_quorate",
            "all members are Quorate: from now on, new members join as learners, and are promoted \
             once they have caught up"
        ),
        Note::Ready => info!(event = "ready", "ready to serve client requests"),

        // Storage.
        Note::ReplayingLog { snapshot_index, entries, bytes } => info!(
            event = "log_replaying",
            entries,
            bytes,
            "replaying {entries} log entries with about {} of data{}",
            format_bytes(*bytes),
            match snapshot_index {
                0 => String::new(),
                index => format!(", after the snapshot at entry {index}"),
            }
        ),
        Note::IdentityUnsaved { cause } => warn!(
            event = "identity_unsaved",
            cause,
            "this member cannot serve until it has written its identity file, and keeps trying: \
             {cause}. If the disk is full, stop the program that fills it, and free some space \
             outside the data directory"
        ),
        Note::SnapshotSaved { last } => {
            info!(
                event = "snapshot_saved",
                index = last.index,
                term = last.term,
                "saved a snapshot at index {}",
                last.index
            );
        }
        Note::SnapshotFailed { cause } => {
            warn!(
                event = "snapshot_failed",
                cause, "could not save a snapshot, will retry: {cause}"
            );
        }
        Note::SnapshotSkipped { last } => {
            let index = last.index;
            warn!(
                event = "snapshot_skipped",
                index,
                "the snapshot at index {index}, or one of its segments, is missing or damaged: \
                 using an older one"
            );
        }
        Note::SegmentDamaged { path } => {
            warn!(event = "file_damaged", path, "{path} is missing or damaged: check the disk");
        }
        Note::SnapshotInstalled { last } => info!(
            event = "snapshot_installed",
            index = last.index,
            term = last.term,
            "installed a snapshot from the leader at index {}",
            last.index
        ),
        Note::TornTail { file, at, cut } => {
            warn!(
                event = "wal_truncated",
                file,
                at,
                cut,
                "{file} ended with {cut} bytes of an incomplete write, which was never \
                 acknowledged: truncated to {at} bytes"
            );
        }
        Note::DiskFull { cause } => {
            error!(
                event = "disk_full",
                cause,
                "the disk is full, so writes are refused until space is freed: {cause}; free space, \
                 or delete keys and compact the history"
            );
        }
        // File descriptors are exhausted.
        Note::NoFiles { cause } => error!(
            event = "fd_limit_reached",
            cause,
            "this process has no file descriptors left, so writes are refused until one is free: \
             {cause}; raise LimitNOFILE= in the systemd unit, or ulimit -n"
        ),
        Note::DiskRecovered => {
            info!(event = "disk_recovered", "the log has space again: writes are accepted");
        }
        Note::StoreFull { bytes, limit } => error!(
            event = "store_full",
            bytes,
            limit,
            "the store holds {bytes} bytes, and the limit is {limit}: writes that would make it \
             larger are refused; delete keys, or raise -quota-backend-bytes on all members"
        ),
        Note::StoreFilling { bytes, limit, largest } => warn!(
            event = "store_filling",
            bytes,
            limit,
            "the store holds {}% of its limit, -quota-backend-bytes; most space is taken by {}",
            bytes.saturating_mul(100) / (*limit).max(1),
            format_prefixes(largest)
        ),
        Note::MemoryFull { bytes, limit } => error!(
            event = "store_full",
            bytes,
            limit,
            "the store holds {bytes} bytes in memory, and the memory limit is {limit}: writes that \
             would make it larger are refused, regardless of -quota-backend-bytes; {MEMORY_REMEDY}"
        ),
        Note::MemoryFilling { bytes, limit, largest } => warn!(
            event = "store_filling",
            bytes,
            limit,
            "the store holds {}% of its memory limit; {MEMORY_REMEDY}; most space is taken by {}",
            bytes.saturating_mul(100) / (*limit).max(1),
            format_prefixes(largest)
        ),
        Note::StoreHasRoom => {
            info!(event = "store_recovered", "the store has room again: writes are accepted");
        }
        Note::CheckpointTransfer { direction, peer, status } => {
            log_transfer(*direction, *peer, status, names);
        }

        // Raft and membership.
        Note::BecameFollower { term, leader: Some(leader) } => {
            info!(
                event = "became_follower",
                term,
                %leader,
                "following leader {} at term {term}",
                names.label(*leader)
            );
        }
        // Without a quorum, these repeat with every election timeout.
        Note::BecameFollower { term, leader: None } => {
            debug!(
                event = "became_follower",
                term, "became a follower at term {term}, no leader known yet"
            );
        }
        Note::Campaigned { term, pre: true } => {
            debug!(event = "pre_vote_started", term, "starting a pre-vote for term {term}");
        }
        Note::Campaigned { term, pre: false } => {
            debug!(event = "election_started", term, "campaigning for term {term}");
        }
        Note::Voted { term, candidate } => {
            info!(
                event = "voted",
                term,
                %candidate,
                "voted for {} at term {term}",
                names.label(*candidate)
            );
        }
        Note::BecameLeader { term, last } => {
            info!(
                event = "became_leader",
                term,
                last = last.index,
                "became the leader at term {term}"
            );
        }
        Note::QuorumLost { term } => {
            warn!(
                event = "stepped_down",
                term, "stepped down as the leader at term {term}: lost the quorum"
            );
        }
        Note::NoQuorum { served: true, .. } => warn!(event = "no_quorum", "{description}"),
        // The other members may not have started yet.
        Note::NoQuorum { .. } => info!(event = "no_quorum", "{description}"),
        Note::QuorumBack => info!(event = "quorum_restored", "the quorum is restored"),
        Note::Transferring { to } => info!(
            event = "leadership_transfer",
            %to,
            "transferring leadership to {}",
            names.label(*to)
        ),
        Note::Committed { last } => {
            trace!(event = "committed", index = last.index, term = last.term, "committed");
        }
        Note::Applied { last, store_index } => {
            trace!(event = "applied", index = last.index, term = last.term, store_index, "applied");
        }
        Note::PeerRefused { peer: Some(peer), cause } => {
            warn!(
                event = "peer_refused",
                %peer,
                cause,
                "refused peer {}: {cause}",
                names.label(*peer)
            );
        }
        Note::PeerRefused { peer: None, cause } => {
            warn!(event = "peer_refused", cause, "refused a peer: {cause}");
        }
        // This member has lost acknowledged data. `BroughtBack` reports its recovery.
        Note::Behind { cause } => {
            warn!(
                event = "data_lost",
                cause,
                "this member has lost data, by damage or an older copy of its directory: {cause}; it does \
                 not vote until the leader has restored its data"
            );
        }
        Note::CorruptionCheck(event) => corruption::log(event, names),
        Note::BroughtBack => info!(
            event = "data_restored",
            "the leader has restored this member's data: it votes again"
        ),
        Note::NewestLogWins { warning } => warn!(event = "newest_log_wins", "{warning}"),
        Note::Raised { revision, index } => info!(
            event = "revision_raised",
            revision,
            index,
            "the cluster may have lost writes, so it continues from revision {revision} and \
             X-Etcd-Index {index}. Watches of earlier revisions end as compacted"
        ),
        Note::RaiseWaits { cause } => error!(event = "raise_waiting", "not serving: {cause}"),
        Note::ForcedWithoutRaise => warn!(
            event = "raise_skipped",
            "the way back to etcd is open, and etcd cannot apply a raise, so this forced start has \
             raised no revision. New writes may reuse the revisions of lost ones: restart all clients"
        ),
        // Only a member that does restart logs that.
        Note::Restart(RestartCause::LargeSnapshot(_)) => {}
        Note::Restart(_) => repair::log_restart_request(),
        // Other notes describe each decision.
        Note::Decision(_) => {}
        Note::MemberSucceeded { successor, predecessor } => info!(
            event = "member_succeeded",
            member = %predecessor,
            %successor,
            "removing {}: it has been silent, and its successor {} has caught up",
            names.label(*predecessor),
            names.label(*successor)
        ),
        Note::SuccessorDismissed { successor, predecessor } => info!(
            event = "successor_dismissed",
            member = %successor,
            %predecessor,
            "removing the learner {}: it was to succeed {}, which responds again",
            names.label(*successor),
            names.label(*predecessor)
        ),
        Note::MemberMoved { member, urls } => info!(
            event = "member_moved",
            %member,
            "publishing the new peer URLs of {}: {}",
            names.label(*member),
            join_urls(urls, ",")
        ),
        Note::MoveWaits { member, cause } => warn!(
            event = "move_waits",
            %member,
            cause,
            "the new peer URLs of this member are not published yet: {cause}"
        ),
        Note::ChangeRefused { member, cause } => {
            let label = names.label(*member);
            warn!(
                event = "membership_change_ignored",
                %member,
                cause,
                "ignored a membership change for {label}: {cause}"
            );
        }
    }
}

/// A token admits members, so its value stays out of the log.
fn describe_flag(flag: &str, value: &str) -> String {
    match flag {
        "discovery" | "discovery-token" | "initial-cluster-token" => format!("its -{flag}"),
        _ => format!("-{flag}={value}"),
    }
}

fn log_transfer(
    direction: TransferDirection,
    peer: MemberId,
    status: &TransferStatus,
    names: MemberNames<'_>,
) {
    let TransferStatus { index, received, total, failure, .. } = status;
    let label = names.label(peer);
    let subject = match direction {
        TransferDirection::Sending => format!("sending a snapshot to {label}"),
        TransferDirection::Receiving => format!("fetching a snapshot from {label}"),
    };
    match failure {
        None => info!(
            event = "snapshot_progress",
            %peer,
            index,
            received,
            total,
            "{subject}: {status}"
        ),
        Some(cause) => {
            warn!(
                event = "snapshot_transfer_failed",
                %peer,
                index,
                received,
                total,
                cause,
                "{subject}: {status}; will retry"
            );
        }
    }
}

fn log_url_mismatch(mismatch: &PeerUrlMismatch) {
    match mismatch.is_automatic {
        true => info!(event = "peer_url_mismatch", "{mismatch}"),
        false => warn!(event = "peer_url_mismatch", "{mismatch}"),
    }
}

fn join_urls(urls: &[Url], separator: &str) -> String {
    urls.iter().map(Url::to_string).collect::<Vec<_>>().join(separator)
}

/// Lists the key prefixes that take the most space, with their sizes.
pub(crate) fn format_prefixes(largest: &[(String, u64)]) -> String {
    if largest.is_empty() {
        return "keys without a common prefix".into();
    }
    let parts = largest.iter().map(|(prefix, bytes)| format!("{prefix} ({bytes} bytes)"));
    parts.collect::<Vec<_>>().join(", ")
}
