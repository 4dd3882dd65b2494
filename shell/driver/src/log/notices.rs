//! The log lines of [notices](Notice).

use quorate_core::base::secret::redact;
use quorate_core::base::units::format_bytes;
use quorate_core::internal::Notice;
use tracing::{error, info, warn};

use super::{describe_noticed_wait, format_prefixes};

const MEMORY_REMEDY: &str = "delete keys and compact, or give all members more memory";

/// A token admits members, so its value stays out of the log.
fn describe_flag(flag: &str, value: &str) -> String {
    match flag {
        "discovery" | "discovery-token" | "initial-cluster-token" => format!("its -{flag}"),
        _ => format!("-{flag}={value}"),
    }
}

pub(crate) fn log_notice(notice: &Notice) {
    match notice {
        Notice::FoundersMissing { .. } | Notice::FormingBlocked { .. } => {
            info!(
                event = "bootstrap_waiting",
                "{}",
                describe_noticed_wait(notice).unwrap_or_default()
            );
        }
        Notice::Raised { revision, index } => info!(
            event = "revision_raised",
            revision,
            index,
            "the cluster may have lost writes, so it continues from revision {revision} and \
             X-Etcd-Index {index}. Watches of earlier revisions end as compacted"
        ),
        Notice::RaiseWaits { cause } => error!(event = "raise_waiting", "not serving: {cause}"),
        Notice::ForcedWithoutRaise => warn!(
            event = "raise_skipped",
            "the way back to etcd is open, and etcd cannot apply a raise, so this forced start has \
             raised no revision. New writes may reuse the revisions of lost ones: restart all clients"
        ),
        Notice::PeerSecretRequired => info!(
            event = "peer_secret_required",
            "clients need a login or a certificate, so callers of the peer port must now prove that \
             they are members"
        ),
        Notice::PeerSecretObstacle { problem, remedy } => {
            warn!(event = "peer_port_open", "this member {problem}; {remedy}");
        }
        Notice::FoundersAbsent { founders, members } => warn!(
            event = "founders_absent",
            "no initial member is left, so this member keeps contacting {}, to stop them from \
             forming a second cluster. If this cluster is a copy, restart it with its own \
             -initial-cluster-token and -initial-cluster, and keep it out of the original's list. \
             If the initial members are gone for good, list the current ones: {members}",
            founders.join(", ")
        ),
        Notice::BootstrapResumed { flags } => info!(
            event = "bootstrap_resumed",
            "the data directory has no cluster yet, so this start resumes an earlier one, with {}. To \
             replace those flags, pass the member list or the discovery flags. For a cluster of only \
             this member, empty the directory",
            Vec::from_iter(flags.iter().map(|(flag, value)| describe_flag(flag, value))).join(", ")
        ),
        Notice::ReplayingLog { snapshot_index, entries, bytes } => info!(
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
        Notice::ProxyMemberUsurped { url, cause } => warn!(
            event = "proxy_member_usurped",
            cause,
            "proxy: not forwarding to the member at {}: {cause}. If that member is gone for good, \
             run quorate member remove",
            redact(url.as_str())
        ),
        Notice::ProxyClusterChanged { former, next } => warn!(
            event = "proxy_cluster_changed",
            former,
            next,
            "proxy: cluster {former} does not respond, so this proxy now serves cluster {next}. If \
             that is not its successor, stop the proxy, delete member/quorate.proxy in its data directory, \
             and correct its flags"
        ),
        Notice::ProxyListUnsaved { path, cause } => warn!(
            event = "proxy_list_unsaved",
            cause,
            "proxy: cannot save the member list in {path}: {cause}. The proxy keeps serving, but \
             its next start would begin with the earlier list"
        ),
        Notice::IdentityUnsaved { cause } => warn!(
            event = "identity_unsaved",
            cause,
            "this member cannot serve until it has written its identity file, and keeps trying: \
             {cause}. If the disk is full, stop the program that fills it, and free some space \
             outside the data directory"
        ),
        Notice::NewestLogWins { warning } => warn!(event = "newest_log_wins", "{warning}"),
        Notice::ForceDeclined { cause, .. } => warn!(
            event = "flag_ignored",
            flag = "force-new-cluster",
            "{cause}, so no member is removed, and this one starts as usual. Remove the flag. To \
             discard the other members, start once without it, and stop them before you set it again"
        ),
        Notice::MemoryFull { bytes, limit } => error!(
            event = "store_full",
            bytes,
            limit,
            "the store holds {bytes} bytes in memory, and the memory limit is {limit}: writes that \
             would make it larger are refused, regardless of -quota-backend-bytes; {MEMORY_REMEDY}"
        ),
        Notice::MemoryFilling { bytes, limit, largest } => warn!(
            event = "store_filling",
            bytes,
            limit,
            "the store holds {}% of its memory limit; {MEMORY_REMEDY}; most space is taken by {}",
            bytes.saturating_mul(100) / (*limit).max(1),
            format_prefixes(largest)
        ),
    }
}
