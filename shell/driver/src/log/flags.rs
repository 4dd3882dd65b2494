//! Notes about flags that contradict the data, and what to do about them.

use quorate_core::base::member::display_name;
use quorate_core::base::note::{Note, PeerUrlMismatch};
use quorate_core::base::url::Url;
use tracing::{info, warn};

/// Writes a note about a flag to the log.
pub(super) fn note(note: &Note) {
    match note {
        // The wording is the guide's.
        Note::FlagIgnored { flag: flag @ "discovery", data_dir } => warn!(
            flag,
            "discovery token ignored since a cluster has already been initialized. Valid log \
             found at {data_dir}"
        ),
        Note::FlagIgnored { flag, data_dir } => {
            info!(flag, "-{flag} is ignored: the data directory {data_dir} already holds a member");
        }
        Note::PeerUrlsDiffer(moved) => {
            let PeerUrlMismatch { member, flags, client, quorum } = &**moved;
            let (label, registered) =
                (display_name(&member.name, member.id), join_urls(&member.peer_urls));
            let given = join_urls(flags);
            if *quorum {
                let urls: Vec<String> = flags.iter().map(|url| format!("\"{url}\"")).collect();
                let client =
                    client.as_ref().map_or_else(|| "http://CLIENT-URL".into(), Url::to_string);
                warn!(
                    "other members connect to {label} at {registered}, but the flags set {given}. The \
                     flags apply only at the first start. If this member has moved, tell the \
                     cluster: curl {client}/v2/members/{} -XPUT -H 'Content-Type: \
                     application/json' -d '{{\"peerURLs\":[{}]}}'",
                    member.id,
                    urls.join(",")
                );
            } else {
                warn!(
                    "other members connect to {label} at {registered}, but the flags set {given}. Only a \
                     quorum can change addresses. If all members have moved, add the old addresses \
                     to the machines until the change is made, or start this member alone with \
                     -force-new-cluster and add the others to it"
                );
            }
        }
        Note::AloneDespiteList { listed, data_dir } => warn!(
            "this member is a cluster by itself: -initial-cluster also lists {}, which were never \
             members of it. If each machine was started before it was configured, each has its own \
             cluster. To get one cluster, stop all members, delete their data directories (here \
             {data_dir}) and start them again. To keep the data of one member, delete only the \
             other data directories, and add those members to it with quorate join",
            listed.join(", ")
        ),
        Note::ListDiffers { listed, known, quorum } => {
            let line = format!(
                "-initial-cluster lists {}, but the cluster has no such member; its members are \
                 {known}",
                listed.join(", ")
            );
            if *quorum { info!("{line}") } else { warn!("{line}") }
        }
        Note::ProxyNotUsed { variable, url } => warn!(
            variable,
            "{variable} is set, but members do not use it: they connect to {url} directly"
        ),
        _ => {}
    }
}

fn join_urls(urls: &[Url]) -> String {
    urls.iter().map(Url::to_string).collect::<Vec<_>>().join(",")
}
